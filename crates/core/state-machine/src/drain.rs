//! Draining a node: nothing more is placed there, and what is there leaves it.
//!
//! Attempts that have not started are withdrawn at once. Only the node knows whether an attempt has
//! started in the meantime, so an attempt counts as withdrawn only when the node reports it.
//! Running attempts may continue until the drain's deadline and are then stopped. In both cases the
//! element is queued again, and no failure is counted. Tasks with checkpoints do not wait for the
//! deadline: they are asked for one at once.
//!
//! A task with `allow_drained` is neither withdrawn nor stopped.
//!
//! This module must never end an attempt itself: that happens when the node reports its end or is
//! lost.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Amounts, Attempt, NodeId, StopCause, TaskSpec, level};

use crate::context::Context;
use crate::event::Event;
use crate::fit::{Demand, NodeLimits, Taken};
use crate::node::{Assigned, Node};
use crate::run::ActiveAttempt;
use crate::state::State;
use crate::withdrawal;

/// Which tasks with checkpoints are asked for one as a drain begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ask {
    All,
    /// Only those for which another node has room now. The others run to their end.
    IfRoomElsewhere,
}

impl State {
    /// Whether drained nodes hand their output over. Control nodes of the previous release could
    /// neither read nor fetch the copy.
    pub fn hands_over_output(&self) -> bool {
        self.level() >= level::SAFE_DEFAULTS
    }
}

/// Asks for checkpoints, and withdraws all other attempts that are not known to have started.
pub(crate) fn begin(state: &mut State, context: &mut Context, node: NodeId, ask: Ask) {
    let staying = if ask == Ask::All { BTreeSet::new() } else { without_room(state, node) };
    let moves = |spec: &TaskSpec, live: &ActiveAttempt| {
        spec.checkpoint.is_some() && live.stop.is_none() && !staying.contains(&live.seq)
    };
    interrupt(state, context, node, StopCause::Checkpoint, moves);
    let Some(entry) = state.node(node) else { return };
    let attempts = attempts(state, node, |spec, live| {
        withdrawal::may_withdraw(live) && !staying.contains(&live.seq) && !entry.drain_spares(spec)
    });
    if !attempts.is_empty() {
        context.events.push(Event::Withdraw { node, attempts });
    }
}

/// The assignments with checkpoints that could not go on at once if they left their node.
fn without_room(state: &State, node: NodeId) -> BTreeSet<u64> {
    let is_leaving = |other: &Node| {
        let pool = other.labels.get(model::pool::LABEL).and_then(|name| state.pools.get(name));
        pool.is_some_and(|pool| pool.is_removed)
    };
    let others = state.nodes.values().filter(|other| other.takes_work() && !is_leaving(other));
    let mut others: Vec<_> = others.map(|other| (other, Taken::of(other))).collect();

    let mut staying = BTreeSet::new();
    for (seq, assigned) in state.node(node).into_iter().flat_map(|node| &node.assigned) {
        let Some(run) = state.runs.get_if_decoded(assigned.run) else { continue };
        let spec = &run.spec.tasks[assigned.task as usize];
        if spec.checkpoint.is_none() {
            continue;
        }

        let quota = state.sharing.quota(&run.spec.owner);
        let held = state.sharing.held_with_extra_gpus(&run.spec.owner);
        let placed = state.sharing.placed(&run.spec.owner).get(run.generation());
        let is_over_quota = quota.is_some_and(|quota| {
            quota.fit_count(&Amounts::default(), &held).is_err()
                || quota.task_fit_count(0, placed).is_err()
        });
        if run.held.is_some() || is_over_quota {
            staying.insert(*seq);
            continue;
        }

        let requirements = spec.requirements();
        let mut demand = Demand::new(&run.spec, spec, requirements.as_deref());
        demand.wants = assigned.wants;
        let target = others.iter_mut().find(|(other, taken)| {
            other.takes_work_like(spec)
                && taken.room(other, NodeLimits::default()).fit(&demand, 1).is_ok()
        });
        if let Some((other, taken)) = target {
            taken.add(other, &demand, 1);
        } else {
            staying.insert(*seq);
        }
    }
    staying
}

/// Stops everything on the node, once the drain's deadline has passed.
pub(crate) fn stop(state: &mut State, context: &mut Context, node: NodeId) {
    let Some(drain) = state.node_mut(node).and_then(|node| node.drain.as_mut()) else { return };
    drain.stops = true;
    interrupt(state, context, node, StopCause::Drain, |_, live| !live.is_being_ended());
}

/// Stops the attempts on a draining node that match `filter`.
fn interrupt(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    cause: StopCause,
    filter: impl Fn(&TaskSpec, &ActiveAttempt) -> bool,
) {
    let Some(node_entry) = state.node(node) else { return };
    let Some(drain) = &node_entry.drain else { return };
    let because = Arc::new(drain.because(&node_entry.name));
    let attempts =
        attempts(state, node, |spec, live| filter(spec, live) && !node_entry.drain_spares(spec));
    for Attempt { element, .. } in &attempts {
        let Some(run) = state.run_mut(element.run) else { continue };
        let task = element.task as usize;
        let Some(ordinal) = run.spec.tasks[task].indices().ordinal(element.index) else { continue };
        if let Some(live) = run.tasks[task].live.get_mut(&ordinal) {
            live.stop = Some((cause, because.clone()));
        }
    }
    if !attempts.is_empty() {
        context.events.push(Event::Stop { node, attempts, cause });
    }
}

/// Emits `NodeDrained` if the node is draining and nothing is left on it.
pub(crate) fn report_if_drained(state: &State, context: &mut Context, node: NodeId) {
    let is_empty = state.node(node).is_none_or(|node_entry| node_entry.assigned.is_empty());
    if is_empty && state.drain(node).is_some() {
        context.events.push(Event::NodeDrained { node });
    }
}

/// The attempts on a node that match `filter`, in the order they were placed.
pub(crate) fn attempts(
    state: &State,
    node: NodeId,
    filter: impl Fn(&TaskSpec, &ActiveAttempt) -> bool,
) -> Vec<Attempt> {
    let assigned = state.node(node).into_iter().flat_map(|node_entry| node_entry.assigned.values());
    let attempt = |at: &Assigned| {
        let run = state.runs.get_if_decoded(at.run)?;
        let of = &run.tasks[at.task as usize];
        let spec = &run.spec.tasks[at.task as usize];
        let live = of.live.get(&at.ordinal).filter(|live| filter(spec, live))?;
        Some(run.attempt(at.run, at.task, at.ordinal, live.number))
    };
    assigned.filter_map(attempt).collect()
}
