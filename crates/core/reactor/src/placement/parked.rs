//! Finds the elements that were given to a node in advance, and are stuck there behind longer tasks.
//!
//! Nobody knows beforehand that a task is long. On its node, an element can neither go to another one nor
//! get a reservation, preempt or have a machine started, and it is ahead of whatever is queued later.

use model::{Attempt, NodeId};
use state_machine::{Node, State};

/// An element that has waited this long on its node is taken back, in milliseconds.
const PARKED_MS: u64 = 5_000;

/// The attempts that their nodes are to return.
pub fn parked(state: &State, now_ms: u64) -> Vec<(NodeId, Vec<Attempt>)> {
    // The elements of the only task would wait just as long in the queue of the only node.
    let is_alone = state.nodes().len() == 1 && state.pools().is_empty() && state.runs().len() == 1;
    if is_alone && state.runs().iter().all(|(_, run)| run.tasks.len() == 1) {
        return Vec::new();
    }
    let nodes = state.nodes().values().filter(|node| node.prefetched > 0 && !node.is_lost);
    nodes
        .map(|node| (node.id, on_node(state, node, now_ms)))
        .filter(|(_, attempts)| !attempts.is_empty())
        .collect()
}

fn on_node(state: &State, node: &Node, now_ms: u64) -> Vec<Attempt> {
    let placed = || {
        node.assigned.values().filter_map(|at| {
            let run = state.runs().touched(at.run)?;
            Some((at, run, run.tasks[at.task as usize].live.get(&at.ordinal)?))
        })
    };
    let old =
        || placed().take_while(|(.., live)| live.placed_ms.saturating_add(PARKED_MS) <= now_ms);
    let mut waiting = old()
        .filter(|(_, _, live)| {
            live.started_us == 0 && live.stop.is_none() && !live.has_room_since_placement
        })
        .peekable();
    // A node starts the most urgent first, so one that has room by the state may be waiting instead.
    let is_reordered = waiting.peek().is_some()
        && placed().any(|(at, _, live)| at.prefetched && live.started_us > 0);
    let waiting = waiting.filter(|(at, ..)| at.prefetched || is_reordered);
    waiting.map(|(at, run, live)| run.attempt(at.run, at.task, at.ordinal, live.number)).collect()
}
