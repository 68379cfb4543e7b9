//! Measures how busy the machine is, with tasks and with everything else.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use model::Load;
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity};
use tokio::sync::watch;

/// Over how long the first load is averaged, and each later one.
const INTERVALS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(3));
/// After this many intervals a load is reported even if it is the same, because what the tasks have
/// reserved may have changed.
const SAME_MAX: u32 = 10;

/// The time that the CPUs of this node have spent, in ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Ticks {
    cpus: u64,
    idle: u64,
    all: u64,
}

/// Measures until the receiver is dropped.
pub fn watch(data_dir: PathBuf) -> watch::Receiver<Load> {
    let (sender, loads) = watch::channel(Load::default());
    background::Lasting.spawn("load", async move {
        let mut before = ticks();
        let mut interval = INTERVALS.0;
        let mut same = SAME_MAX;
        while !sender.is_closed() {
            tokio::time::sleep(std::mem::replace(&mut interval, INTERVALS.1)).await;
            let dir = data_dir.clone();
            // A disk that hangs must not hold up anything else.
            let measured = tokio::task::spawn_blocking(move || measure(before, &dir)).await;
            let Ok((now, load)) = measured else { return };
            before = now;
            same += 1;
            if same > SAME_MAX || load.differs_from(&sender.borrow()) {
                sender.send_replace(load);
                same = 0;
            }
        }
    });
    loads
}

fn measure(before: Ticks, data_dir: &Path) -> (Ticks, Load) {
    let now = ticks();
    let all_milli = now.cpus * 1000;
    let idle = (now.idle.saturating_sub(before.idle) * all_milli)
        .checked_div(now.all.saturating_sub(before.all));
    let idle_cpu_milli = idle.unwrap_or(all_milli).min(all_milli);
    let meminfo = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let available = meminfo.lines().find_map(|line| {
        line.strip_prefix("MemAvailable:")?.split_whitespace().next()?.parse::<u64>().ok()
    });
    // As in `df`, the blocks that are reserved for root count neither as free nor as used.
    let disk = rustix::fs::statvfs(data_dir).map(|disk| {
        let usable = disk.f_blocks.saturating_sub(disk.f_bfree).saturating_add(disk.f_bavail);
        [disk.f_bavail, usable].map(|blocks| blocks.saturating_mul(disk.f_frsize))
    });
    let [free_disk_bytes, disk_bytes] = disk.unwrap_or_default();
    let tmp = rustix::fs::statvfs("/tmp").map(|disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    let load = Load {
        busy_cpu_milli: all_milli - idle_cpu_milli,
        idle_cpu_milli,
        free_memory_bytes: available.unwrap_or(0) << 10,
        free_disk_bytes,
        disk_bytes,
        tmp_bytes: tmp.unwrap_or(0),
    };
    (now, load)
}

fn ticks() -> Ticks {
    let own = sched_getaffinity(Pid::from_raw(std::process::id() as i32)).ok();
    let is_own = |cpu: usize| own.is_none_or(|own| cpu < CpuSet::MAX_CPU && own.is_set(cpu));
    parse(&fs::read_to_string("/proc/stat").unwrap_or_default(), is_own)
}

/// See proc_stat(5). Waiting for a disk counts as idle, and the time of guests is part of `user`.
fn parse(stat: &str, is_own: impl Fn(usize) -> bool) -> Ticks {
    let mut ticks = Ticks::default();
    for (cpu, times) in stat.lines().filter_map(|line| line.strip_prefix("cpu")?.split_once(' ')) {
        if cpu.parse().is_ok_and(&is_own) {
            let times: Vec<u64> =
                times.split(' ').filter_map(|time| time.parse().ok()).take(8).collect();
            ticks.cpus += 1;
            ticks.idle += times.iter().skip(3).take(2).sum::<u64>();
            ticks.all += times.iter().sum::<u64>();
        }
    }
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cpus_of_the_node_count() {
        let stat = "cpu  9 9 9 9 9 9 9 9 9 9\ncpu0 1 1 1 50 5 1 1 1 7 7\ncpu1 99 0 0 1 0 0 0 0 0 0\nintr 5\n";
        assert_eq!(parse(stat, |cpu| cpu == 0), Ticks { cpus: 1, idle: 55, all: 61 });
    }
}
