//! What is written into the cgroups of an attempt: its limits and its weight.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use model::{Controllers, IoLimit, Limits};

/// The period in which a quota of CPU time applies, in microseconds: the kernel's default.
const PERIOD_US: u64 = 100_000;
/// The files of v1 for [`IoLimit::RATES`].
const IO_FILES: [&str; 4] = [
    "blkio.throttle.read_bps_device",
    "blkio.throttle.write_bps_device",
    "blkio.throttle.read_iops_device",
    "blkio.throttle.write_iops_device",
];

/// The limits of an attempt, with the disks of this machine, and its weight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    pub(super) limits: Limits,
    /// Its share of contended CPUs, in thousandths of that of one process.
    pub weight: u64,
    /// The character devices that it must not open, by their major and minor numbers.
    pub closed_devices: Vec<(u32, u32)>,
    /// Whether the kernel kills only the largest process at the limit of memory, also where it could kill all.
    pub kills_one: bool,
}

/// A file of a cgroup and its value. A kernel may lack those that are not `is_needed`.
pub(super) struct Write {
    pub(super) file: &'static str,
    pub(super) value: String,
    pub(super) is_needed: bool,
}

impl Default for Settings {
    /// Those of a task that reserves one CPU.
    fn default() -> Settings {
        Settings {
            limits: Limits::default(),
            weight: 1000,
            kills_one: false,
            closed_devices: Vec::new(),
        }
    }
}

impl Settings {
    /// The settings for a task, or why one of its devices cannot be limited here.
    pub fn new(
        mut limits: Limits,
        reserved_cpu_milli: u64,
        nice: Option<i32>,
    ) -> Result<Settings, String> {
        for limit in &mut limits.io {
            limit.device =
                disk(limit).map_err(|why| format!("cannot limit `{}`: {why}", limit.device))?;
        }
        // A task that reserves nothing, as from a crontab, counts as one process.
        let reserved = if reserved_cpu_milli == 0 { 1000 } else { reserved_cpu_milli };
        Ok(Settings { limits, weight: weight(reserved, nice), ..Settings::default() })
    }

    /// Whether an attempt needs a cgroup of this controller. Memory is measured, and CPUs are
    /// shared by weight, also without a limit.
    pub(super) fn uses(&self, controller: Controllers) -> bool {
        [Controllers::MEMORY, Controllers::CPU].contains(&controller)
            || self.limits.controllers().contains(controller)
    }

    /// What to write for a controller, in this order.
    pub(super) fn writes(&self, controller: Controllers, is_v2: bool) -> Vec<Write> {
        let Limits { memory_bytes, cpu_milli, pids, .. } = &self.limits;
        let needed =
            |file, value: &dyn ToString| Write { file, value: value.to_string(), is_needed: true };
        let wanted = |file, value: &dyn ToString| Write { is_needed: false, ..needed(file, value) };
        let quota = cpu_milli * PERIOD_US / 1000;

        let mut writes = match (controller, is_v2) {
            _ if !self.limits.controllers().contains(controller) => Vec::new(),
            (Controllers::MEMORY, true) => vec![
                needed("memory.max", memory_bytes),
                wanted("memory.swap.max", &0),
                wanted("memory.oom.group", &u8::from(!self.kills_one)),
            ],
            (Controllers::MEMORY, false) => vec![
                needed("memory.limit_in_bytes", memory_bytes),
                wanted("memory.memsw.limit_in_bytes", memory_bytes),
                wanted("memory.swappiness", &0),
                // It is inherited, and would make the attempt hang at its limit.
                wanted("memory.oom_control", &0),
            ],
            (Controllers::CPU, true) => vec![needed("cpu.max", &format!("{quota} {PERIOD_US}"))],
            (Controllers::CPU, false) => vec![needed("cpu.cfs_quota_us", &quota)],
            (Controllers::PIDS, _) => vec![needed("pids.max", pids)],
            (_, _) => self.io_writes(is_v2),
        };

        if controller == Controllers::CPU && self.weight != 1000 {
            let (file, weight) = weight_file(self.weight, is_v2);
            writes.push(wanted(file, &weight));
        }
        writes
    }

    /// One write for each limited rate of each device.
    fn io_writes(&self, is_v2: bool) -> Vec<Write> {
        let mut writes = Vec::new();
        for IoLimit { device, rates } in &self.limits.io {
            for (at, rate) in rates.iter().enumerate().filter(|(_, rate)| **rate > 0) {
                let (file, value) = if is_v2 {
                    ("io.max", format!("{device} {}={rate}", IoLimit::RATES[at]))
                } else {
                    (IO_FILES[at], format!("{device} {rate}"))
                };
                writes.push(Write { file, value, is_needed: true });
            }
        }
        writes
    }
}

/// A nice value acts only within a cgroup, so it becomes part of the weight. Each step is a factor
/// of 1.25, see sched(7).
pub(super) fn weight(cpu_milli: u64, nice: Option<i32>) -> u64 {
    (cpu_milli as f64 * 1.25_f64.powi(-nice.unwrap_or(0))) as u64
}

/// The file for a weight and its value, within the range that the kernel takes.
pub(super) fn weight_file(weight: u64, is_v2: bool) -> (&'static str, String) {
    if is_v2 {
        ("cpu.weight", (weight / 10).clamp(1, 10_000).to_string())
    } else {
        ("cpu.shares", (weight.saturating_mul(1024) / 1000).clamp(2, 1 << 18).to_string())
    }
}

/// The numbers of the disk that a device is, or is a partition of. The kernel limits only disks.
fn disk(limit: &IoLimit) -> Result<String, String> {
    let (major, minor) = match limit.device_numbers() {
        Some(numbers) => numbers,
        None => match fs::metadata(&limit.device).map_err(|error| error.to_string())? {
            file if file.file_type().is_block_device() => {
                (rustix::fs::major(file.rdev()), rustix::fs::minor(file.rdev()))
            }
            _ => return Err("it is not a block device".to_owned()),
        },
    };
    let dir = format!("/sys/dev/block/{major}:{minor}");
    let above = if fs::exists(format!("{dir}/partition")).unwrap_or(false) { "/.." } else { "" };
    let numbers = fs::read_to_string(format!("{dir}{above}/dev"));
    numbers
        .map(|text| text.trim().to_owned())
        .map_err(|_| "this machine has no such disk".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_follow_the_resource_request_and_the_nice_value() {
        let written = |cpu_milli, nice, is_v2| {
            let writes = Settings::new(Limits::default(), cpu_milli, nice)
                .unwrap()
                .writes(Controllers::CPU, is_v2);
            writes.iter().map(|write| format!("{} {}", write.file, write.value)).collect::<String>()
        };
        assert_eq!(written(1_000, None, true) + &written(0, None, false), "");
        assert_eq!(written(4_000, None, true), "cpu.weight 400");
        assert_eq!(written(500, None, false), "cpu.shares 512");
        assert_eq!(written(1_000, Some(19), true), "cpu.weight 1");
        assert_eq!(written(1 << 30, Some(-20), true), "cpu.weight 10000");
    }
}
