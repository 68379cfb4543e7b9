//! Processes that are being spawned by other threads of the loop: pure bookkeeping.
//!
//! Such a process may end, and be reaped, before the loop knows its pid. So the exit status of an
//! unknown child is kept while it may belong to one of them, and no longer, because pids are
//! reused.
//!
//! Executing a program can take forever, for example on a dead file server. So each start has a
//! time after which its process is killed, and processes that survive this are reported.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use model::Attempt;

use super::running::ReapedChild;
use super::termination::OVERDUE_US;
use crate::spawn::{AttemptStart, Pid};

/// A start that takes this long counts as hanging, and another thread replaces its own.
pub(super) const HANG_US: u64 = 300_000;
/// When to try again if there is no process to kill yet.
const RETRY_US: u64 = 10_000;

/// The starts in progress, and the unknown children that ended meanwhile.
#[derive(Debug, Default)]
pub(super) struct PendingStarts {
    begun: u64,
    starts: BTreeMap<u64, PendingStart>,
    ended: HashMap<Pid, (u64, ReapedChild)>,
}

#[derive(Debug)]
struct PendingStart {
    start: Arc<AttemptStart>,
    since: u64,
    /// When its process is killed.
    kill_at: Option<u64>,
    killed_at: Option<u64>,
}

/// What became of a start.
#[derive(Debug, Default)]
pub(super) struct StartResult {
    /// How its process ended, if it was reaped already.
    pub(super) reaped: Option<ReapedChild>,
    /// Its process was killed before it was known to have executed its program.
    pub(super) killed: bool,
}

impl PendingStarts {
    pub(super) fn len(&self) -> usize {
        self.starts.len()
    }

    /// How many starts hang, and so keep their threads from anything else.
    pub(super) fn hanging(&self, now: u64) -> usize {
        self.starts.values().filter(|one| now >= one.since + HANG_US).count()
    }

    /// The attempts whose process was killed long ago and still exists.
    pub(super) fn overdue(&self, now: u64) -> impl Iterator<Item = Attempt> {
        let overdue =
            move |one: &&PendingStart| one.killed_at.is_some_and(|at| now >= at + OVERDUE_US);
        self.starts.values().filter(overdue).map(|one| one.start.attempt())
    }

    /// The next time at which something changes by itself.
    pub(super) fn next(&self, now: u64) -> Option<u64> {
        let times = self.starts.values().flat_map(|one| match one.killed_at {
            Some(at) => [Some(at + OVERDUE_US), None],
            None => [Some(one.since + HANG_US), one.kill_at],
        });
        times.flatten().filter(|at| *at > now).min()
    }

    /// Registers a process that is about to be spawned; the returned id is for
    /// [`PendingStarts::end`].
    pub(super) fn begin(
        &mut self,
        start: Arc<AttemptStart>,
        since: u64,
        kill_at: Option<u64>,
    ) -> u64 {
        self.begun += 1;
        self.starts.insert(self.begun, PendingStart { start, since, kill_at, killed_at: None });
        self.begun
    }

    /// Makes sure that a start is killed at `at`, if it is still in progress by then.
    pub(super) fn shorten_deadline(&mut self, attempt: Attempt, at: u64) {
        for one in self.starts.values_mut().filter(|one| one.start.attempt() == attempt) {
            one.kill_at = Some(one.kill_at.map_or(at, |kill_at| kill_at.min(at)));
        }
    }

    /// The starts that have taken too long, each with the process to kill. Its pid is still valid,
    /// because reaping it is reported to this structure. A process that has executed its program is
    /// left alone: only the thread that spawned it is late.
    pub(super) fn due(
        &mut self,
        now: u64,
        executed: impl Fn(Pid) -> bool,
    ) -> Vec<(Attempt, Option<Pid>)> {
        let mut due = Vec::new();
        for one in self.starts.values_mut() {
            if one.killed_at.is_some() || one.kill_at.is_none_or(|kill_at| kill_at > now) {
                continue;
            }
            let pid = one.start.pid();
            if pid.is_some_and(|pid| self.ended.contains_key(&pid) || executed(pid)) {
                one.kill_at = None;
                continue;
            }
            match pid {
                Some(_) => one.killed_at = Some(now),
                None => one.kill_at = Some(now + RETRY_US),
            }
            due.push((one.start.attempt(), pid));
        }
        due
    }

    /// Records the exit of an unknown child: an orphan, or a process that is still being spawned.
    pub(super) fn reaped(&mut self, pid: Pid, reaped: ReapedChild) {
        if !self.starts.is_empty() {
            self.ended.insert(pid, (self.begun, reaped));
        }
    }

    /// Ends a start: its process was spawned, or could not be.
    pub(super) fn end(&mut self, id: u64, pid: Option<Pid>) -> StartResult {
        let killed = self.starts.remove(&id).is_some_and(|one| one.killed_at.is_some());
        let found = pid.and_then(|pid| self.ended.remove(&pid));
        match self.starts.first_key_value() {
            None => self.ended.clear(),
            // Children reaped before the oldest start began cannot belong to any of them.
            Some((oldest, _)) => self.ended.retain(|_, (begun, _)| *begun >= *oldest),
        }
        let reaped = found.filter(|(begun, _)| *begun >= id).map(|(_, reaped)| reaped);
        StartResult { reaped, killed }
    }
}

#[cfg(test)]
mod tests {
    use model::{Element, Ending, RunId};

    use super::*;

    fn reaped(code: i32) -> ReapedChild {
        ReapedChild {
            ending: Ending::Exited { code },
            cpu_us: 0,
            memory_peak_bytes: 0,
            io_bytes: [0; 2],
        }
    }

    fn start(index: u32) -> Arc<AttemptStart> {
        let element = Element { run: RunId(1), task: 0, index };
        Arc::new(AttemptStart::new(Attempt { element, number: 1 }, None))
    }

    #[test]
    fn an_early_exit_is_kept_and_that_of_an_orphan_is_not() {
        let mut pending_starts = PendingStarts::default();
        pending_starts.reaped(5, reaped(0));
        let first = pending_starts.begin(start(1), 0, None);
        pending_starts.reaped(7, reaped(3));
        let second = pending_starts.begin(start(2), 0, None);
        pending_starts.reaped(8, reaped(4));
        assert_eq!(pending_starts.len(), 2);
        let end = pending_starts.end(first, Some(7)).reaped.unwrap();
        assert_eq!(end.ending, Ending::Exited { code: 3 });
        assert!(pending_starts.ended.contains_key(&8), "it may be the second");
        let third = pending_starts.begin(start(3), 0, None);
        assert!(pending_starts.end(second, Some(9)).reaped.is_none());
        assert!(
            pending_starts.end(third, Some(8)).reaped.is_none(),
            "it ended before the third began"
        );
        assert!(pending_starts.ended.is_empty());
    }

    #[test]
    fn a_slow_start_is_due_until_it_has_a_process_to_kill() {
        let mut pending_starts = PendingStarts::default();
        let id = pending_starts.begin(start(1), 0, Some(1_000));
        let attempt = start(1).attempt();
        assert_eq!((pending_starts.next(0), pending_starts.hanging(HANG_US)), (Some(1_000), 1));
        pending_starts.shorten_deadline(attempt, 500);
        pending_starts.shorten_deadline(attempt, 700);
        assert!(pending_starts.due(499, |_| false).is_empty());
        assert_eq!(
            pending_starts.due(500, |_| false),
            [(attempt, None)],
            "there is no process yet"
        );
        assert_eq!(pending_starts.next(500), Some(500 + RETRY_US));
        assert!(!pending_starts.end(id, None).killed);
        assert_eq!(pending_starts.next(0), None);
    }
}
