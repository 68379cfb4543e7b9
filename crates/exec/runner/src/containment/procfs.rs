//! Information on processes from `/proc`, mostly for nodes without cgroups.

use std::collections::HashMap;
use std::fs;
use std::io::{self, Read};
use std::path::Path;

use rustix::io::Errno;
use rustix::process::{PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::spawn::Pid;

/// The kernel's `PF_FORKNOEXEC`.
const FORKED_ONLY: u32 = 0x40;

/// A process at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) parent: Pid,
    pub(super) group: Pid,
    pub(super) session: Pid,
    /// It is a zombie. The first thread of a process may end before the others; that does not
    /// count.
    pub(super) ended: bool,
}

/// All processes by pid.
pub(super) fn processes() -> io::Result<HashMap<Pid, Process>> {
    let mut found = HashMap::new();
    for entry in fs::read_dir("/proc")? {
        let name = entry?.file_name();
        let Some(pid) = name.to_str().and_then(|name| name.parse().ok()) else { continue };
        // The process has ended meanwhile.
        let Ok(stat) = fs::read(format!("/proc/{pid}/stat")) else { continue };
        if let Some(process) = parse(&String::from_utf8_lossy(&stat)) {
            found.insert(pid, process);
        }
    }
    Ok(found)
}

/// Those of the processes that descend from one of them with this name, and have another themselves.
pub(super) fn below(name: &str, pids: Vec<Pid>) -> Vec<Pid> {
    let read = |pid: Pid| {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let is_named = stat.starts_with(&format!("{pid} ({name}) "));
        Some((pid, (parse(&stat)?.parent, is_named)))
    };
    let all: HashMap<_, _> = pids.into_iter().filter_map(read).collect();
    let is_below = |pid: &Pid| {
        let line = std::iter::successors(all.get(pid), |(parent, _)| all.get(parent));
        line.take(all.len()).position(|(_, is_named)| *is_named).is_some_and(|steps| steps > 0)
    };
    all.keys().copied().filter(is_below).collect()
}

fn parse(stat: &str) -> Option<Process> {
    // The name is in parentheses, and may contain parentheses itself.
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?;
    let mut number = || fields.next()?.parse().ok();
    let parent = number()?;
    let group = number()?;
    let session = number()?;
    // The state is that of the first thread, which exists and is counted for as long as any other.
    let threads = fields.nth(13).and_then(|threads| threads.parse::<u32>().ok());
    let ended = matches!(state, "Z" | "X") && threads.is_none_or(|threads| threads <= 1);
    Some(Process { parent, group, session, ended })
}

/// The CPU time of a process and the children it has reaped, in microseconds.
pub(super) fn cpu_us(pid: Pid) -> u64 {
    let stat = fs::read(format!("/proc/{pid}/stat")).unwrap_or_default();
    let stat = String::from_utf8_lossy(&stat);
    let Some((_, rest)) = stat.rsplit_once(')') else { return 0 };
    // User and kernel time, of the process and of its children.
    let ticks = rest.split_ascii_whitespace().skip(11).take(4);
    let ticks: u64 = ticks.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    ticks.saturating_mul(1_000_000) / rustix::param::clock_ticks_per_second()
}

/// Whether the process started with all of these `NAME=value` variables.
pub(super) fn has_variables(pid: Pid, wanted: &[String]) -> bool {
    let env = environment(format!("/proc/{pid}/environ")).or_else(|| {
        // If the first thread has ended, its file is empty. Those of the other threads are not.
        let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?;
        threads.flatten().find_map(|thread| environment(thread.path().join("environ")))
    });
    let env = env.unwrap_or_default();
    let has =
        |wanted: &String| env.split(|byte| *byte == 0).any(|found| found == wanted.as_bytes());
    wanted.iter().all(has)
}

fn environment(path: impl AsRef<Path>) -> Option<Vec<u8>> {
    // Command line and environment together have at most a few MiB.
    let mut env = Vec::new();
    fs::File::open(path).ok()?.take(16 << 20).read_to_end(&mut env).ok()?;
    Some(env)
}

/// The process that a thread belongs to.
pub(super) fn process_of(thread: Pid) -> Option<Pid> {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("Tgid:")?.trim().parse().ok())
}

/// Whether a child has executed its program.
pub fn has_executed(pid: Pid) -> bool {
    let stat = fs::read(format!("/proc/{pid}/stat")).unwrap_or_default();
    let stat = String::from_utf8_lossy(&stat);
    let flags = stat.rsplit_once(')').and_then(|(_, rest)| rest.split_ascii_whitespace().nth(6));
    let flags = flags.and_then(|flags| flags.parse::<u32>().ok());
    flags.is_some_and(|flags| flags & FORKED_ONLY == 0)
}

/// Sends a signal, and ignores that the process may be gone.
pub(super) fn signal(pid: Pid, signal: i32) {
    debug_assert!(pid > 1, "0 and below are groups, 1 is never ours");
    // SAFETY: a simple system call.
    unsafe { libc::kill(pid, signal) };
}

/// Kills a process if `still` confirms it, after a pidfd has made sure that its pid is not reused.
pub(super) fn kill_if(pid: Pid, still: impl Fn(&Pid) -> bool) {
    let number = rustix::process::Pid::from_raw(pid).expect("pid 0 is never used");
    match pidfd_open(number, PidfdFlags::empty()) {
        Ok(process) if still(&pid) => _ = pidfd_send_signal(process, Signal::KILL),
        Ok(_) | Err(Errno::SRCH) => {}
        // A seccomp filter may not allow this system call.
        Err(_) => signal(pid, libc::SIGKILL),
    }
}

/// Kills every child, and reaps those that have ended; returns whether any is left.
///
/// For a process that adopts orphans, having no child left means that it has no descendant left
/// either.
pub fn kill_children() -> bool {
    loop {
        // SAFETY: nothing is written through the null pointer, and the call does not block.
        match unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG | libc::__WALL) } {
            0 => break,
            pid if pid < 0 => return false,
            _ => {}
        }
    }
    let own = std::process::id() as Pid;
    let children = processes().unwrap_or_default().into_iter();
    // An unreaped child keeps its pid. Zombies are included, because only their first thread may
    // have ended.
    let children = children.filter(|(_, process)| process.parent == own);
    children.for_each(|(pid, _)| signal(pid, libc::SIGKILL));
    true
}

/// Reaps a child that is about to end.
pub(super) fn wait_for(pid: Pid) {
    // SAFETY: nothing is written through the null pointer.
    unsafe { libc::waitpid(pid, std::ptr::null_mut(), 0) };
}

/// Reaps every child that has ended, except those for which `keep` returns true.
pub fn reap_ended_children(keep: impl Fn(Pid) -> bool) {
    let own = std::process::id() as Pid;
    let Ok(processes) = processes() else { return };
    for (pid, process) in processes {
        if process.parent == own && process.ended && !keep(pid) {
            // SAFETY: nothing is written through the null pointer, and the call does not block.
            unsafe { libc::waitpid(pid, std::ptr::null_mut(), libc::WNOHANG) };
        }
    }
}

/// The id of the machine's current boot.
pub fn boot_id() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().to_owned()
}

/// Asks the kernel to spare this process when memory is short; returns whether it agreed.
///
/// Not at any price: a supervisor that uses up all memory itself must still be killable.
pub fn lower_oom_score() -> bool {
    fs::write("/proc/self/oom_score_adj", "-900").is_ok()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn a_stat_line_is_parsed_with_any_process_name() {
        let process = parse("7 (a) Z 1) S 2 3 4 0 -1").unwrap();
        assert_eq!(process, Process { parent: 2, group: 3, session: 4, ended: false });
        let stat = |state: &str, threads: u32| {
            parse(&format!("8 (x) {state} 2 3 4 0 -1 4 9 0 0 0 5 6 0 0 20 0 {threads} 0 77 0 0"))
                .unwrap()
        };
        assert!(stat("Z", 1).ended && !stat("S", 1).ended);
        assert!(!stat("Z", 2).ended, "its first thread has ended, another one has not");
        assert_eq!(parse("garbage"), None);
    }

    #[test]
    fn a_process_is_killed_only_if_it_is_confirmed() {
        for still in [false, true] {
            let mut command = std::process::Command::new("cat");
            let mut child = command.stdin(std::process::Stdio::piped()).spawn().unwrap();
            kill_if(child.id() as Pid, |_| still);
            // Waiting closes the child's input, at the end of which it exits.
            assert_eq!(child.wait().unwrap().success(), !still);
        }
    }

    #[test]
    fn the_current_process_is_listed() {
        let own = std::process::id() as Pid;
        assert!(!processes().unwrap()[&own].ended);
        assert!(has_executed(own));
    }

    #[test]
    fn a_thread_is_mapped_to_its_process() {
        let own = std::process::id() as Pid;
        let thread = std::thread::spawn(|| process_of(rustix::thread::gettid().as_raw_pid()));
        assert_eq!(thread.join().unwrap(), Some(own));
    }

    #[test]
    fn a_busy_process_uses_cpu_time() {
        let own = std::process::id() as Pid;
        let (before, deadline) = (cpu_us(own), Instant::now() + Duration::from_secs(20));
        while cpu_us(own) == before {
            assert!(Instant::now() < deadline, "still {before} µs");
        }
        assert!(cpu_us(own) > before);
    }
}
