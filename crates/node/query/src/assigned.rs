//! The attempts that are assigned to a node.

use std::collections::BTreeSet;

use model::{Attempt, NodeId, SupervisorId};
use state_machine::State;

/// The attempts that are assigned to a node.
pub fn assigned(state: &State, node: NodeId) -> impl Iterator<Item = Attempt> + '_ {
    let assigned = state.node(node).into_iter().flat_map(|node| node.assigned.values());
    assigned.filter_map(|at| {
        let run = state.run(at.run)?;
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
        Some(run.attempt(at.run, at.task, at.ordinal, live.number))
    })
}

/// The attempts that are assigned to a node, if it is registered with another supervisor than this
/// one.
pub fn assigned_before(state: &State, node: NodeId, supervisor: SupervisorId) -> BTreeSet<Attempt> {
    match state.node(node) {
        Some(known) if known.supervisor != supervisor => assigned(state, node).collect(),
        _ => BTreeSet::new(),
    }
}
