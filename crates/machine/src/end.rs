//! Ends attempts, and decides whether the element is retried, ends, or ends its run.

use std::sync::Arc;

use model::{
    Attempt, Cause, Element, Ending, NodeId, NotStarted, OnLost, Outcome, ParentEnd, RangeSet,
    Rare, Retries, RunId, StopCause, TaskSpec, TaskState,
};

use crate::attempt_results;
use crate::context::Context;
use crate::drain;
use crate::event::{AttemptEnded, Event};
use crate::fit::{Demand, Room};
use crate::node::Node;
use crate::record::LEVEL_LIMITS;
use crate::run::{ActiveAttempt, Child, Failure, Progress, RetryState, Run, TaskRun};
use crate::state::State;
use crate::termination;

/// Ends a live attempt. It must be the element's current one and placed on `node`.
///
/// After a checkpoint its room is not given to prefetched attempts, since the next attempt may want
/// it. The caller has to do that.
pub(crate) fn attempt(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    attempt: Attempt,
    mut outcome: Outcome,
    because: Option<Arc<Cause>>,
) {
    let element = attempt.element;
    if context.level < LEVEL_LIMITS {
        outcome.usage = Rare::default();
    }
    let Some(run) = state.runs.get_mut(element.run) else { return };
    let run_spec = run.spec.clone();
    let spec = &run_spec.tasks[element.task as usize];
    let Some(ordinal) = spec.indices().ordinal(element.index) else { return };
    let Some(live) = run.tasks[element.task as usize].live.remove(&ordinal) else { return };
    record_start(run, outcome.started_us);
    let list = attempt_results::accept(run, element.task, context.level, &mut outcome);
    let run_canceled = run.canceled.is_some() && !spec.graph.is_finally;
    let task = &mut run.tasks[element.task as usize];
    let raised = raised_memory(state.nodes.values(), &run_spec, spec, &live, &outcome);
    let verdict =
        match verdict(spec, task, &live, run_canceled, attempt, &outcome, raised.is_some()) {
            Verdict::Final(state) => Verdict::Final(spec.final_state(state)),
            retry => retry,
        };
    note_progress(spec, task, (ordinal, &live), verdict, &outcome);
    let keeps_room = outcome.is_checkpointed();
    let mut because = because;
    match verdict {
        Verdict::Final(state) => {
            task.add_ended(state, 1);
            if state == TaskState::Canceled && because.is_none() {
                because = live.stop.as_ref().map(|(_, because)| because.clone());
            }
            if state.is_unsuccessful() {
                task.record_failure(failure(ordinal, state, &outcome));
            }
        }
        Verdict::Retry { failures, losses, delay_ms } => {
            let due_ms = due_ms(context.now_ms, delay_ms);
            let (attempts, fence, node) = (live.number, live.fence, live.node);
            let raised_memory_bytes = raised.unwrap_or(live.raised_memory_bytes);
            task.add_retry(
                ordinal,
                RetryState { attempts, failures, losses, fence, node, due_ms, raised_memory_bytes },
            );
            if due_ms > 0 {
                state.timers.add_retry(due_ms, element.run, element.task, ordinal);
            }
        }
    }
    let final_state = match verdict {
        Verdict::Final(state) => Some(state),
        Verdict::Retry { .. } => None,
    };
    if run.graph.is_some() {
        note_in_graph(run, (element.task, ordinal), live.number, final_state, &outcome, list);
        context.unsettled.insert(element.run);
    }
    let ended = AttemptEnded {
        attempt,
        ordinal,
        fence: live.fence,
        node,
        placed_ms: live.placed_ms,
        outcome,
        because,
        state: final_state,
    };
    context.events.push(Event::AttemptEnded(ended));
    state.locks.release(&spec.locks);
    release(state, &live, keeps_room);
    drain::report_if_drained(state, context, node);
    let limits_parallel = spec.indices().parallel_max() > 0;
    follow_up(state, context, element, verdict, limits_parallel);
    remove_run_if_ended(state, context, element.run);
}

fn release(state: &mut State, live: &ActiveAttempt, keeps_room: bool) {
    match state.node_mut(live.node) {
        Some(node) if keeps_room => _ = node.remove(live.seq),
        Some(node) => node.release(live.seq),
        None => {}
    }
}

fn note_progress(
    spec: &TaskSpec,
    task: &mut TaskRun,
    (ordinal, live): (u32, &ActiveAttempt),
    verdict: Verdict,
    outcome: &Outcome,
) {
    let progress = match verdict {
        _ if spec.checkpoint.is_none() => return,
        Verdict::Final(_) => Progress::default(),
        Verdict::Retry { failures, .. } => {
            task.progress.get(ordinal).after(outcome, failures > live.failures)
        }
    };
    task.progress.set(ordinal, progress);
}

fn note_in_graph(
    run: &mut Run,
    at: (model::TaskPosition, u32),
    number: u32,
    final_state: Option<TaskState>,
    outcome: &Outcome,
    list: Option<model::ItemList>,
) {
    run.note_attempt_ended(at, number, final_state == Some(TaskState::Succeeded));
    if let Some(state) = final_state {
        attempt_results::keep(run, at, outcome, list);
        run.note_ended(at.0, &RangeSet::from_iter([at.1]), state);
    }
}

/// The next limit of memory for an attempt that has exceeded its own, if `on_oom` allows one and a
/// node is large enough for it.
fn raised_memory<'a>(
    mut nodes: impl Iterator<Item = &'a Arc<Node>>,
    job: &model::JobSpec,
    spec: &TaskSpec,
    live: &ActiveAttempt,
    outcome: &Outcome,
) -> Option<u64> {
    (outcome.exceeded_memory() && outcome.stopped.is_none()).then_some(())?;
    let raised =
        spec.limits.raised_memory(live.raised_memory_bytes.max(spec.limits.memory_bytes))?;
    let requirements = spec.requirements();
    let demand = Demand::new(job, spec, requirements.as_deref()).raised(spec, raised);
    nodes.any(|node| Room::empty(node).fit(&demand, 1).is_ok()).then_some(raised)
}

/// Updates the queue, and terminates the rest of the task if too many elements have failed.
fn follow_up(
    state: &mut State,
    context: &mut Context,
    element: Element,
    verdict: Verdict,
    limits_parallel: bool,
) {
    match verdict {
        Verdict::Retry { .. } => state.waiting += 1,
        // The queue depends on ended elements only through the parallel limit.
        Verdict::Final(TaskState::Succeeded) if !limits_parallel => return,
        Verdict::Final(TaskState::Succeeded | TaskState::Canceled) => {}
        // Only failures of this run count; those carried over by a rerun do not.
        Verdict::Final(_) => {
            termination::if_too_many_failed(state, context, element.run, element.task);
        }
    }
    state.update_queue(element.run, element.task);
}

/// Removes a run from the state if all its elements and children have ended.
pub(crate) fn remove_run_if_ended(state: &mut State, context: &mut Context, run: RunId) {
    if state.runs.touched(run).is_some_and(Run::has_ended)
        && let Some(last) = state.remove_run(run)
    {
        if state.has_graphs() {
            tell_graphs(state, context, run, &last);
        }
        context.events.push(Event::RunEnded { run, last, ended_ms: context.now_ms });
    }
}

/// Tells its parent, and the runs that wait for it, that a run has ended.
fn tell_graphs(state: &mut State, context: &mut Context, id: RunId, last: &Run) {
    let followers = state.graphs.followers.range((id, RunId(0))..=(id, RunId::MAX));
    let followers: Vec<RunId> = followers.map(|(_, follower)| *follower).collect();
    if followers.is_empty() && last.spec.graph.parent.is_none() {
        return;
    }
    let final_state = last.verdict().state;
    let end = ParentEnd::of_run(final_state, last.counts().into_keys());
    for follower in followers {
        if let Some(graph) = state.run_mut(follower).and_then(|run| run.graph.as_mut()) {
            graph.after.insert(id, end);
            context.unsettled.insert(follower);
        }
    }
    let child = last.spec.graph.parent.and_then(|parent| {
        let Element { run, task, index } = parent.attempt.element;
        let of = state.runs.touched(run)?;
        let key = (task, of.spec.tasks.get(task as usize)?.indices().ordinal(index)?, id);
        Some((run, key, of.graph.as_ref()?.children.all().get(&key)?.clone()))
    });
    if let Some((parent, key, child)) = child {
        state.set_child(parent, key, Child { state: Some(final_state), ..child });
        context.unsettled.insert(parent);
    }
}

/// Keeps the earliest start of a run.
pub(crate) fn record_start(run: &mut Run, started_us: u64) {
    if started_us > 0 && (run.started_us == 0 || started_us < run.started_us) {
        run.started_us = started_us;
    }
}

/// Retries become due at multiples of this, in milliseconds, so that many of them share one timer.
const DUE_STEP_MS: u64 = 10;

/// Base and maximum delay after a transient failure: the node lacks something that reservations do
/// not cover.
const TRANSIENT_BACKOFF_MS: (u64, u64) = (1_000, 60_000);

/// When a retry with this delay is due; 0 for one without a delay.
fn due_ms(now_ms: u64, delay_ms: u64) -> u64 {
    match delay_ms {
        0 => 0,
        _ => now_ms.saturating_add(delay_ms).div_ceil(DUE_STEP_MS).saturating_mul(DUE_STEP_MS),
    }
}

/// What happens to the element of an attempt that has ended.
#[derive(Clone, Copy)]
enum Verdict {
    Final(TaskState),
    Retry { failures: u32, losses: u32, delay_ms: u64 },
}

fn verdict(
    spec: &TaskSpec,
    task: &TaskRun,
    live: &ActiveAttempt,
    run_canceled: bool,
    attempt: Attempt,
    outcome: &Outcome,
    gets_more_memory: bool,
) -> Verdict {
    let drained = matches!(live.stop, Some((StopCause::Drain, _)));
    let is_ended = live.stop.as_ref().is_some_and(|(cause, _)| !cause.is_interruption());
    let stopped = run_canceled || is_ended;
    let (failures, losses) = (live.failures, live.losses);
    if gets_more_memory && !stopped && !task.max_failed_exceeded {
        return Verdict::Retry { failures, losses, delay_ms: 0 };
    }
    if outcome.is_transient() && !stopped {
        let (base_ms, max_ms) = TRANSIENT_BACKOFF_MS;
        let retries = Retries { base_ms, max_ms, ..Retries::default() };
        return match losses < spec.losses_max {
            true => {
                let delay_ms = retries.delay_ms(attempt, losses + 1);
                Verdict::Retry { failures, losses: losses + 1, delay_ms }
            }
            false => Verdict::Final(TaskState::Dead),
        };
    }
    // A supervisor that does not know about drains reports them as cancels.
    let reported_as_cancel = drained && outcome.stopped == Some(StopCause::Cancel);
    let returned = outcome.is_transient() || reported_as_cancel;
    if let Some(state) = outcome.state(&spec.success_codes).filter(|_| !returned) {
        let retry = !matches!(state, TaskState::Succeeded | TaskState::Canceled)
            && !stopped
            && !task.max_failed_exceeded
            && failures < spec.retries.attempts
            && spec.retries.applies_to(outcome);
        return match retry {
            true => {
                let delay_ms = spec.retries.delay_ms(attempt, failures + 1);
                Verdict::Retry { failures: failures + 1, losses, delay_ms }
            }
            false => Verdict::Final(state),
        };
    }
    // The attempt has written a checkpoint, or was lost: its end was not observed, or its node was shut down or drained.
    match &live.stop {
        Some((StopCause::Deadline, _)) => return Verdict::Final(TaskState::TimedOut),
        _ if stopped => return Verdict::Final(TaskState::Canceled),
        _ if outcome.is_checkpointed() => return Verdict::Retry { failures, losses, delay_ms: 0 },
        _ => {}
    }
    let unstarted = matches!(outcome.ending, Ending::NotStarted(NotStarted::Withdrawn));
    let lost = match outcome.stopped {
        // A checkpoint that cannot be kept counts, or its task could repeat the same work for ever.
        Some(StopCause::Lease | StopCause::Drain | StopCause::Checkpoint) => true,
        _ => reported_as_cancel || outcome.ending == Ending::Gone,
    };
    let losses = losses + u32::from(lost && !unstarted);
    let forbidden = spec.at_most_once || spec.on_lost == OnLost::Fail;
    if !unstarted && (forbidden || losses > spec.losses_max) {
        return Verdict::Final(TaskState::Lost);
    }
    Verdict::Retry { failures, losses, delay_ms: 0 }
}

fn failure(ordinal: u32, state: TaskState, outcome: &Outcome) -> Failure {
    let exit_code = outcome.failure_code(state);
    Failure { ordinal, exit_code, summary: format!("{state}: {}", outcome.describe()) }
}
