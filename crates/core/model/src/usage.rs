//! What an attempt has used as a whole, and which limits it has met.

use crate::controllers::Controllers;
use crate::rare::shared_default;
use crate::text;

/// What the kernel has counted for an attempt, beyond CPU time and its largest process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The peak memory of its cgroup, including page cache, and at least
    /// [`Usage::MEMORY_PEAK_BYTES_MIN`]; 0 if it was not measured.
    pub memory_peak_bytes: u64,
    /// The limit of memory that was enforced; 0 for none.
    pub memory_limit_bytes: u64,
    /// What its processes have read from block devices, in bytes.
    pub read_bytes: u64,
    /// What they have written, in bytes.
    pub written_bytes: u64,
    /// Why the kernel has killed one of its processes for memory.
    pub oom: Option<Oom>,
    /// The limit of processes, if it has made a fork fail or has ended the attempt; otherwise 0.
    pub pids_limit_reached: u64,
    /// The limits of its task that its node could not enforce.
    pub unenforced: Controllers,
    /// If it has exited with 0 after a request for a checkpoint, how much later, in milliseconds; otherwise 0.
    pub exit_after_request_ms: u64,
}

shared_default!(Usage);

/// Whose memory has run out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oom {
    /// The attempt has exceeded its own limit.
    Limit,
    /// The machine, or the cgroup of the node as a whole, had none left.
    Machine,
}

impl Usage {
    /// Lower peaks are not told apart: the kernel charges memory in batches for each CPU.
    pub const MEMORY_PEAK_BYTES_MIN: u64 = 4 << 20;

    /// A peak of memory in words: `31 MiB`, or `under 4 MiB`.
    pub fn peak_text(bytes: u64) -> String {
        let under = if bytes == Usage::MEMORY_PEAK_BYTES_MIN { "under " } else { "" };
        format!("{under}{}", text::size(bytes))
    }

    /// A remark on an exit code 0 that may have been meant as the answer to a request for a checkpoint.
    pub fn describe_exit_after_request(&self) -> Option<String> {
        let ms = self.exit_after_request_ms;
        (ms > 0).then(|| {
            format!(
                "exit code 0 ({}.{:03}s after a request for a checkpoint; a task that has only saved its state must exit with 85)",
                ms / 1000,
                ms % 1000
            )
        })
    }

    /// Describes a kill for memory.
    pub(crate) fn describe_oom(&self) -> Option<String> {
        Some(match self.oom? {
            Oom::Limit => format!("out of memory (limit {})", text::size(self.memory_limit_bytes)),
            Oom::Machine => format!(
                "killed by the machine's memory shortage (peak {})",
                Usage::peak_text(self.memory_peak_bytes)
            ),
        })
    }
}

/// How busy a machine is with everything that runs on it, whether it is a task or not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// The CPUs that were busy lately, in thousandths.
    pub busy_cpu_milli: u64,
    /// Those that were idle.
    pub idle_cpu_milli: u64,
    /// The memory that is available without swapping, in bytes.
    pub free_memory_bytes: u64,
    /// The free space on the disk of the data directory, in bytes.
    pub free_disk_bytes: u64,
    /// The size of that disk, in bytes; 0 if it is not known.
    pub disk_bytes: u64,
    /// The size of the file system of `/tmp`, in bytes; 0 if it is not known.
    pub tmp_bytes: u64,
}

impl Load {
    /// The share of the disk that is free, rounded down; `None` if its size is not known.
    pub fn free_disk_percent(&self) -> Option<u32> {
        let percent = (u128::from(self.free_disk_bytes) * 100).checked_div(self.disk_bytes.into());
        percent.map(|percent| percent.min(100) as u32)
    }

    /// Whether the difference is worth telling the leader.
    pub fn differs_from(&self, other: &Load) -> bool {
        let differs = |a: u64, b: u64, least: u64| a.abs_diff(b) > least.max(a.max(b) / 32);
        differs(self.idle_cpu_milli, other.idle_cpu_milli, 150)
            || differs(self.free_memory_bytes, other.free_memory_bytes, 16 << 20)
            || differs(self.free_disk_bytes, other.free_disk_bytes, 16 << 20)
    }
}
