//! Chooses the nodes of a reservation, and decides when a stored reservation moves to other nodes.
//!
//! A reservation that always followed the best guess would never be fulfilled: new tasks fill the
//! node that it has left, and new tasks always look as if they were about to end. Moves that rely on a
//! guess therefore become rarer as the reservation gets older.

use state_machine::sharing::Reservation;

use crate::placement::capacity::{Candidates, ReservedCapacity};
use crate::placement::forecast::{NodeForecast, Opening, Openings, StartTime, WaitingTask};

/// The minimum time for which a reservation stays on its nodes before a guess can move it.
const STAY_MS_MIN: u64 = 10_000;

/// Removes the openings in which the task would delay a reservation made earlier in this plan.
pub(super) fn remove_conflicts(
    openings: &mut Openings<'_, '_>,
    candidates: &Candidates<'_>,
    task: &WaitingTask<'_>,
) {
    openings.retain(|opening, forecast| {
        candidates.reserved.on(opening.slot).iter().all(|earlier| {
            earlier.window.admits(opening.at_ms, task.request.run_time)
                || leaves_capacity_for(earlier, opening, forecast)
        })
    });
}

/// Whether a task that starts in the opening leaves enough capacity for an earlier reservation.
fn leaves_capacity_for(
    earlier: &ReservedCapacity<'_>,
    opening: &Opening,
    forecast: &NodeForecast<'_, '_>,
) -> bool {
    let NodeForecast { candidate, demand, .. } = forecast;

    // A task that fits on the node now is waiting only because a reservation has refused it.
    if candidate.fits_now(demand) || earlier.bottleneck.is_used_by(&demand.amounts()) {
        return false;
    }

    let mut allocated = forecast.at_start(opening.at_ms, !opening.is_guess, 1).taken.allocated;
    allocated.add(demand.wants);
    candidate.node.capacity.has_room(allocated, earlier.needed_beyond_blockers)
}

/// Selects the openings to reserve: the earliest ones, unless a stored reservation should stay on its
/// nodes. Returns `None` if there are too few openings, or if new machines will take the whole gang.
pub(super) fn select(
    openings: &Openings<'_, '_>,
    candidates: &Candidates<'_>,
    task: &WaitingTask<'_>,
    stored: Option<&Reservation>,
) -> Option<Vec<Opening>> {
    let now_ms = candidates.now_ms;

    // Gang members that do not fit now need no opening if pools can start machines for them.
    let members = task.request.shape.at_once();
    let on_new_machines = if members > 1 {
        let unplaceable = members.saturating_sub(openings.count_until(now_ms));
        task.count_on_new_machines(candidates.state).min(unplaceable)
    } else {
        0
    };
    let count = (members - on_new_machines) as usize;

    let earliest = openings.select_earliest(count)?;
    let Some(stored) = stored else { return Some(earliest) };

    // While a gang waits for machines, it prefers nodes that are free now to its stored nodes. That
    // keeps each newly joined machine for the gang until the other machines have joined.
    let take_any_until_ms = if on_new_machines > 0 { now_ms } else { 0 };
    let current = openings.select_on(&stored.nodes, count, take_any_until_ms);
    debug_assert_eq!(
        current.len(),
        count,
        "a renewed reservation covers as many members as a new one"
    );

    Some(if should_move(stored, &current, &earliest, now_ms) { earliest } else { current })
}

/// Whether a stored reservation should move from its current openings to the earliest ones.
fn should_move(
    stored: &Reservation,
    current: &[Opening],
    earliest: &[Opening],
    now_ms: u64,
) -> bool {
    let if_staying = StartTime::of(current);
    let if_moving = StartTime::of(earliest);
    let is_earlier = if_moving.at_ms < if_staying.at_ms;

    if if_moving.is_guaranteed {
        // A gang also moves for an equal start time, which may release idle nodes to other tasks.
        let is_gang = earliest.len() > 1;
        return is_earlier || (is_gang && if_moving.at_ms == if_staying.at_ms);
    }
    if if_staying.is_guaranteed {
        return false;
    }

    // A guess moves a reservation only after the reservation's age has doubled since its last change.
    let age_at_last_change_ms = stored.chosen_ms.saturating_sub(stored.since_ms);
    let stays_until_ms = stored.chosen_ms.saturating_add(age_at_last_change_ms.max(STAY_MS_MIN));
    is_earlier && now_ms >= stays_until_ms
}
