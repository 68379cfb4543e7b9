//! `RemoveNode`: removes a node and everything placed on it.
//!
//! Without `force`, a node is removed only if none of its tasks can still be running: it is lost or
//! never had a lease, and nothing is placed there. With `force`, the caller asserts that the
//! machine is dead, and everything placed there is returned, including tasks that wait for the
//! node. A removed member's certificates are revoked; it can only join again under a new id, with a
//! join token. If a node does return under its old id, its epochs continue from the last one, so
//! nothing from before its removal can be mistaken for something newer.
//!
//! A node that is still alive can be cut off first. This ends its membership, and with it every way
//! to hear from it, and stops new placements. What is placed there stays until its lease has
//! expired, as on any node that is disconnected.

use model::{Actor, Cause, NodeId};
use proto::record::RemoveNode;

use super::drain_node;
use super::register_node::lose_attempts;
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::event::Event;
use crate::node::{Drain, Node};
use crate::state::State;

/// The error when no more removals can be recorded.
const FULL: &str = "too many nodes were removed within a year";

/// The error when the node may still run tasks. For a node that was alive when it was cut off,
/// `force` does not override this.
const LEASED: &str = "its lease has not run out";

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    remove: &RemoveNode,
) -> Result<Answer, Refusal> {
    let node = NodeId::from_bytes(&remove.node_id).ok_or(proto::InvalidField("node_id"))?;
    let node_entry = state.node(node);
    let member = state.members.get(node);
    let name = state.node_name(node).ok_or(Refusal::UnknownNode { node })?.to_owned();
    if remove.cut_off {
        return cut_off(state, context, node, name, remove);
    }

    let has_lease = node_entry.is_some_and(|entry| entry.lease_ms > 0 && !entry.is_lost);
    if has_lease && state.members.is_revoked(node) {
        return Err(Refusal::NotRemovable { node, why: LEASED });
    }
    let must_revoke = member.is_some() || node_entry.is_some_and(|entry| entry.has_driver());
    if must_revoke && !state.members.can_revoke(context.now_ms) {
        return Err(Refusal::NotRemovable { node, why: FULL });
    }
    if let Some(why) = node_entry.and_then(|entry| check(entry, remove)) {
        return Err(Refusal::NotRemovable { node, why });
    }

    let epoch = node_entry.map_or(0, |entry| entry.epoch);
    let placed = node_entry.map_or(0, |entry| entry.assigned.len() as u64);
    let because = remove.because.clone().unwrap_or_default();
    let reason = format!("node {name} was removed by {}", because.actor);
    drain_node::clear_drain(state, node);
    lose_attempts(state, context, node, Cause::new(Actor::NodeRemoved, reason), |_, _| true);
    forget(state, node, epoch, context.now_ms);

    context.events.push(Event::NodeRemoved { node, name: name.clone() });
    context.record_change(Change::new(Action::RemoveNode, name, &because, remove.from.as_ref()));
    Ok(Answer::NodeRemoved { returned: placed })
}

/// Ends the membership of a live node. Control nodes are refused: they hold the authority's key, so
/// revoking their certificates would not keep them out.
fn cut_off(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    name: String,
    remove: &RemoveNode,
) -> Result<Answer, Refusal> {
    let refuse = |why| Err(Refusal::NotRemovable { node, why });
    match (state.node(node), state.members.get(node)) {
        (_, Some(member)) if member.roles.control => return refuse("it is a control node"),
        (Some(node_entry), Some(_)) if node_entry.lease_ms > 0 => {}
        _ => return refuse("it has no lease that could run out"),
    }
    if !state.members.can_revoke(context.now_ms) {
        return refuse(FULL);
    }
    state.members.revoke(node, context.now_ms);
    let because = remove.because.clone().unwrap_or_default();
    take_out_of_work(state, context, node, &because);
    context.record_change(Change::new(Action::CutOffNode, name, &because, remove.from.as_ref()));
    Ok(Answer::NodeCutOff)
}

/// Stops new placements at once, rather than when the session closes. Placed attempts are not
/// withdrawn, because the node's answers would no longer be accepted.
fn take_out_of_work(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    because: &proto::job::Because,
) {
    let Some(node_entry) = state.node_mut(node).filter(|node_entry| node_entry.drain.is_none())
    else {
        return;
    };
    node_entry.drain = Some(Drain {
        because: because.clone().into(),
        since_ms: context.now_ms,
        until_ms: None,
        stops: false,
    });
    node_entry.note_condition(context);
    context.events.push(Event::NodeDraining { node });
}

/// Removes the node from the state, keeps its last epoch, and revokes the certificates of a member.
fn forget(state: &mut State, node: NodeId, epoch: u64, now_ms: u64) {
    state.epoch_floor = state.epoch_floor.max(epoch);
    state.set_unmet_needs(node, Vec::new());
    state.set_planned_drain(node, None);
    state.members.remove_former_worker(node);
    // The worker part that the leader runs for it may say hello once more before it ends.
    let has_driver = state.nodes.remove(&node).is_some_and(|node| node.has_driver());
    if has_driver || state.members.get(node).is_some() {
        state.members.revoke(node, now_ms);
    }
}

/// Returns why the node cannot be removed, or `None` if it can.
fn check(node_entry: &Node, remove: &RemoveNode) -> Option<&'static str> {
    if node_entry.hello > remove.hello {
        return Some("it has been heard of since");
    }
    if remove.force {
        return None;
    }
    if node_entry.lease_ms > 0 && !node_entry.is_lost {
        return Some(LEASED);
    }
    (!node_entry.assigned.is_empty()).then_some("something is placed there")
}
