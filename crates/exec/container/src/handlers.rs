//! Finds the processes that a request for a checkpoint is meant for.
//!
//! A signal to all would kill those that do not expect it, such as the workers of a pool. A signal to
//! the main process would kill a shell that only waits for the program. And either would kill a program
//! that has just started, and has not set its handler yet.

use std::collections::BTreeMap;

/// What `/proc/PID/status` says of a process.
#[derive(Clone, Copy)]
struct Status {
    parent: i32,
    caught: u64,
    blocked: u64,
}

/// Those of `pids` that have a handler for the signal, and have no ancestor among them with one.
pub fn handlers(pids: impl IntoIterator<Item = i32>, signal: u32) -> Vec<i32> {
    let all = pids.into_iter().filter_map(|pid| Some((pid, status(pid)?)));
    topmost(&all.collect(), signal)
}

/// Whether a process blocks the signal, as a shim does once it can pass it on.
pub fn blocks(pid: i32, signal: u32) -> bool {
    status(pid).is_some_and(|status| has(status.blocked, signal))
}

fn topmost(all: &BTreeMap<i32, Status>, signal: u32) -> Vec<i32> {
    let is_topmost = |status: &Status| {
        let line = std::iter::successors(Some(status), |status| all.get(&status.parent));
        // Pids that were used again while they were read could form a circle.
        let mut above = line.skip(1).take(all.len());
        has(status.caught, signal) && !above.any(|status| has(status.caught, signal))
    };
    all.iter().filter(|(_, status)| is_topmost(status)).map(|(pid, _)| *pid).collect()
}

fn has(mask: u64, signal: u32) -> bool {
    mask.checked_shr(signal.wrapping_sub(1)).is_some_and(|rest| rest & 1 == 1)
}

fn status(pid: i32) -> Option<Status> {
    let text = std::fs::read(format!("/proc/{pid}/status")).ok()?;
    let text = String::from_utf8_lossy(&text);
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let mask = |name| u64::from_str_radix(field(name)?, 16).ok();
    let parent = field("PPid:")?.parse().ok()?;
    Some(Status { parent, caught: mask("SigCgt:")?, blocked: mask("SigBlk:")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handler_hides_those_below_it() {
        let tree = [(2, 1, false), (3, 2, true), (4, 3, false), (5, 4, true), (6, 2, true)];
        let process = |(pid, parent, catches): (i32, i32, bool)| {
            (pid, Status { parent, caught: u64::from(catches) << 9, blocked: 0 })
        };
        let all = tree.into_iter().map(process).collect();
        assert_eq!(topmost(&all, 10), [3, 6]);
        assert!([0, 12, 64, 65].into_iter().all(|signal| topmost(&all, signal).is_empty()));
    }
}
