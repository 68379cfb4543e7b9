//! Chooses the nodes of a reservation, and decides when a stored reservation moves to other nodes.
//!
//! Suppose that a reservation always moved to the node that is guessed to be free first. New tasks
//! would fill its previous node. Tasks that have just started are guessed to end soon, so the
//! reservation would move back. The waiting task might never start. To prevent this, guessed run
//! times move a reservation less often as it gets older.

use state_machine::sharing::Reservation;

use crate::placement::capacity::{Candidates, ReservedCapacity};
use crate::placement::forecast::{NodeForecast, Opening, Openings, StartTime, WaitingTask};

/// The minimum time that a reservation stays on its nodes before guessed run times may move it.
const STAY_MS_MIN: u64 = 10_000;

/// Rules out the nodes and times at which the task would delay a reservation made earlier in this
/// plan.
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

/// Whether the task that reserved `earlier` still has enough capacity if a second task starts on
/// the same node at `opening.at_ms`. `forecast` is the forecast for the second task.
fn leaves_capacity_for(
    earlier: &ReservedCapacity<'_>,
    opening: &Opening,
    forecast: &NodeForecast<'_, '_>,
) -> bool {
    let NodeForecast { candidate, demand, .. } = forecast;

    // There is a conflict if the task uses a resource that `earlier` waits for. There is also one
    // if the task fits on the node now, because then only a reservation can be keeping it off the
    // node.
    if candidate.fits_now(demand) || earlier.bottleneck.is_used_by(&demand.amounts()) {
        return false;
    }

    let start_time = StartTime::of(&[*opening]);
    let element_count = 1;
    let mut allocated = forecast.at_start(start_time, element_count).taken.allocated;
    allocated.add(demand.wants);
    candidate.node.capacity.has_room(allocated, earlier.needed_beyond_blockers)
}

/// Selects the nodes to reserve for `task`, normally those that are free first. The reservation
/// `stored` may keep its nodes instead: see `should_move`.
///
/// Returns `None` if there are too few suitable nodes. Also returns `None` if `task` is a gang
/// whose members are all expected to run on new pool machines.
pub(super) fn select(
    openings: &Openings<'_, '_>,
    candidates: &Candidates<'_>,
    task: &WaitingTask<'_>,
    stored: Option<&Reservation>,
) -> Option<Vec<Opening>> {
    let now_ms = candidates.now_ms;

    // Reserve no nodes for gang members that will run on new pool machines. Only members that fit
    // on no existing node now are expected to run there.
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

    let current = openings.select_on(&stored.nodes, count);
    debug_assert_eq!(
        current.len(),
        count,
        "a renewed reservation covers as many members as a new one"
    );

    Some(if should_move(stored, &current, &earliest, now_ms) { earliest } else { current })
}

/// Selects the connected nodes to keep for a gang that waits for others to reconnect, because it has
/// reserved them or cannot start without them. Returns `None` for any other task.
///
/// After a change of leader, nodes reconnect one by one. Other tasks would otherwise fill the first
/// ones. A node that stays away is soon lost, and then no longer counts.
pub(super) fn select_connected_part(
    openings: &Openings<'_, '_>,
    candidates: &Candidates<'_>,
    task: &WaitingTask<'_>,
    stored: Option<&Reservation>,
) -> Option<Vec<Opening>> {
    let members = task.request.shape.at_once() as usize;
    if members == 1 {
        return None;
    }

    let reserved = stored.map_or(&[][..], |stored| &stored.nodes);
    let nodes = reserved.iter().filter_map(|id| candidates.state.node(*id));
    let disconnected = nodes.filter(|node| candidates.may_reconnect(node)).count();
    if disconnected == 0 && !task.needs_disconnected_nodes(candidates) {
        return None;
    }

    let selected = openings.select_on(reserved, members.saturating_sub(disconnected));
    (!selected.is_empty()).then_some(selected)
}

/// Selects up to `count_max` nodes to reserve for an `--each-node` task, normally those that are
/// free first. The reservation `stored` may keep its nodes instead: see `should_move`. The result
/// is sorted by time.
pub(super) fn select_pinned(
    openings: &Openings<'_, '_>,
    count_max: u64,
    stored: Option<&Reservation>,
    now_ms: u64,
) -> Vec<Opening> {
    let earliest = openings.select_on(&[], count_max as usize);
    let Some(stored) = stored else { return earliest };

    let mut current = openings.select_on(&stored.nodes, earliest.len());
    current.sort_unstable();
    if current == earliest || should_move(stored, &current, &earliest, now_ms) {
        return earliest;
    }
    current
}

/// Whether an existing reservation should move from its current nodes to those that are free first.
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
        // A gang's reservation moves even if the start time stays the same. The move may release
        // idle nodes to other tasks.
        let is_gang = earliest.len() > 1;
        return is_earlier || (is_gang && if_moving.at_ms == if_staying.at_ms);
    }
    if if_staying.is_guaranteed {
        return false;
    }

    // Both start times are guesses, so move only if the reservation's age has doubled since its
    // last change. For example, a reservation that changed at the age of 1 minute stays until it is
    // 2 minutes old. A change is a move or an increase of `wrong_guesses`.
    let age_at_last_change_ms = stored.chosen_ms.saturating_sub(stored.since_ms);
    let stays_until_ms = stored.chosen_ms.saturating_add(age_at_last_change_ms.max(STAY_MS_MIN));
    is_earlier && now_ms >= stays_until_ms
}
