//! Determines the capacity that a node offers: what the machine allows, and no more than the node
//! can start.
//!
//! Tasks run under the limits of the node that starts them. Capacity beyond those of its container,
//! cgroup or affinity would leave tasks waiting for CPUs or killed for memory. An explicit
//! `--cpus` or `--memory` takes precedence.
//!
//! The number of concurrent tasks is limited in any case: each needs open files in the supervisor,
//! and a process. A task reserves one CPU by default, so a node that can start few tasks
//! offers as few CPUs. Since tasks may reserve less, the node also reports the number.
//! Further tasks then go to other nodes.

use std::fs;

use model::Resources;
use runner::supervisor::attempts_max;
use rustix::process::{Pid, Resource, getrlimit, getuid};
use rustix::thread::sched_getaffinity;

use super::cgroups::Cgroups;

/// The CPUs that a task reserves by default, in thousandths.
const TASK_MILLI: u64 = 1_000;
/// Processes and threads of the node itself: the daemon, its supervisor and the guard.
const PROCESSES: u64 = 64;
/// CAP_SYS_ADMIN and CAP_SYS_RESOURCE, either of which lifts the limit on a user's processes.
const EXEMPT: u64 = 1 << 21 | 1 << 24;

/// The capacity to offer, given what was configured. 0 stands for all that there is.
pub fn usable_capacity(wanted: Resources) -> Resources {
    let cgroups = Cgroups::own();
    let or = |wanted: u64, here: &dyn Fn() -> u64| if wanted > 0 { wanted } else { here() };
    let usable_capacity = Resources {
        cpu_milli: or(wanted.cpu_milli, &|| cpus(cgroups.cpu_milli())),
        memory_bytes: or(wanted.memory_bytes, &|| memory(cgroups.memory_bytes())),
    };
    match tightest_limit(&cgroups) {
        Some(tightest_limit) => tightest_limit.clamp(usable_capacity),
        None => usable_capacity,
    }
}

/// How many tasks can run at once, whatever they reserve; `None` if there is no limit.
pub fn tasks_max() -> Option<u64> {
    tightest_limit(&Cgroups::own()).map(|limit| limit.tasks)
}

/// The CPUs of the process's affinity, which a cpuset restricts, or fewer. At least one,
/// since most tasks need one.
fn cpus(allowed_milli: Option<u64>) -> u64 {
    // Of the process, because its first thread is never bound to a single CPU.
    let own = sched_getaffinity(Pid::from_raw(std::process::id() as i32));
    // The call fails on machines with more than 1,024 CPUs.
    let all = |_| std::thread::available_parallelism().map_or(1, |all| all.get() as u64);
    let count = own.map_or_else(all, |set| u64::from(set.count()));
    (count * 1_000).min(allowed_milli.unwrap_or(u64::MAX)).max(TASK_MILLI)
}

fn memory(allowed: Option<u64>) -> u64 {
    let machine = rustix::system::sysinfo();
    let all = machine.totalram as u64 * u64::from(machine.mem_unit.max(1));
    all.min(allowed.unwrap_or(u64::MAX))
}

/// A limit on the number of concurrent tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limit {
    tasks: u64,
    /// The limited resource, and its limit.
    what: &'static str,
    most: u64,
}

impl Limit {
    fn files(most: u64) -> Limit {
        Limit { tasks: attempts_max(most), what: "open files (`ulimit -Hn`)", most }
    }

    fn processes(what: &'static str, most: u64) -> Limit {
        Limit { tasks: most.saturating_sub(PROCESSES).max(1), what, most }
    }

    /// Reduces the capacity if no more tasks can be started, and logs that.
    fn clamp(self, mut usable_capacity: Resources) -> Resources {
        let most_milli = self.tasks.saturating_mul(TASK_MILLI);
        if usable_capacity.cpu_milli > most_milli {
            tracing::warn!(
                "this node offers {} CPUs instead of {}, because it cannot run more tasks at once: its limit of {} is {}",
                self.tasks,
                model::text::cpus(usable_capacity.cpu_milli),
                self.what,
                self.most
            );
            usable_capacity.cpu_milli = most_milli;
        }
        usable_capacity
    }
}

/// The lowest limit on concurrent tasks.
fn tightest_limit(cgroups: &Cgroups) -> Option<Limit> {
    // The supervisor raises its soft limit to the hard limit.
    let files = getrlimit(Resource::Nofile).maximum;
    let files = files.map(Limit::files);
    let processes = |what| move |most| Limit::processes(what, most);
    let of_user = if is_exempt() { None } else { getrlimit(Resource::Nproc).current };
    let of_user = of_user.map(processes("processes of its user (`ulimit -u`)"));
    let of_cgroup = cgroups.processes().map(processes("processes of its cgroup (`pids.max`)"));
    [files, of_user, of_cgroup].into_iter().flatten().min_by_key(|limit| limit.tasks)
}

/// Whether the limit on a user's processes does not apply to this process.
fn is_exempt() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let effective = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let effective = effective.and_then(|set| u64::from_str_radix(set.trim(), 16).ok());
    getuid().is_root() || effective.is_some_and(|set| set & EXEMPT != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processors_are_reduced_if_fewer_tasks_can_start() {
        let usable_capacity = |cpu_milli| Resources { cpu_milli, memory_bytes: 7 };
        let files = Limit::files(256);
        assert_eq!(files.tasks, 32);
        assert_eq!(files.clamp(usable_capacity(5_000_000)), usable_capacity(32_000));
        assert_eq!(files.clamp(usable_capacity(1_500)), usable_capacity(1_500));
        assert_eq!(
            Limit::processes("processes", 10).clamp(usable_capacity(4_000)),
            usable_capacity(1_000)
        );
    }

    #[test]
    fn at_least_one_cpu_is_offered() {
        assert_eq!(cpus(Some(1)), 1_000);
        assert_eq!(cpus(Some(1_000)), 1_000);
        assert!(cpus(None) >= 1_000 && cpus(None).is_multiple_of(1_000));
        assert_eq!(memory(Some(128 << 20)), 128 << 20);
        assert!(memory(None) > 128 << 20);
    }

    #[test]
    fn configured_capacity_takes_precedence() {
        let wanted = Resources { cpu_milli: 2_500, memory_bytes: 1 << 50 };
        assert_eq!(usable_capacity(wanted), wanted);
        let all = usable_capacity(Resources::default());
        assert!(all.cpu_milli > 0 && all.memory_bytes > 0);
    }
}
