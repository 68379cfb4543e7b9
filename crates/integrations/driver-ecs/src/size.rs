//! The CPUs and the memory of a task, in the amounts that ECS sells.

use task_driver::Job;

const MIB: u64 = 1 << 20;
/// The sizes of Fargate: CPU units, and the least memory, the most and the step between, in GiB.
const FARGATE: [(u64, u64, u64, u64); 7] = [
    (256, 1, 2, 1),
    (512, 1, 4, 1),
    (1024, 2, 8, 1),
    (2048, 4, 16, 1),
    (4096, 8, 30, 1),
    (8192, 16, 60, 4),
    (16384, 32, 120, 8),
];
/// The only size below 1 GiB.
const SMALLEST: Size = Size { cpu_units: 256, memory_mib: 512 };
/// The least that an instance of EC2 takes.
const EC2_MIN: Size = Size { cpu_units: 128, memory_mib: 6 };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Size {
    /// 1,024 for a CPU.
    pub(crate) cpu_units: u64,
    pub(crate) memory_mib: u64,
}

impl Size {
    /// The smallest size that holds what a job reserves and what it may use; `None` if there is none.
    pub(crate) fn of(job: &Job, is_fargate: bool) -> Option<Size> {
        let limits = job.limits.as_deref();
        let cpu_milli = job.resources.cpu_milli.max(limits.map_or(0, |limits| limits.cpu_milli));
        let cpu_units = cpu_milli.saturating_mul(1024).div_ceil(1000);
        let memory_mib = job.resources.memory_bytes.div_ceil(MIB).max(limit_mib(job).unwrap_or(0));
        if !is_fargate {
            let cpu_units = cpu_units.max(EC2_MIN.cpu_units);
            // ECS needs a number, so a task that names none gets as much as on Fargate.
            let memory_mib = if memory_mib == 0 { cpu_units * 2 } else { memory_mib };
            return Some(Size { cpu_units, memory_mib: memory_mib.max(EC2_MIN.memory_mib) });
        }
        if cpu_units <= SMALLEST.cpu_units && memory_mib <= SMALLEST.memory_mib {
            return Some(SMALLEST);
        }
        FARGATE.into_iter().find_map(|(units, least, most, step)| {
            let gib = memory_mib.div_ceil(1024).next_multiple_of(step).max(least);
            (cpu_units <= units && gib <= most)
                .then_some(Size { cpu_units: units, memory_mib: gib * 1024 })
        })
    }

    /// The memory beyond which a job of this size is killed.
    pub(crate) fn memory_limit_bytes(self, job: &Job) -> u64 {
        limit_mib(job).unwrap_or(self.memory_mib) * MIB
    }
}

/// The job's own limit of memory.
pub(crate) fn limit_mib(job: &Job) -> Option<u64> {
    let bytes = job.limits.as_ref().map(|limits| limits.memory_bytes).filter(|bytes| *bytes > 0)?;
    Some(bytes.div_ceil(MIB).max(EC2_MIN.memory_mib))
}

#[cfg(test)]
mod tests {
    use model::Resources;

    use super::*;

    fn size(cpu_milli: u64, mib: u64, is_fargate: bool) -> Option<(u64, u64)> {
        let mut job = Job::default();
        job.resources = Resources { cpu_milli, memory_bytes: mib * MIB };
        Size::of(&job, is_fargate).map(|size| (size.cpu_units, size.memory_mib))
    }

    #[test]
    fn a_task_gets_the_smallest_size_that_holds_it() {
        assert_eq!(size(0, 0, true), Some((256, 512)));
        assert_eq!(size(250, 513, true), Some((256, 1024)));
        assert_eq!(size(251, 0, true), Some((512, 1024)));
        assert_eq!(size(1000, 0, true), Some((1024, 2048)));
        assert_eq!(size(1000, 8193, true), Some((2048, 9216)));
        assert_eq!(size(3000, 31 * 1024, true), Some((8192, 32 * 1024)));
        assert_eq!(size(1000, 61 * 1024, true), Some((16384, 64 * 1024)));
        assert_eq!(
            [size(0, 0, false), size(1500, 100, false)],
            [Some((128, 256)), Some((1536, 100))]
        );
    }

    #[test]
    fn placement_knows_the_largest_size() {
        let Resources { cpu_milli, memory_bytes } = proto::foreign::FARGATE_SIZE_MAX;
        let mib = memory_bytes / MIB;
        assert_eq!(size(cpu_milli, mib, true), Some((16384, mib)));
        assert_eq!([size(cpu_milli + 1, 0, true), size(0, mib + 1, true)], [None, None]);
    }
}
