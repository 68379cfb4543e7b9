//! Computes the record of a reservation that the state stores, and counts wrong guesses in it.
//!
//! A guess counts as wrong when the waiting task is blocked only by attempts that overtook it. While
//! an older attempt blocks the task anyway, overtaking does no harm, however long it takes.
//!
//! Repeated wrong guesses start a *strict period*, in which tasks need a timeout to overtake. Each
//! period is at least twice as long as the previous one, so wrong guesses cannot starve the task.

use state_machine::queue::QueuedTask;
use state_machine::sharing::Reservation;

use crate::placement::capacity::Candidates;
use crate::placement::forecast::Start;

/// The number of wrong guesses at which a reservation first demands timeouts from overtaking tasks.
const WRONG_GUESSES_MAX: u32 = 3;
/// The minimum length of the first period in which tasks need a timeout to overtake.
const STRICT_MS_MIN: u64 = 10_000;

/// Returns the reservation to store for the predicted start. It equals `stored` if nothing changed.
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

    // A reservation that moves to entirely different nodes keeps its age, but not its wrong guesses.
    let keeps_a_node = new.nodes.iter().any(|node| stored.nodes.binary_search(node).is_ok());
    if !keeps_a_node {
        return Reservation { since_ms: stored.since_ms, ..new };
    }

    if let Some(overtaken_ms) = find_wrong_guess(candidates, stored, start) {
        let wrong_guesses = stored.wrong_guesses.saturating_add(1);
        let strict_ms = strict_period_ms(wrong_guesses, stored.strict_ms, now_ms - overtaken_ms);
        return Reservation { since_ms: stored.since_ms, wrong_guesses, strict_ms, ..new };
    }

    if new.nodes == stored.nodes {
        return stored.clone();
    }

    // Some of a gang's nodes have changed. The strict period keeps its end time: restarting it could
    // keep a newly joined pool machine from the short task that the machine was started for.
    let strict_ms = stored.strict_until_ms().saturating_sub(now_ms);
    Reservation { nodes: new.nodes, chosen_ms: now_ms, strict_ms, ..*stored }
}

/// Checks whether the task is blocked only by attempts that overtook it since its reservation last
/// changed. If so, returns when the oldest of these attempts was placed.
fn find_wrong_guess(
    candidates: &Candidates<'_>,
    stored: &Reservation,
    start: &Start<'_, '_>,
) -> Option<u64> {
    if !candidates.state.has_guesses() || start.time.is_guaranteed {
        return None;
    }

    let placement_times = start.blockers.iter().map(|blocker| blocker.since_ms);
    let overtaken_ms = placement_times.filter(|since_ms| *since_ms > stored.chosen_ms).min()?;
    start.is_blocked_only_since(stored.chosen_ms).then_some(overtaken_ms)
}

/// Returns for how long tasks need a timeout to overtake, after the given number of wrong guesses.
fn strict_period_ms(wrong_guesses: u32, previous_period_ms: u64, overtaker_age_ms: u64) -> u64 {
    let Some(earlier_periods) = wrong_guesses.checked_sub(WRONG_GUESSES_MAX) else { return 0 };
    let minimum_ms = STRICT_MS_MIN.saturating_mul(2_u64.saturating_pow(earlier_periods));
    minimum_ms.max(previous_period_ms.saturating_mul(2)).max(overtaker_age_ms)
}
