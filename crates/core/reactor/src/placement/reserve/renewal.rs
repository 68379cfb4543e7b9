//! Computes the stored record of a reservation, and counts how often wrongly guessed run times have
//! delayed its task.
//!
//! A guess counts as wrong when the waiting task is blocked only by attempts that overtook it.
//! As long as an older attempt also blocks the task, the overtaking attempts cause no extra delay.
//!
//! Repeated wrong guesses start a *strict period*, in which tasks need a timeout to overtake. Each
//! period is twice as long as the previous one, so wrong guesses cannot starve the task.

use state_machine::queue::QueuedTask;
use state_machine::sharing::Reservation;

use crate::placement::capacity::Candidates;
use crate::placement::forecast::Start;

/// After wrong guesses have delayed a task this many times, its first *strict period* begins. In
/// that period, other tasks need a timeout to overtake it.
const WRONG_GUESSES_MAX: u32 = 3;
/// The length of the first strict period, in which only tasks with a timeout may backfill.
const STRICT_MS_MIN: u64 = 10_000;

/// Returns the reservation of `task` on the nodes in `start`. The result equals `stored` if nothing
/// has changed.
pub(super) fn new_or_renewed(
    candidates: &Candidates<'_>,
    task: QueuedTask,
    stored: Option<&Reservation>,
    start: &Start<'_, '_>,
) -> Reservation {
    let now_ms = candidates.now_ms;
    let nodes = start.node_ids();
    debug_assert!(nodes.is_sorted(), "later plans find a reservation's nodes by binary search");
    debug_assert!(start.time.at_ms >= now_ms, "no reservation starts in the past");

    let new = Reservation {
        task,
        nodes,
        since_ms: now_ms,
        chosen_ms: now_ms,
        wrong_guesses: 0,
        strict_ms: 0,
    };
    let Some(stored) = stored else { return new };

    if is_delayed_by_wrong_guess(candidates, stored, start) {
        let wrong_guesses = stored.wrong_guesses.saturating_add(1);
        let strict_ms = strict_period_ms(wrong_guesses);
        return Reservation { since_ms: stored.since_ms, wrong_guesses, strict_ms, ..new };
    }

    if new.nodes == stored.nodes {
        return stored.clone();
    }

    // The reservation moves. Keep the end of its strict period, in which only tasks with a timeout
    // may overtake. One of the new nodes may be a pool machine that was started for another, short
    // task. Restarting the period could keep that task off its machine.
    let strict_ms = stored.strict_until_ms().saturating_sub(now_ms);
    Reservation { nodes: new.nodes, chosen_ms: now_ms, strict_ms, ..*stored }
}

/// Whether wrongly guessed run times are delaying the waiting task. That is assumed if the task is
/// blocked only by attempts that overtook it, meaning that they were placed after
/// `stored.chosen_ms`.
fn is_delayed_by_wrong_guess(
    candidates: &Candidates<'_>,
    stored: &Reservation,
    start: &Start<'_, '_>,
) -> bool {
    if !candidates.state.guesses_enabled() || start.time.is_guaranteed {
        return false;
    }

    // A higher priority overtakes without any guess, and no strict period would hold it back.
    let (run, position) = stored.task;
    let Some(run) = candidates.state.run(run) else { return false };
    let priority = run.spec.tasks[position as usize].priority;
    let mut blockers = start.blockers.iter();
    blockers.any(|blocker| blocker.since_ms > stored.chosen_ms && blocker.priority <= priority)
        && start.is_blocked_only_since(stored.chosen_ms)
}

/// Returns the length of the next strict period, in which only tasks with a timeout may backfill.
/// The length is 0 while `wrong_guesses` is below `WRONG_GUESSES_MAX`.
fn strict_period_ms(wrong_guesses: u32) -> u64 {
    let Some(earlier_periods) = wrong_guesses.checked_sub(WRONG_GUESSES_MAX) else { return 0 };
    STRICT_MS_MIN.saturating_mul(2_u64.saturating_pow(earlier_periods))
}
