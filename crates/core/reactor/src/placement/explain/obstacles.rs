//! What keeps a task from starting beyond the room on each node, for those who ask why.

use std::collections::BTreeMap;

use model::NodeId;
use state_machine::queue::QueuedTask;
use state_machine::{Shape, State};

use crate::placement::capacity::allowance::Limits;
use crate::placement::forecast::openings::Waiter;
use crate::placement::input::Obstacle;
use crate::placement::place::draft::Picks;
use crate::placement::place::gang;
use crate::placement::request::{KeptRoom, Request};

/// All of them, at the turn of the task in a plan.
pub(crate) fn of<'a>(picks: &mut Picks<'a>, waiter: &Waiter<'a>) -> Vec<Obstacle> {
    let request = &waiter.request;
    let candidates = &picks.candidates;
    let mut obstacles = of_limits(&mut picks.limits, request, candidates.now_ms);
    let mut kept: BTreeMap<QueuedTask, Vec<NodeId>> = BTreeMap::new();
    for (slot, hold) in candidates.holds.iter() {
        let node = &candidates.nodes.candidates[slot];
        let request = Request { demand: waiter.demand_on(node.id), ..*request };
        let count = node.room().fit(&request.demand, waiter.per_node_max()).unwrap_or(0);
        if candidates.holds.allows(hold, node, &request, count) < count {
            kept.entry(hold.task).or_default().push(node.id);
        }
    }
    kept.values_mut().for_each(|nodes| nodes.sort_unstable());
    obstacles.extend(kept.into_iter().map(|(task, nodes)| Obstacle::Kept { task, nodes }));
    if let Some(members) = request.shape.gang {
        let size = request.shape.at_once();
        let now = size
            - gang::lacking(
                candidates,
                &Request { kept_room: KeptRoom::Ignored, overflows: true, ..*request },
                members,
            );
        let ever =
            waiter.room_on_nodes(candidates, size) + waiter.room_in_pools(picks.state, false);
        obstacles.extend((now < size).then_some(Obstacle::Gang { now, ever: ever.min(size) }));
    }
    obstacles
}

/// The quota and the locks that would keep a task of this shape waiting even if it were first in the queue.
pub fn limits_in_the_way(state: &State, shape: &Shape) -> Vec<Obstacle> {
    of_limits(&mut Limits::new(state), &Request::one(shape), state.time_ms())
}

fn of_limits<'a>(limits: &mut Limits<'a>, request: &Request<'a>, now_ms: u64) -> Vec<Obstacle> {
    let Some(claimed) = limits.held_or_claimed(request, now_ms) else { return Vec::new() };
    let mut obstacles = Vec::new();
    if let Some(shortage) = claimed.shortage(request) {
        let kept_for = limits.claimed_by(request, now_ms, |held| held.shortage(request).is_some());
        let really = limits.held(request).and_then(|held| held.shortage(request));
        obstacles.push(Obstacle::Quota { shortage: really.unwrap_or(shortage), kept_for });
    }
    for name in claimed.taken_locks(request) {
        let kept_for = limits.claimed_by(request, now_ms, |held| {
            held.taken_locks(request).any(|other| other == name)
        });
        let kept_for = kept_for.or_else(|| limits.promised_to(request, name));
        obstacles.push(Obstacle::Lock { name: name.to_owned(), kept_for });
    }
    obstacles
}
