//! Queries on nodes, from the replicated state and the connections of this node.

use model::{Cause, NodeId, NodeState};
use proto::api::{self, NodeStatus};
use reactor::control::Connection;
use state_machine::node::Assigned;
use state_machine::{Drain, Member, Node, PlannedDrain};

use crate::element::{current_attempt, queued_status};
use crate::status::ElementStatus;
use crate::view::View;

/// All nodes sorted by id, including those that never had the worker role.
pub fn nodes(view: &View) -> Vec<NodeStatus> {
    let works = |id: &NodeId| view.state.node(*id).is_some();
    let others = view.state.members().iter().filter(|(id, _)| !works(id));
    let others = others.map(|(id, other)| member(view, id, other));
    let working = view.state.nodes().iter().map(|(id, node)| status(view, *id, node));
    let mut nodes: Vec<NodeStatus> = working.chain(others).collect();
    nodes.sort_by_cached_key(NodeStatus::node_id);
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
        id: id.to_string(),
        name: member.name.clone(),
        state: NodeState::Disconnected.to_string(),
        reason,
        degraded_reason: Some(String::new()),
        capacity: Some(Default::default()),
        reserved: Some(Default::default()),
        drain: drain.map(draining),
        ..NodeStatus::default()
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
        .chain(node.planned_drain.as_ref().map(describe_planned_drain))
        .chain(drained_gpu_texts(node))
        .chain(reboot)
        .chain([degraded.clone()])
        .filter(|reason| !reason.is_empty())
        .collect();
    NodeStatus {
        id: id.to_string(),
        name: node.name.clone(),
        state: state(node, connection).to_string(),
        reason: reasons.join("; "),
        degraded_reason: Some(degraded),
        capacity: Some(proto::resources(node.capacity, &node.counted)),
        reserved: Some(proto::resources(node.allocated, &node.offered_in_use())),
        running: node.running(),
        waiting: node.prefetched,
        epoch: node.epoch,
        version: node.version.clone(),
        containment: node.containment.clone(),
        processor: node.processor.as_deref().cloned(),
        labels: node.labels.clone().into_iter().collect(),
        drain: node.drain.as_ref().map(draining),
        planned_drain: node.planned_drain.clone().map(planned_drain),
        drained_gpus: drained_gpus(node),
        load: connection.and_then(|connection| connection.load).map(Into::into),
        enforcement: connection.map(|connection| connection.enforcement.clone()),
        forwarding: connection.map(|connection| connection.forwarding.clone()).unwrap_or_default(),
        // Only `GetNode` has the first two, and no view has what gossip says.
        elements: Vec::new(),
        reservation: None,
        heard: None,
    }
}

fn draining(drain: &Drain) -> api::Drain {
    let Drain { because, since_ms, until_ms, stops } = drain.clone();
    api::Drain { because: Some(because.into()), since_ms, until_ms, stops, ..api::Drain::default() }
}

fn planned_drain(PlannedDrain { because, at_ms, wait_ms }: PlannedDrain) -> api::PlannedDrain {
    api::PlannedDrain { because: Some(because.into()), at_ms, wait_ms }
}

fn drained_gpus(node: &Node) -> Vec<api::DrainedGpu> {
    let drained = |(gpu, because): (&u32, &Cause)| api::DrainedGpu {
        gpu: *gpu,
        because: Some(because.clone().into()),
        in_use: node.gpus_in_use.used(*gpu as usize) > 0,
    };
    node.drained_gpus.iter().map(drained).collect()
}

/// Describes each drained GPU, such as `GPU 2 is drained by user:ann: its fan is broken`.
pub(crate) fn drained_gpu_texts(node: &Node) -> impl Iterator<Item = String> {
    let text = |(gpu, because)| format!("GPU {gpu} is {}", describe_drain(because));
    node.drained_gpus.iter().map(text)
}

/// Describes a planned drain, such as `at 2027-01-10T08:00:00Z it will be drained by user:ann: new kernel`.
pub(crate) fn describe_planned_drain(drain: &PlannedDrain) -> String {
    let at = model::instant::rfc3339_seconds(drain.at_ms);
    format!("at {at} it will be {}", describe_drain(&drain.because))
}

/// Describes a drain, such as `drained by user:ann: new kernel`.
pub(crate) fn describe_drain(because: &Cause) -> String {
    let Cause { actor, reason } = because;
    let colon = if reason.is_empty() { "" } else { ": " };
    format!("drained by {actor}{colon}{reason}")
}
