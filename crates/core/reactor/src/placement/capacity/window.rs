//! The backfill rule: which tasks may use resources that are kept for a waiting task.

use model::RunId;
use state_machine::State;

use super::allocation::Allocation;
use crate::placement::estimate::RunTime;

/// A waiting task's start is *guaranteed* if the timeouts of running attempts free enough resources
/// within this time. Other tasks then cannot overtake it based on a guessed run time.
///
/// This limit applies only if guessed run times are enabled.
const GUARANTEE_MS_MAX: u64 = 10 * 60_000;

/// The period until a waiting task starts, during which shorter tasks may use the resources that
/// are kept for it. All times are Unix milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackfillWindow {
    /// The expected start of the waiting task, by which backfilled tasks should have ended.
    pub(crate) closes_ms: u64,
    /// The latest start of the waiting task, as enforced by the timeouts of running attempts.
    /// `None` if those timeouts never free enough resources.
    pub(crate) deadline_ms: Option<u64>,
    /// The time from which a guessed run time can qualify a task as backfill. Before this time, a
    /// task's run time is judged only by its timeout.
    pub(crate) guesses_from_ms: u64,
    /// The priority of the waiting task. A task with a lower one is judged only by its timeout.
    pub(crate) priority: u32,
    /// Whether the waiting task's start is guaranteed. If so, other tasks qualify as backfill only
    /// by their timeouts, not by guessed run times.
    pub(crate) is_guaranteed: bool,
    /// The runs whose children may always overtake the waiting task. The list has the runs that the
    /// task waits for. It also has each descendant of those runs that is a parent itself.
    pub(crate) blocking_runs: Vec<RunId>,
}

impl BackfillWindow {
    /// Returns a window that allows no backfill. It suits a task that may start at any moment.
    pub(crate) fn closed(now_ms: u64) -> BackfillWindow {
        BackfillWindow {
            closes_ms: now_ms,
            deadline_ms: None,
            guesses_from_ms: u64::MAX,
            priority: u32::MAX,
            is_guaranteed: true,
            blocking_runs: Vec::new(),
        }
    }

    /// Whether a task with this run time, started at `start_ms`, may overtake the waiting task.
    pub(crate) fn admits(&self, start_ms: u64, run_time: RunTime) -> bool {
        debug_assert!(run_time.estimate_ms <= run_time.timeout_ms, "the timeout caps an estimate");

        // Always admit the child of a run that blocks the waiting task. Otherwise there could be a
        // deadlock: the task waits for the run, the run for its child, and the child for the task.
        if run_time.parent.is_some_and(|parent| self.blocking_runs.contains(&parent)) {
            return true;
        }

        let latest_end_ms = start_ms.saturating_add(run_time.timeout_ms);
        // A tie does not count. The timeout of an attempt that has not reported its start counts from
        // now, so each element of an array would tie with the last one, and move the window on.
        let surely_ends_in_time = latest_end_ms < self.closes_ms;
        if self.is_guaranteed {
            return surely_ends_in_time && !run_time.is_open_ended;
        }
        if surely_ends_in_time {
            return true;
        }

        let expected_end_ms = start_ms.saturating_add(self.trusted_ms(run_time));
        let keeps_deadline = self.deadline_ms.is_some_and(|deadline| latest_end_ms < deadline);
        self.accepts_guesses(start_ms) && (expected_end_ms < self.closes_ms || keeps_deadline)
    }

    /// Returns a window that admits the same tasks as this one at `now_ms`. The result is equal for
    /// windows that differ only in when they began, or will begin, to accept guesses.
    pub(super) fn as_seen_at(&self, now_ms: u64) -> BackfillWindow {
        let guesses_from_ms = if self.accepts_guesses(now_ms) { 0 } else { u64::MAX };
        BackfillWindow { guesses_from_ms, ..self.clone() }
    }

    /// Returns the run time by which a task is judged while guesses are accepted. A wrong guess
    /// delays the waiting task, and that must not happen to a higher priority.
    fn trusted_ms(&self, run_time: RunTime) -> u64 {
        if run_time.priority < self.priority { run_time.timeout_ms } else { run_time.estimate_ms }
    }

    /// Whether a guessed run time can qualify a task as backfill at `at_ms`.
    pub(crate) fn accepts_guesses(&self, at_ms: u64) -> bool {
        !self.is_guaranteed && at_ms >= self.guesses_from_ms
    }

    /// Returns the next time at which a task with this `run_time` might qualify as backfill. `None`
    /// if the task cannot qualify until the cluster's state changes.
    pub(super) fn next_chance_ms(&self, now_ms: u64, run_time: RunTime) -> Option<u64> {
        if self.is_guaranteed {
            return None;
        }

        let accepts_guesses_later =
            now_ms < self.guesses_from_ms && self.guesses_from_ms < u64::MAX;
        let by_guesses = accepts_guesses_later.then_some(self.guesses_from_ms);
        let by_growth = self.may_be_long_enough_at_ms(now_ms, run_time);
        by_growth.into_iter().chain(by_guesses).min()
    }

    /// Returns the time at which to check again whether `run_time` fits into this window. The
    /// window grows when blocking attempts run longer than estimated.
    fn may_be_long_enough_at_ms(&self, now_ms: u64, run_time: RunTime) -> Option<u64> {
        let needed_ms = if self.accepts_guesses(now_ms) {
            self.trusted_ms(run_time)
        } else {
            run_time.timeout_ms
        };
        if needed_ms == u64::MAX {
            return None;
        }

        // A tie is not enough.
        let missing_ms = now_ms.saturating_add(needed_ms + 1).saturating_sub(self.closes_ms);
        let grown_at_ms = now_ms.saturating_add(missing_ms);
        Some(if self.closes_ms > now_ms { grown_at_ms.min(self.closes_ms) } else { grown_at_ms })
    }
}

/// Whether the planner should guarantee that a waiting task starts by `deadline_ms`.
///
/// `deadline_ms` is when the task can start if all running attempts last until their timeouts.
/// `expected_ms` is its estimated start, which the planner aims for if it gives no guarantee.
pub(crate) fn is_start_guaranteed(
    guesses_enabled: bool,
    now_ms: u64,
    expected_ms: u64,
    deadline_ms: u64,
) -> bool {
    if guesses_enabled {
        deadline_ms <= now_ms.saturating_add(GUARANTEE_MS_MAX)
    } else {
        deadline_ms == expected_ms
    }
}

/// Returns the runs of the blocking attempts, and those of their descendants that have children.
pub(crate) fn blocking_runs(state: &State, blockers: &[&Allocation<'_>]) -> Vec<RunId> {
    let mut runs: Vec<RunId> = blockers.iter().map(|blocker| blocker.run).collect();
    if !blockers.iter().any(|blocker| blocker.may_have_children) {
        return runs;
    }

    // A child has a higher id than its parent, so one pass in id order finds all generations.
    for &run in state.parents() {
        if parent_of(state, run).is_some_and(|parent| runs.contains(&parent)) {
            runs.push(run);
        }
    }
    runs
}

fn parent_of(state: &State, run: RunId) -> Option<RunId> {
    Some(state.runs().get_if_decoded(run)?.spec.graph.parent?.attempt.element.run)
}
