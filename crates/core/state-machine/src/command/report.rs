//! `Report`: records the starts and ends that a node reports. Entries that do not name the current
//! attempt on this node are stale: they are counted and otherwise ignored.

use std::collections::BTreeSet;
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
        if let Some(attempt) = attempt
            && taken
            && start.has_printed
        {
            crate::scheduling::tell_output(state, context, attempt.element.run);
        }
    }
    for end in &report.ends {
        stale += u64::from(!apply_end(state, context, node, end, Next::AtOnce));
    }

    // Other runs may wait for the start of these runs.
    if !state.graphs.followers.is_empty() {
        let starts = report.starts.iter().filter_map(|start| start.attempt);
        let ends = report.ends.iter().filter_map(|end| end.attempt);
        let runs: BTreeSet<_> = starts.chain(ends).map(|attempt| RunId(attempt.run)).collect();
        for run in runs {
            crate::graph::note_start(state, context, run);
        }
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
    /// From the planner, since the node is shutting down.
    AfterDown,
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
    let is_for_down = context.level >= level::SAFE_DEFAULTS
        && end.outcome.as_ref().is_some_and(|outcome| outcome.is_checkpoint_for_down);
    let next = if is_for_down { Next::AfterDown } else { next };
    match (attempt, outcome) {
        (Some(attempt), Some(outcome)) => ended(state, context, node, attempt, outcome, next),
        _ => false,
    }
}

/// Finds the live attempt if it is the element's current one, placed on this node, and not known to
/// have succeeded.
pub(super) fn current(
    state: &State,
    node: NodeId,
    attempt: Attempt,
) -> Option<(u32, &ActiveAttempt)> {
    let run = state.runs.get_if_decoded(attempt.element.run)?;
    let task = attempt.element.task as usize;
    let ordinal = run.spec.tasks.get(task)?.indices().ordinal(attempt.element.index)?;
    let live = run.tasks.get(task)?.live.get(&ordinal)?;
    let is_current = live.node == node && live.number == attempt.number;
    (is_current && !live.has_reported_end()).then_some((ordinal, live))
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
            let counted = state
                .nodes
                .get(&node)
                .map_or(&spec.counted, |node| node.counted_of(live.seq, spec));
            state.sharing.holdings.start(owner, dominant(wants, counted));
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
    if let Some(Run { held: Some(because), .. }) = state.runs.get_if_decoded(run) {
        let reason = format!("the run is held by {}", because.actor);
        return Some(Arc::new(Cause::new(Actor::Hold, reason)));
    }
    let name = &node_entry.name;
    if let Some(why) = &node_entry.degraded {
        let reason = format!("node {name} is degraded: {why}");
        return Some(Arc::new(Cause::new(Actor::Withdraw, reason)));
    }
    Some(Arc::new(match level {
        ..level::HOLD => Cause::new(Actor::Drain, format!("node {name} was drained")),
        _ => Cause::new(Actor::Withdraw, format!("node {name} returned it before it had started")),
    }))
}

/// Records the end of an attempt. Returns false if the report is stale.
fn ended(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    attempt: Attempt,
    mut outcome: Outcome,
    next: Next,
) -> bool {
    // A member of a gang or a reboot may stay placed after its end, and must not look as if it had yet to start.
    let run = state.runs.get_if_decoded(attempt.element.run);
    let spec = run.and_then(|run| run.spec.tasks.get(attempt.element.task as usize));
    if spec.is_some_and(|spec| spec.gang.is_some() || spec.reboots()) && outcome.started_us > 0 {
        started(state, context, node, attempt, outcome.started_us);
    }

    let Some((ordinal, live)) = current(state, node, attempt) else { return false };
    let Element { run, task, .. } = attempt.element;
    // Nodes know fewer causes than the state, so the requested cause is the more precise one.
    if let Some((requested, _)) = &live.stop
        && outcome.stopped == Some(requested.for_node())
    {
        outcome.stopped = Some(*requested);
    }
    let of_node = checkpoint_of_node(state, context.level, attempt.element, live, &outcome, next);
    let because = of_node.map(Arc::new).or_else(|| {
        outcome.stopped.and_then(|cause| stop_reason(state, context.level, run, live, cause))
    });

    // After a checkpoint, the next attempt is placed without a plan. An attempt that is moved before it has
    // started needs no checkpoint for that.
    let is_checkpointed = outcome.is_checkpointed();
    let moves_unstarted = outcome.stopped == Some(StopCause::Checkpoint) && outcome.started_us == 0;
    let mut next_node = None;
    let mut same_place = None;
    if next == Next::AtOnce && (is_checkpointed || moves_unstarted) {
        if live.stop.is_none() {
            next_node = Some(node);
            if is_checkpointed && context.level >= level::IN_PLACE {
                same_place = in_place::Place::of(state, node, live.seq);
            }
        } else if let Some(run) = state.runs.get_if_decoded(run) {
            next_node = run.tasks[task as usize].progress.get(ordinal).moves_to;
        }
    }

    end::attempt(state, context, attempt, outcome, because);

    if let Some(same_place) = same_place {
        same_place.take(state, context, run, task, ordinal);
    } else if let Some(next_node) = next_node {
        place::without_plan(state, context, next_node, run, task, ordinal);
    }
    if is_checkpointed && let Some(node) = state.node_mut(node) {
        node.allocate();
    }
    true
}

/// Why the node itself has asked for a checkpoint, if it has: it was brought down, or the attempt's
/// extension ran out. It names only the first reason, and only while it shuts down. Otherwise no
/// other reason is left if no leader asked and no periodic one was due.
fn checkpoint_of_node(
    state: &State,
    level: u32,
    element: Element,
    live: &ActiveAttempt,
    outcome: &Outcome,
    next: Next,
) -> Option<Cause> {
    if outcome.stopped != Some(StopCause::Checkpoint) || live.stop.is_some() {
        return None;
    }
    let for_down = || Cause::new(Actor::Down, "its node asked for one: it was brought down");
    if next == Next::AfterDown {
        return Some(for_down());
    }

    let node = state.node(live.node)?;
    let run = state.runs.get_if_decoded(element.run)?;
    let spec = &run.spec.tasks[element.task as usize];
    let checkpoint = spec.checkpoint.as_ref()?;
    let ordinal = spec.indices().ordinal(element.index)?;
    let progress = run.tasks[element.task as usize].progress.get(ordinal);
    let is_periodic = checkpoint.every_ms > 0 && !progress.skips_periodic;

    let ran_ms = outcome.ended_us.saturating_sub(outcome.started_us) / 1000;
    // The interval and the outcome are measured with different clocks.
    let was_due = is_periodic && ran_ms + ran_ms / 100 >= checkpoint.every_ms;
    if !was_due && node.extensions.granted.contains_key(&live.seq) {
        let reason = "its node asked for one: it had not heard of a leader for too long";
        return Some(Cause::new(Actor::Lease, reason));
    }
    (checkpoint.every_ms == 0 && level >= level::SAFE_DEFAULTS).then(for_down)
}

/// Who has stopped an attempt of `run`, and why.
fn stop_reason(
    state: &State,
    level: u32,
    run: RunId,
    live: &ActiveAttempt,
    cause: StopCause,
) -> Option<Arc<Cause>> {
    let requested = live.stop.as_ref().map(|(_, because)| because.clone());
    let by = |actor: Actor, reason: &str| Some(Arc::new(Cause::new(actor, reason)));
    match cause {
        StopCause::Timeout => by(Actor::Timeout, "it ran longer than its timeout"),
        StopCause::Down => by(Actor::Down, "its node was brought down"),
        StopCause::Lease => by(
            Actor::Lease,
            "its node ended it: it had not heard of a leader for as long as its lease",
        ),
        StopCause::Cancel
        | StopCause::Deadline
        | StopCause::Preemption
        | StopCause::Gang
        | StopCause::Requeue => requested,
        StopCause::Checkpoint => {
            requested.or_else(|| by(Actor::Checkpoint, "a periodic one was due"))
        }
        StopCause::Drain => requested.or_else(|| withdrawn(state, level, live.node, run)),
    }
}
