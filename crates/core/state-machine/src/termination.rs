//! Ends or stops elements for reasons outside themselves: a cancellation, a timeout, or too many
//! failures in their task.

use std::sync::Arc;

use model::{
    Actor, Attempt, Cause, Element, NodeId, Outcome, RangeSet, RunId, StopCause, TaskPosition,
    TaskState,
};

use crate::context::Context;
use crate::element_followers;
use crate::event::Event;
use crate::run::{Failure, Run, TaskRun};
use crate::state::State;

/// Which elements of a task to terminate, and how.
pub(crate) struct Termination<'a> {
    pub(crate) run: RunId,
    pub(crate) task: TaskPosition,
    /// The ordinals of the elements.
    pub(crate) wanted: &'a RangeSet,
    /// The final state of those that are waiting.
    pub(crate) state: TaskState,
    /// How to stop those that are placed; `None` leaves them running.
    pub(crate) stop: Option<StopCause>,
    pub(crate) because: &'a Arc<Cause>,
    /// Exit code and description of the failure, for elements that were waiting.
    pub(crate) failure: (i32, &'a str),
}

/// Terminates the elements. Returns how many have ended and how many placed ones are being stopped.
pub(crate) fn terminate_elements(
    state: &mut State,
    context: &mut Context,
    termination: &Termination<'_>,
) -> (u64, u64) {
    let Termination { run: run_id, task: position, wanted, .. } = *termination;
    let Some(run) = state.runs.get_mut(run_id) else { return (0, 0) };
    if run.tasks[position as usize].has_ended() {
        return (0, 0);
    }

    let spec = &run.spec.tasks[position as usize];
    let final_state = spec.final_state(termination.state);
    // What ends one member of a gang ends all.
    let is_gang = spec.gang.is_some() && !wanted.is_empty();
    let members = is_gang.then(|| spec.ordinals(None));
    let wanted = members.as_ref().unwrap_or(wanted);
    let (stopping, stops) = stop_placed(run, &Termination { wanted, ..*termination });

    let task = &mut run.tasks[position as usize];
    let waiting = task.waiting();
    let mut ended = RangeSet::new();
    for range in wanted.ranges() {
        ended.extend_from(&task.blocked, range.clone());
        ended.extend_from(&task.queued, range.clone());
        ended.extend_from(&task.delayed, range);
    }
    for (ordinal, due_ms) in remove_waiting(task, &ended) {
        state.timers.remove_retry(due_ms, run_id, position, ordinal);
    }

    task.add_ended(final_state, ended.len());
    if final_state.is_unsuccessful()
        && let Some(ordinal) = ended.first()
    {
        let (exit_code, summary) = termination.failure;
        let summary = summary.replacen(termination.state.name(), final_state.name(), 1);
        task.record_failure(Failure { ordinal, exit_code, summary }, is_gang);
    }

    let dequeued = waiting - task.waiting();
    run.note_ended(position, &ended, final_state);
    if run.graph.is_some() {
        context.unsettled.insert(run_id);
    }
    state.waiting -= dequeued;
    if dequeued > 0 {
        state.update_queue(run_id, position);
    }

    element_followers::note_ended(state, context, run_id, &ended, final_state);

    let counts = (ended.len(), stopping);
    push_events(context, &Termination { state: final_state, ..*termination }, ended, stops);
    counts
}

/// Marks the placed elements of a termination as stopping. Returns their number, and the attempts whose nodes have
/// yet to be told.
fn stop_placed(run: &mut Run, termination: &Termination<'_>) -> (u64, Vec<(NodeId, Attempt)>) {
    let Termination { run: run_id, task: position, wanted, because, .. } = *termination;
    let Some(cause) = termination.stop else { return (0, Vec::new()) };
    let array = run.spec.tasks[position as usize].indices();
    let task = &mut run.tasks[position as usize];

    let placed = wanted.ranges().flat_map(|range| task.live.range(range));
    let ordinals: Vec<u32> = placed.map(|(&ordinal, _)| ordinal).collect();
    let mut stops = Vec::new();
    for &ordinal in &ordinals {
        let Some(live) = task.live.get_mut(&ordinal) else { continue };
        // An attempt that is only interrupted would be retried, so this stop has to replace that.
        if live.stop.as_ref().is_none_or(|(cause, _)| cause.is_interruption()) {
            live.stop = Some((cause, because.clone()));
            let element = Element { run: run_id, task: position, index: array.index(ordinal) };
            stops.push((live.node, Attempt { element, number: live.number }));
        }
    }
    (ordinals.len() as u64, stops)
}

/// Stops the placed ones among these elements so that they run again, unless they are being ended
/// already. Returns whether there were any.
pub(crate) fn interrupt(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    task: TaskPosition,
    ordinals: &RangeSet,
    cause: StopCause,
    because: &Arc<Cause>,
) -> bool {
    let Some(run) = state.runs.get_mut(id) else { return false };
    let mut stops = Vec::new();
    for ordinal in ordinals.iter() {
        let live = run.tasks[task as usize].live.get_mut(&ordinal);
        let Some(live) = live.filter(|live| !live.is_being_ended()) else { continue };
        live.stop = Some((cause, because.clone()));
        let node = live.node;
        let number = live.number;
        stops.push((node, run.attempt(id, task, ordinal, number)));
    }

    let has_any = !stops.is_empty();
    push_stops(context, stops, cause);
    has_any
}

/// Cancels elements of a task. Returns how many have ended and how many are being stopped.
pub(crate) fn cancel_elements(
    state: &mut State,
    context: &mut Context,
    run: RunId,
    task: TaskPosition,
    wanted: &RangeSet,
    because: &Arc<Cause>,
) -> (u64, u64) {
    let termination = Termination {
        run,
        task,
        wanted,
        state: TaskState::Canceled,
        stop: Some(StopCause::Cancel),
        because,
        failure: (Outcome::CANCELED_EXIT_CODE, "canceled before it started"),
    };
    terminate_elements(state, context, &termination)
}

/// Cancels a run and its children; its `finally` tasks only with `force`. Returns how many elements
/// have ended, how many are being stopped, and how many had ended before.
pub(crate) fn cancel_run(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    because: &Arc<Cause>,
    force: bool,
) -> (u64, u64, u64) {
    let Some(run) = state.run_mut(id) else { return (0, 0, 0) };
    run.canceled.get_or_insert_with(|| because.clone());
    run.abandon_children("its parent was canceled", force);
    if run.graph.is_some() {
        context.unsettled.insert(id);
    }

    let spec = run.spec.clone();
    let mut ended = 0;
    let mut stopping = 0;
    let mut selected = 0;
    for (task, position) in
        spec.tasks.iter().zip(0..).filter(|(task, _)| force || !task.graph.is_finally)
    {
        let all = task.ordinals(None);
        let (ended_now, stopping_now) =
            cancel_elements(state, context, id, position, &all, because);
        ended += ended_now;
        stopping += stopping_now;
        selected += all.len();
    }

    release_for_finally(state, id);
    (ended, stopping, selected - ended - stopping)
}

/// Lifts the hold of a run that is being ended, which would keep its `finally` tasks from running.
pub(crate) fn release_for_finally(state: &mut State, id: RunId) {
    let has_finally = |run: &&mut Run| run.spec.main_tasks() < run.spec.tasks.len();
    if state.run_mut(id).filter(has_finally).and_then(|run| run.held.take()).is_some() {
        state.update_queue_of_run(id);
    }
}

/// Terminates the remaining elements of a task if more have failed than `max_failed` allows.
pub(crate) fn if_too_many_failed(
    state: &mut State,
    context: &mut Context,
    run_id: RunId,
    position: TaskPosition,
) {
    let Some(run) = state.runs.get_mut(run_id) else { return };
    let spec = &run.spec.tasks[position as usize];
    let Some(max_failed) = spec.max_failed else { return };
    let most = max_failed.of(spec.indices().count());
    let task = &mut run.tasks[position as usize];
    if task.max_failed_exceeded || task.failed_count() <= most {
        return;
    }
    task.max_failed_exceeded = true;

    let reason = match most {
        0 => "an element failed, and `max_failed` is 0".to_owned(),
        _ => format!("more than {most} of its elements failed"),
    };
    let wanted = spec.ordinals(None);
    // With `each_node`, running elements may finish, so that no machine is left in the middle of a change.
    let stop = spec.each_node.is_none().then_some(StopCause::Cancel);
    let termination = Termination {
        run: run_id,
        task: position,
        wanted: &wanted,
        state: TaskState::Canceled,
        stop,
        because: &Arc::new(Cause::new(Actor::MaxFailed, reason)),
        failure: (Outcome::CANCELED_EXIT_CODE, "canceled: too many others failed"),
    };
    terminate_elements(state, context, &termination);
}

/// Removes waiting elements from a task. Returns the delayed ones with the time they were due.
fn remove_waiting(task: &mut TaskRun, ended: &RangeSet) -> Vec<(u32, u64)> {
    let mut delayed = Vec::new();
    for range in ended.ranges() {
        task.blocked.remove_range(range.clone());
        task.queued.remove_range(range.clone());
        task.delayed.remove_range(range.clone());
        task.awaiting_image.remove_range(range.clone());
        task.progress.remove(range.clone());
        let tried: Vec<u32> = task.retry_state.range(range).map(|(&ordinal, _)| ordinal).collect();
        for ordinal in tried {
            if let Some(retry_state) = task.retry_state.remove(&ordinal)
                && retry_state.due_ms > 0
            {
                delayed.push((ordinal, retry_state.due_ms));
            }
        }
    }
    delayed
}

fn push_events(
    context: &mut Context,
    termination: &Termination<'_>,
    ordinals: RangeSet,
    stops: Vec<(NodeId, Attempt)>,
) {
    let Termination { run, task, state, because, .. } = *termination;
    if !ordinals.is_empty() {
        let because = because.clone();
        context.events.push(Event::ElementsEnded { run, task, ordinals, state, because });
    }
    if let Some(cause) = termination.stop {
        push_stops(context, stops, cause);
    }
}

fn push_stops(context: &mut Context, mut stops: Vec<(NodeId, Attempt)>, cause: StopCause) {
    stops.sort();
    for on_node in stops.chunk_by(|a, b| a.0 == b.0) {
        let attempts = on_node.iter().map(|(_, attempt)| *attempt).collect();
        context.events.push(Event::Stop { node: on_node[0].0, attempts, cause });
        context.reboots_to_review.insert(on_node[0].0);
    }
}
