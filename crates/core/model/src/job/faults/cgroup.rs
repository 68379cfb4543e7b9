//! Faults in the limits of a task.

use super::Faults;
use crate::job::{Limits, OnOom, TaskSpec};
use crate::text;

impl Faults {
    pub(super) fn limits(&mut self, task: &TaskSpec) {
        let Some(limits) = task.limits.get() else { return };
        let Limits { memory_bytes, cpu_milli, pids, on_oom, io: _, is_required: _ } = *limits;
        let memory = "limits.memory_bytes";
        let cpus = "limits.cpu_milli";
        let is_size =
            memory_bytes == 0 || (Limits::MEMORY_BYTES_MIN..=1 << 60).contains(&memory_bytes);
        self.check(is_size, memory, "must be at least 4 MiB; a number without a unit counts bytes");
        let is_count = cpu_milli == 0 || (Limits::CPU_MILLI_MIN..=1 << 26).contains(&cpu_milli);
        self.check(is_count, cpus, "must be 0.01 to 65,536 CPUs");
        self.check(pids <= Limits::PIDS_MAX, "limits.pids", "must be at most 4,194,304");
        let reserved = task.resources;
        if is_size && (1..reserved.memory_bytes).contains(&memory_bytes) {
            let reserved = text::size(reserved.memory_bytes);
            self.add(memory, &format!("is below the {reserved} that the task reserves"));
        }
        if is_count && (1..reserved.cpu_milli).contains(&cpu_milli) {
            let reserved = text::cpus(reserved.cpu_milli);
            self.add(cpus, &format!("is below the {reserved} that the task reserves"));
        }
        self.devices(limits);
        let Some(OnOom { factor_milli, max_bytes }) = on_oom else { return };
        self.check(memory_bytes > 0, "on_oom", "needs a limit of memory to raise");
        let grows = factor_milli >= OnOom::FACTOR_MILLI_MIN;
        self.check(grows, "on_oom", "the factor must be at least 1.1");
        let is_above = (memory_bytes.saturating_add(1)..=1 << 60).contains(&max_bytes);
        self.check(is_above, "on_oom", "`max` must be above the limit of memory");
    }

    fn devices(&mut self, limits: &Limits) {
        let field = "limits.io";
        self.check(limits.io.len() <= Limits::DEVICES_MAX, field, "has more than 16 devices");
        for (at, limit) in limits.io.iter().enumerate().take(Limits::DEVICES_MAX) {
            let device = &limit.device;
            let is_allowed =
                device.len() <= 255 && !device.contains("..") && !device.contains(char::is_control);
            let is_device =
                device.starts_with("/dev/") && is_allowed || limit.device_numbers().is_some();
            let problem = if !is_device {
                "is neither a path below `/dev` nor `MAJOR:MINOR`"
            } else if limits.io[..at].iter().any(|other| other.device == *device) {
                "is named twice; join its rates with commas"
            } else if limit.rates == [0; 4] || limit.rates.contains(&1) {
                "needs a rate, and each must be at least 2"
            } else {
                continue;
            };
            self.add(field, &format!("`{device}` {problem}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::job::faults::tests::check;
    use crate::job::{IoLimit, OnOom};

    #[test]
    fn limits_must_be_possible() {
        check(|task| task.limits.memory_bytes = 4 << 20, &[]);
        check(|task| task.limits.memory_bytes = 512, &["tasks[0].limits.memory_bytes"]);
        check(|task| task.limits.cpu_milli = 500, &["tasks[0].limits.cpu_milli"]);
        let on_oom = |memory_bytes, text, faults: &[&str]| {
            let on_oom = OnOom::parse(text).ok();
            check(
                |task| (task.limits.memory_bytes, task.limits.on_oom) = (memory_bytes, on_oom),
                faults,
            );
        };
        on_oom(1 << 30, "x1.1,max=2G", &[]);
        for (memory_bytes, text) in
            [(0, "x2,max=2G"), (1 << 30, "x1,max=2G"), (1 << 30, "x2,max=1G")]
        {
            on_oom(memory_bytes, text, &["tasks[0].on_oom"]);
        }
        for bad in
            ["sda:rbps=1M", "/dev/../mnt/x:rbps=1M", "/dev/sda:rbps=0", "8:0:rbps=5 8:0:wbps=5"]
        {
            let io = bad.split(' ').map(|one| IoLimit::parse(one).unwrap()).collect();
            check(|task| task.limits.io = io, &["tasks[0].limits.io"]);
        }
    }
}
