//! `Report`: records the starts and ends that a node reports. Entries that do not name the current
//! attempt on this node are stale: they are counted and otherwise ignored.

use std::sync::Arc;

use model::{Actor, Attempt, Cause, Element, NodeId, Outcome, RunId, StopCause, level};
use proto::job::AttemptEnd;
use proto::record::Report;

use super::{in_place, node_in_epoch, place};
use crate::answer::{Answer, Refusal};
use crate::context::Context;
use crate::end;
use crate::event::Event;
use crate::run::{ActiveAttempt, Run};
use crate::sharing::dominant;
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    report: &Report,
) -> Result<Answer, Refusal> {
    let node = node_in_epoch(state, &report.node_id, report.epoch)?;
    let mut stale = 0;
    for start in &report.starts {
        let attempt = start.attempt.map(Attempt::from);
        let taken =
            attempt.is_some_and(|attempt| started(state, context, node, attempt, start.started_us));
        stale += u64::from(!taken);
    }
    for end in &report.ends {
        stale += u64::from(!apply_end(state, context, node, end, Next::AtOnce));
    }
    if !state.graphs.followers.is_empty() {
        let attempts = report
            .starts
            .iter()
            .map(|start| start.attempt)
            .chain(report.ends.iter().map(|end| end.attempt));
        let runs: std::collections::BTreeSet<_> =
            attempts.flatten().map(|attempt| attempt.run).collect();
        runs.into_iter()
            .for_each(|run| crate::graph::note_start(state, context, model::RunId(run)));
    }
    Ok(Answer::Reported { stale })
}

/// How an element that has written a checkpoint gets its next attempt, if its node is known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// In this batch, before anything else takes its room or its locks.
    AtOnce,
    /// From the planner, since the epoch of the node is about to end.
    Queued,
}

/// Ends an attempt as reported; returns `false` if the report is stale.
pub(super) fn apply_end(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    end: &AttemptEnd,
    next: Next,
) -> bool {
    let attempt = end.attempt.map(Attempt::from);
    let outcome = end.outcome.clone().and_then(|outcome| Outcome::try_from(outcome).ok());
    match (attempt, outcome) {
        (Some(attempt), Some(outcome)) => ended(state, context, node, attempt, outcome, next),
        _ => false,
    }
}

/// Finds the live attempt if it is the element's current one, placed on this node, and not known to
/// have succeeded.
fn current(state: &State, node: NodeId, attempt: Attempt) -> Option<(u32, &ActiveAttempt)> {
    let run = state.runs.touched(attempt.element.run)?;
    let task = attempt.element.task as usize;
    let ordinal = run.spec.tasks.get(task)?.indices().ordinal(attempt.element.index)?;
    let live = run.tasks.get(task)?.live.get(&ordinal)?;
    let is_current = live.node == node && live.number == attempt.number;
    (is_current && live.succeeded.is_none()).then_some((ordinal, live))
}

fn started(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    attempt: Attempt,
    started_us: u64,
) -> bool {
    let Some((ordinal, _)) = current(state, node, attempt) else { return false };
    let Some(run) = state.runs.get_mut(attempt.element.run) else { return false };
    end::record_start(run, started_us);
    let owner = &run.spec.owner;
    let spec = &run.spec.tasks[attempt.element.task as usize];
    let task = &mut run.tasks[attempt.element.task as usize];
    if let Some(live) = task.live.get_mut(&ordinal) {
        // Nodes report their running attempts again to every new leader.
        if live.started_us == 0 {
            context.events.push(Event::Started { attempt });
            if context.level >= level::SHARING {
                state.sharing.open_account(owner, context.now_ms);
            }
            let wants = spec.resources_at(live.raised_memory_bytes);
            state.sharing.holdings.start(owner, dominant(wants, &spec.counted));
        }
        live.started_us = started_us.max(1);
    }
    true
}

/// Why a node returned an attempt that had not started.
fn withdrawn(state: &State, level: u32, node: NodeId, run: RunId) -> Option<Arc<Cause>> {
    let node_entry = state.node(node)?;
    if let Some(drain) = &node_entry.drain {
        return Some(Arc::new(drain.because(&node_entry.name)));
    }
    if let Some(Run { held: Some(because), .. }) = state.runs.touched(run) {
        let reason = format!("the run is held by {}", because.actor);
        return Some(Arc::new(Cause::new(Actor::Hold, reason)));
    }
    let name = &node_entry.name;
    Some(Arc::new(match level {
        ..level::HOLD => Cause::new(Actor::Drain, format!("node {name} was drained")),
        _ => Cause::new(Actor::Withdraw, format!("node {name} returned it before it had started")),
    }))
}

fn ended(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    attempt: Attempt,
    mut outcome: Outcome,
    next: Next,
) -> bool {
    // A member of a gang may wait for the others after its end, and must not look as if it had yet to start.
    let run = state.runs.touched(attempt.element.run);
    let spec = run.and_then(|run| run.spec.tasks.get(attempt.element.task as usize));
    if spec.is_some_and(|spec| spec.gang.is_some()) && outcome.started_us > 0 {
        started(state, context, node, attempt, outcome.started_us);
    }
    let Some((ordinal, live)) = current(state, node, attempt) else { return false };
    let asked = live.stop.as_ref().map(|(cause, _)| *cause);
    outcome.stopped =
        asked.filter(|cause| Some(cause.for_node()) == outcome.stopped).or(outcome.stopped);
    let because = match outcome.stopped {
        None => None,
        Some(StopCause::Timeout) => {
            Some(Arc::new(Cause::new(Actor::Timeout, "it ran longer than its timeout")))
        }
        Some(StopCause::Down) => {
            Some(Arc::new(Cause::new(Actor::Down, "its node was brought down")))
        }
        Some(StopCause::Lease) => Some(Arc::new(Cause::new(
            Actor::Lease,
            "its node ended it: it had not heard of a leader for as long as its lease",
        ))),
        Some(
            StopCause::Cancel
            | StopCause::Deadline
            | StopCause::Preemption
            | StopCause::Gang
            | StopCause::Requeue,
        ) => live.stop.as_ref().map(|(_, because)| because.clone()),
        Some(StopCause::Checkpoint) => {
            let asked = live.stop.as_ref().map(|(_, because)| because.clone());
            asked
                .or_else(|| Some(Arc::new(Cause::new(Actor::Checkpoint, "a periodic one was due"))))
        }
        Some(StopCause::Drain) => {
            let stopped = live.stop.as_ref().map(|(_, because)| because.clone());
            stopped.or_else(|| withdrawn(state, context.level, node, attempt.element.run))
        }
    };
    let Element { run, task, .. } = attempt.element;
    let keeps_room = outcome.is_checkpointed();
    // An attempt that is moved before it has started needs no checkpoint.
    let goes_on =
        keeps_room || outcome.stopped == Some(StopCause::Checkpoint) && outcome.started_us == 0;
    let to = (goes_on && next == Next::AtOnce).then(|| match live.stop {
        None => Some(node),
        Some(_) => state.runs.touched(run)?.tasks[task as usize].progress.get(ordinal).moves_to,
    });
    let is_periodic = keeps_room && live.stop.is_none() && context.level >= level::IN_PLACE;
    let same =
        (is_periodic && next == Next::AtOnce).then(|| in_place::Place::of(state, node, live.seq));
    end::attempt(state, context, attempt, outcome, because);
    match (same.flatten(), to.flatten()) {
        (Some(same), _) => same.take(state, context, (run, task, ordinal)),
        (None, Some(to)) => place::at_once(state, context, to, (run, task, ordinal)),
        (None, None) => {}
    }
    if keeps_room && let Some(node) = state.node_mut(node) {
        node.allocate();
    }
    true
}
