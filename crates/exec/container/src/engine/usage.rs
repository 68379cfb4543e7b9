//! What a container has used. Its engine removes its cgroup when it exits, so the counters are sampled before.

use std::fs;

use model::Usage;

/// The counters of a container's cgroups, as last read.
#[derive(Default)]
pub(super) struct Samples {
    /// The content of `/proc/PID/cgroup` for its first process.
    cgroups: String,
    pub(super) cpu_us: u64,
    pub(super) memory_peak_bytes: u64,
    pub(super) has_refused_forks: bool,
}

impl Samples {
    pub(super) fn new(pid: i64, id: &str) -> Samples {
        let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok();
        Samples {
            cgroups: cgroups.filter(|cgroups| cgroups.contains(id)).unwrap_or_default(),
            ..Samples::default()
        }
    }

    pub(super) fn take(&mut self) {
        let cpu_us = self.number("cpuacct", "cpuacct.usage", "").map(|ns| ns / 1000);
        let cpu_us = cpu_us.or_else(|| self.number("", "cpu.stat", "usage_usec "));
        let peak = self.number("memory", "memory.max_usage_in_bytes", "");
        let peak = peak.or_else(|| self.number("", "memory.peak", ""));
        let refused = self.number("pids", "pids.events", "max ");
        let refused = refused.or_else(|| self.number("", "pids.events", "max "));
        self.cpu_us = cpu_us.unwrap_or(self.cpu_us);
        self.memory_peak_bytes =
            peak.map_or(self.memory_peak_bytes, |peak| peak.max(Usage::MEMORY_PEAK_BYTES_MIN));
        self.has_refused_forks |= refused.is_some_and(|count| count > 0);
    }

    /// A number from a file of a controller of v1, or for `""` of cgroup v2.
    fn number(&self, controller: &str, file: &str, key: &str) -> Option<u64> {
        let lines = self.cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let (names, path) =
            lines.into_iter().find(|(names, _)| names.split(',').any(|name| name == controller))?;
        let text = fs::read_to_string(format!("/sys/fs/cgroup/{names}{path}/{file}")).ok()?;
        text.lines().find_map(|line| line.strip_prefix(key)?.parse().ok())
    }
}
