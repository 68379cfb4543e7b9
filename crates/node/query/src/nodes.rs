//! Queries on nodes, from the replicated state and the connections of this node.

use std::collections::BTreeMap;

use model::{Cause, Counted, NodeId, NodeState, Resources};
use proto::api;
use reactor::control::Connection;
use state_machine::node::Assigned;
use state_machine::{Drain, Member, Node};

use crate::element::{current_attempt, queued_status};
use crate::status::{ElementStatus, NodeStatus};
use crate::view::View;

/// All nodes sorted by id, including those that never had the worker role.
pub fn nodes(view: &View) -> Vec<NodeStatus> {
    let works = |id: &NodeId| view.state.node(*id).is_some();
    let others = view.state.members().iter().filter(|(id, _)| !works(id));
    let others = others.map(|(id, other)| member(view, id, other));
    let working = view.state.nodes().iter().map(|(id, node)| status(view, *id, node));
    let mut nodes: Vec<NodeStatus> = working.chain(others).collect();
    nodes.sort_by_key(|node| node.id);
    nodes
}

/// The status of a member that never had the worker role. The view does not contain whether it
/// responds.
fn member(view: &View, id: NodeId, member: &Member) -> NodeStatus {
    let drain = member.drain.as_ref();
    // A worker that the leader refuses has a connection, which says why.
    let reason = match view.connections.get(&id) {
        Some(connection) => connection.condition.to_string(),
        None => drain.map(|drain| describe_drain(&drain.because)).unwrap_or_default(),
    };
    NodeStatus {
        id,
        name: member.name.clone(),
        state: NodeState::Disconnected,
        reason,
        capacity: Resources::default(),
        reserved: Resources::default(),
        counted: Counted::default(),
        counted_in_use: Counted::default(),
        running: 0,
        waiting: 0,
        epoch: 0,
        version: String::new(),
        containment: String::new(),
        processor: None,
        labels: BTreeMap::new(),
        connection: None,
        drain: drain.map(draining),
        heard: None,
    }
}

/// The state of a node as shown to users.
pub fn state(node: &Node, connection: Option<&Connection>) -> NodeState {
    match connection {
        Some(connection) if connection.ready => match &node.drain {
            Some(_) if node.assigned.is_empty() => NodeState::Drained,
            Some(_) => NodeState::Draining,
            None if connection.condition.is_degraded() => NodeState::Degraded,
            None => NodeState::Ready,
        },
        _ => NodeState::Disconnected,
    }
}

/// Up to `limit` of the elements placed on a node, in order of placement.
pub fn placed(view: &View, node: NodeId, limit: usize) -> Vec<ElementStatus> {
    let assigned = view.state.node(node).into_iter().flat_map(|node| node.assigned.values());
    let element = |at: &Assigned| {
        let run = view.state.run(at.run)?;
        let live = run.tasks[at.task as usize].live.get(&at.ordinal)?;
        let mut status =
            queued_status(at.run, at.task, &run.spec.tasks[at.task as usize], at.ordinal);
        let attempt = current_attempt(view, live);
        status.state = attempt.state;
        status.attempts.push(attempt);
        status.owner.clone_from(&run.spec.owner);
        Some(status)
    };
    assigned.filter_map(element).take(limit).collect()
}

fn status(view: &View, id: NodeId, node: &Node) -> NodeStatus {
    let connection = view.connections.get(&id);
    let degraded =
        connection.map(|connection| connection.condition.to_string()).unwrap_or_default();
    let drain = node.drain.as_ref().map(|drain| describe_drain(&drain.because));
    let reboot =
        node.rebooted_by().map(|by| format!("no new work while run {} reboots it", by.run));
    let reasons: Vec<String> = drain
        .into_iter()
        .chain(reboot)
        .chain([degraded])
        .filter(|reason| !reason.is_empty())
        .collect();
    NodeStatus {
        id,
        name: node.name.clone(),
        state: state(node, connection),
        reason: reasons.join("; "),
        capacity: node.capacity,
        reserved: node.allocated,
        counted: node.counted.clone(),
        counted_in_use: node.offered_in_use(),
        running: node.running(),
        waiting: node.prefetched,
        epoch: node.epoch,
        version: node.version.clone(),
        containment: node.containment.clone(),
        processor: node.processor.as_deref().cloned(),
        labels: node.labels.clone(),
        connection: connection.cloned(),
        drain: node.drain.as_ref().map(draining),
        heard: None,
    }
}

fn draining(drain: &Drain) -> api::Drain {
    let Drain { because, since_ms, until_ms, stops } = drain.clone();
    api::Drain { because: Some(because.into()), since_ms, until_ms, stops, ..api::Drain::default() }
}

/// Describes a drain, such as `drained by user:ann: new kernel`.
pub(crate) fn describe_drain(because: &Cause) -> String {
    let Cause { actor, reason } = because;
    let colon = if reason.is_empty() { "" } else { ": " };
    format!("drained by {actor}{colon}{reason}")
}
