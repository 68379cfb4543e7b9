//! Processes that are being spawned by other threads of the loop: pure bookkeeping.
//!
//! Such a process may end, and be reaped, before the loop knows its pid. So the exit status of an
//! unknown child is kept while it may belong to one of them, and no longer, because pids are
//! reused.
//!
//! Executing a program can take forever, for example on a dead file server. So each start has a
//! time after which its process is killed, and processes that survive this are reported. Their
//! attempts end without them: a process with a pending SIGKILL never leaves the kernel alive.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use model::Attempt;

use super::directories::{Check, Needs};
use super::running::ReapedChild;
use super::termination::{BLOCKED_US, OVERDUE_US};
use crate::spawn::{AttemptStart, Pid};

/// A start that takes this long counts as hanging, and another thread replaces its own.
pub(super) const HANG_US: u64 = 300_000;
/// A start that takes this long has its directories probed.
const SLOW_US: u64 = 1_000_000;
/// A start without a timeout is given up after this long, even if no directory is to blame.
const GIVE_UP_US: u64 = 30_000_000;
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
pub(super) struct PendingStart {
    start: Arc<AttemptStart>,
    pub(super) needs: Arc<Needs>,
    pub(super) check: Check,
    since: u64,
    /// The timeout of its task's starts.
    timeout_us: Option<u64>,
    /// Why it is given up, so that another node can try.
    given_up: Option<String>,
    /// Its attempt has ended, although its process is still there.
    is_abandoned: bool,
    /// When its process is killed.
    kill_at: Option<u64>,
    killed_at: Option<u64>,
}

impl PendingStart {
    /// Has its process killed if a directory is an `obstacle`, or if it has hung for too long.
    pub(super) fn give_up_if_hopeless(&mut self, obstacle: Option<String>, now: u64) {
        let is_too_slow = self.give_up_at().is_some_and(|at| at <= now);
        if obstacle.is_none() && !is_too_slow {
            return;
        }
        let seconds = GIVE_UP_US / 1_000_000;
        let hung = || {
            format!(
                "its start has hung for {seconds} s: is its program or output file on a file server that does not answer?"
            )
        };
        self.given_up = Some(obstacle.unwrap_or_else(hung));
        self.kill_at = Some(now);
    }

    fn give_up_at(&self) -> Option<u64> {
        self.timeout_us.is_none().then_some(self.since + GIVE_UP_US)
    }

    fn killed(&self) -> Option<Killed> {
        self.killed_at?;
        Some(Killed { given_up: self.given_up.clone(), timeout_us: self.timeout_us })
    }
}

/// A start whose process was killed before it had executed its program.
#[derive(Debug)]
pub(super) struct Killed {
    /// Why it was given up; `None` if it was stopped or has timed out.
    pub(super) given_up: Option<String>,
    pub(super) timeout_us: Option<u64>,
}

/// A start that has taken too long.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Due {
    pub(super) attempt: Attempt,
    pub(super) is_given_up: bool,
}

/// What became of a start.
#[derive(Debug, Default)]
pub(super) struct StartResult {
    /// How its process ended, if it was reaped already.
    pub(super) reaped: Option<ReapedChild>,
    pub(super) killed: Option<Killed>,
    /// Its attempt has ended before.
    pub(super) is_abandoned: bool,
}

impl PendingStarts {
    pub(super) fn len(&self) -> usize {
        self.starts.len()
    }

    /// How many starts are not abandoned.
    pub(super) fn awaited(&self) -> usize {
        self.starts.values().filter(|one| !one.is_abandoned).count()
    }

    /// The starts that are slow, and still expected to get through.
    pub(super) fn slow(&mut self, now: u64) -> impl Iterator<Item = &mut PendingStart> {
        self.starts.values_mut().filter(move |one| {
            now >= one.since + SLOW_US && one.killed_at.is_none() && one.given_up.is_none()
        })
    }

    /// Abandons the starts whose killed process is blocked in the kernel, and returns them.
    pub(super) fn abandon_blocked(&mut self, now: u64) -> Vec<(Attempt, Killed)> {
        let mut abandoned = Vec::new();
        for one in self.starts.values_mut() {
            if !one.is_abandoned && one.killed_at.is_some_and(|at| now >= at + BLOCKED_US) {
                one.is_abandoned = true;
                abandoned.extend(one.killed().map(|killed| (one.start.attempt(), killed)));
            }
        }
        abandoned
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
            Some(at) => [Some(at + BLOCKED_US), Some(at + OVERDUE_US), None, None],
            None => [
                Some(one.since + HANG_US),
                Some(one.since + SLOW_US),
                one.give_up_at(),
                one.kill_at,
            ],
        });
        times.flatten().filter(|at| *at > now).min()
    }

    /// Registers a process that is about to be spawned; the returned id is for
    /// [`PendingStarts::end`].
    pub(super) fn begin(
        &mut self,
        start: Arc<AttemptStart>,
        needs: Arc<Needs>,
        since: u64,
        timeout_us: Option<u64>,
    ) -> u64 {
        let pending = PendingStart {
            start,
            needs,
            check: Check::Wanted,
            since,
            timeout_us,
            given_up: None,
            is_abandoned: false,
            kill_at: timeout_us.map(|timeout| since.saturating_add(timeout)),
            killed_at: None,
        };
        self.begun += 1;
        self.starts.insert(self.begun, pending);
        self.begun
    }

    /// Makes sure that a start is killed at `at`, if it is still in progress by then.
    pub(super) fn shorten_deadline(&mut self, attempt: Attempt, at: u64) {
        for one in self.starts.values_mut().filter(|one| one.start.attempt() == attempt) {
            one.kill_at = Some(one.kill_at.map_or(at, |kill_at| kill_at.min(at)));
        }
    }

    /// The starts that have taken too long, after a call of `kill` for each process. Its pid is still
    /// valid, because reaping it is reported to this structure. `kill` returns false for a process
    /// that has executed its program: only the thread that spawned it is late.
    pub(super) fn due(&mut self, now: u64, kill: impl Fn(Pid) -> bool) -> Vec<Due> {
        let mut due = Vec::new();
        for one in self.starts.values_mut() {
            if one.killed_at.is_some() || one.kill_at.is_none_or(|kill_at| kill_at > now) {
                continue;
            }
            let pid = one.start.pid();
            if pid.is_some_and(|pid| self.ended.contains_key(&pid) || !kill(pid)) {
                one.kill_at = None;
                continue;
            }
            match pid {
                Some(_) => one.killed_at = Some(now),
                None => one.kill_at = Some(now + RETRY_US),
            }
            due.push(Due { attempt: one.start.attempt(), is_given_up: one.given_up.is_some() });
        }
        due
    }

    /// Records the exit of an unknown child: an orphan, or a process that is still being spawned.
    pub(super) fn reaped(&mut self, pid: Pid, reaped: ReapedChild) {
        if self.awaited() > 0 {
            self.ended.insert(pid, (self.begun, reaped));
        }
    }

    /// Ends a start: its process was spawned, or could not be.
    pub(super) fn end(&mut self, id: u64, pid: Option<Pid>) -> StartResult {
        let start = self.starts.remove(&id);
        let killed = start.as_ref().and_then(PendingStart::killed);
        let is_abandoned = start.is_some_and(|one| one.is_abandoned);
        let found = pid.and_then(|pid| self.ended.remove(&pid));
        match self.starts.iter().find(|(_, one)| !one.is_abandoned) {
            None => self.ended.clear(),
            // Children reaped before the oldest start began cannot belong to any of them.
            Some((oldest, _)) => self.ended.retain(|_, (begun, _)| *begun >= *oldest),
        }
        let reaped = found.filter(|(begun, _)| *begun >= id).map(|(_, reaped)| reaped);
        StartResult { reaped, killed, is_abandoned }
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
        let first = pending_starts.begin(start(1), Arc::default(), 0, None);
        pending_starts.reaped(7, reaped(3));
        let second = pending_starts.begin(start(2), Arc::default(), 0, None);
        pending_starts.reaped(8, reaped(4));
        assert_eq!(pending_starts.len(), 2);
        let end = pending_starts.end(first, Some(7)).reaped.unwrap();
        assert_eq!(end.ending, Ending::Exited { code: 3 });
        assert!(pending_starts.ended.contains_key(&8), "it may be the second");
        let third = pending_starts.begin(start(3), Arc::default(), 0, None);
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
        let id = pending_starts.begin(start(1), Arc::default(), 0, Some(1_000));
        let attempt = start(1).attempt();
        assert_eq!((pending_starts.next(0), pending_starts.hanging(HANG_US)), (Some(1_000), 1));
        pending_starts.shorten_deadline(attempt, 500);
        pending_starts.shorten_deadline(attempt, 700);
        assert!(pending_starts.due(499, |_| false).is_empty());
        assert_eq!(
            pending_starts.due(500, |_| false),
            [Due { attempt, is_given_up: false }],
            "there is no process yet"
        );
        assert_eq!(pending_starts.next(500), Some(500 + RETRY_US));
        assert!(pending_starts.end(id, None).killed.is_none());
        assert_eq!(pending_starts.next(0), None);
    }

    #[test]
    fn only_a_start_without_a_timeout_is_given_up_although_no_directory_is_to_blame() {
        let mut pending_starts = PendingStarts::default();
        pending_starts.begin(start(1), Arc::default(), 0, None);
        pending_starts.begin(start(2), Arc::default(), 0, Some(2 * GIVE_UP_US));
        assert_eq!(pending_starts.next(SLOW_US), Some(GIVE_UP_US));

        let given_up = Due { attempt: start(1).attempt(), is_given_up: true };
        for (now, expected) in [(GIVE_UP_US - 1, vec![]), (GIVE_UP_US, vec![given_up])] {
            pending_starts.slow(now).for_each(|start| start.give_up_if_hopeless(None, now));
            assert_eq!(pending_starts.due(now, |_| true), expected);
        }
    }
}
