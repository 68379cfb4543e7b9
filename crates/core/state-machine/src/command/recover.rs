//! `Recover` and `EndRecovery`: continue a cluster from a snapshot, or without its majority.
//!
//! Between the two commands it is unknown what still runs: elements that are queued in this state
//! may have been placed in the previous incarnation, either after the snapshot was taken or by the
//! lost majority. No leader may place anything until one has waited for the longest time that any
//! node may have kept its tasks.
//!
//! All members are removed, because certificates of the previous incarnation are no longer valid.
//! The workers are remembered, so that they can come back without a join token. The epochs of an
//! incarnation are higher than all epochs of earlier ones, so messages from and to nodes of an
//! earlier incarnation never count, however often their epochs had been raised there.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Actor, Cause, NodeId, OnLost, RunId, level};
use proto::record::{EndRecovery, Recover};

use super::register_node::lose_attempts;
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::event::Event;
use crate::members::Member;
use crate::scheduling;
use crate::state::{Cluster, State};

pub(crate) fn begin(
    state: &mut State,
    context: &mut Context,
    recover: &Recover,
) -> Result<Answer, Refusal> {
    let before = state.cluster.ok_or(Refusal::NotFounded)?;
    let Ok(action @ (Action::Restore | Action::Recover)) = recover.how.parse() else {
        return Err(proto::InvalidField("how").into());
    };
    if recover.incarnation <= u32::from(before.incarnation) {
        return Err(Refusal::StaleIncarnation {
            current: before.incarnation,
            given: recover.incarnation,
        });
    }
    let incarnation =
        u16::try_from(recover.incarnation).map_err(|_| proto::InvalidField("incarnation"))?;
    if recover.last_run >= RunId::MAX.0 {
        return Err(proto::InvalidField("last_run").into());
    }

    let cluster = Cluster { incarnation, ..before };
    state.cluster = Some(cluster);
    state.is_recovering = true;
    state.is_rehearsal = recover.is_rehearsal;
    state.outlast.recovery_wait_ms = state.wait_after_recovery_ms();
    if context.level >= level::SAFE_DEFAULTS {
        state.last_restored_run = state.last_run;
    }
    state.last_run = state.last_run.max(RunId(recover.last_run));
    dismiss_members(state, context);
    scheduling::mark_restored(state, context);
    void_nodes(state, context, cluster);
    let because = recover.because.clone().unwrap_or_default();
    context.record_change(Change::new(
        action,
        format!("incarnation {incarnation}"),
        &because,
        None,
    ));
    Ok(Answer::Recovering { incarnation })
}

impl State {
    /// The workers that can come back without a join token if the cluster continues from this state.
    ///
    /// Control nodes have a journal of the former incarnation, and pools replace their machines. A
    /// member that has never registered is not in `node ls`, so nobody could know that it may return.
    pub fn workers_that_may_return(&self) -> impl Iterator<Item = (NodeId, &Arc<Member>)> {
        let machines = self.pools.iter().flat_map(|pool| pool.machines.values());
        let of_pools: BTreeSet<NodeId> = machines.filter_map(|machine| machine.node).collect();
        let known = self.members.iter().chain(self.members.former_workers());
        known.filter(move |(node, member)| {
            !member.roles.control && !of_pools.contains(node) && self.node(*node).is_some()
        })
    }
}

/// Removes all members, and remembers the workers.
fn dismiss_members(state: &mut State, context: &Context) {
    let workers = state.workers_that_may_return().map(|(node, member)| (node, member.clone()));
    let workers: Vec<_> = workers.collect();
    state.clear_members();
    if context.level >= level::FORMER_WORKERS {
        for (node, member) in workers {
            state.members.add_former_worker(node, member);
        }
    }
}

/// Leaves the assignments in place, but in an epoch and under numbers that are never sent to a node
/// again.
fn void_nodes(state: &mut State, context: &mut Context, cluster: Cluster) {
    let ids: Vec<NodeId> = state.nodes.keys().copied().collect();
    for id in ids {
        let Some(node) = state.node_mut(id) else { continue };
        node.epoch = cluster.epoch_min().max(node.epoch + 1);
        node.is_lost = true;
        node.retained_seq_max = node.last_seq;
        node.extensions.granted.clear(); // The recovery as a whole waits for them.
        node.note_condition(context);
        context.events.push(Event::NodeVoided { node: id, epoch: node.epoch });
    }
}

pub(crate) fn end(
    state: &mut State,
    context: &mut Context,
    end: &EndRecovery,
) -> Result<Answer, Refusal> {
    let current = state.cluster.ok_or(Refusal::NotFounded)?.incarnation;
    if !state.is_recovering || state.is_rehearsal || u32::from(current) != end.incarnation {
        return Err(Refusal::NotRecovering { given: end.incarnation });
    }
    state.is_recovering = false;
    state.outlast.recovery_wait_ms = 0;
    let lost: Vec<(NodeId, Arc<_>)> = (state.nodes.iter())
        .filter(|(_, node)| node.is_lost)
        .map(|(id, node)| (*id, node.clone()))
        .collect();
    for (id, node) in lost {
        let reason = format!("node {} had it before the cluster was recovered", node.name);
        let because = Cause::new(Actor::NodeLost, reason);
        lose_attempts(state, context, id, because, |_, task| task.on_lost != OnLost::Wait);
        context.events.push(Event::NodeLost { node: id, epoch: node.epoch });
    }
    Ok(Answer::Recovered)
}
