//! Ends one attempt: its element is retried or ends, and may end its run.

use std::sync::Arc;

use model::{
    Attempt, Cause, Element, ItemList, Outcome, ParentEnd, RangeSet, RunId, TaskSpec, TaskState,
    level,
};

use super::accounts::{note_run_time, occupancy, release};
use super::more_memory;
use super::verdict::{Verdict, verdict};
use crate::attempt_results;
use crate::context::Context;
use crate::drain;
use crate::event::{AttemptEnded, Event};
use crate::run::{ActiveAttempt, Child, Failure, Progress, RetryState, Run, TaskRun};
use crate::state::State;
use crate::termination;

/// How an attempt has ended.
pub(super) struct End {
    /// Its outcome, with the results that the run has accepted.
    pub(super) outcome: Outcome,
    /// The list that it has written.
    pub(super) list: Option<ItemList>,
    /// Who or what has ended it.
    pub(super) because: Option<Arc<Cause>>,
}

/// Ends a live attempt. `for_gang` replaces the verdict that its own outcome leads to.
pub(super) fn end(
    state: &mut State,
    context: &mut Context,
    attempt: Attempt,
    End { outcome, list, mut because }: End,
    for_gang: Option<Verdict>,
) {
    let element = attempt.element;
    let raised = more_memory::next_limit(state, context.level, attempt, &outcome);
    let Some(run) = state.runs.get_mut(element.run) else { return };
    let run_spec = run.spec.clone();
    let spec = &run_spec.tasks[element.task as usize];
    let Some(ordinal) = spec.indices().ordinal(element.index) else { return };
    let Some(live) = run.tasks[element.task as usize].live.remove(&ordinal) else { return };
    record_start(run, outcome.started_us);
    let run_canceled = run.canceled.is_some() && !spec.graph.is_finally;
    let task = &mut run.tasks[element.task as usize];
    let rules = (context.level, raised.is_some());
    let own = || verdict(spec, task, &live, run_canceled, attempt, &outcome, rules);
    let verdict = match for_gang.unwrap_or_else(own) {
        Verdict::Final(state) => Verdict::Final(spec.final_state(state)),
        retry => retry,
    };
    let saved_ms = task.progress.get(ordinal).ran_ms;
    note_progress(spec, task, (ordinal, &live), verdict, &outcome);
    match verdict {
        Verdict::Final(state) => {
            task.add_ended(state, 1);
            if state == TaskState::Canceled && because.is_none() {
                because = live.stop.as_ref().map(|(_, because)| because.clone());
            }
            if state.is_unsuccessful() {
                task.record_failure(failure(ordinal, state, &outcome), spec.gang.is_some());
            }
        }
        Verdict::Retry { failures, losses, delay_ms } => {
            let due_ms = due_ms(context.now_ms, delay_ms);
            let attempts = live.number;
            let fence = live.fence;
            let node = live.node;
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
    if spec.preemptible && task.live.is_empty() {
        state.sharing.holdings.preemptible.remove(&(element.run, element.task));
    }
    let final_state = if let Verdict::Final(state) = verdict { Some(state) } else { None };
    if let Some(graph) = &mut run.graph {
        if outcome.is_checkpointed() && context.level >= level::IN_PLACE {
            graph.children.note_checkpoint(element.task, ordinal);
        }
        note_in_graph(run, (element.task, ordinal), live.number, final_state, &outcome, list);
        context.unsettled.insert(element.run);
    }
    let occupancy = occupancy(state, context, &live, &outcome);
    release(state, context, (&run_spec, spec), &live, &outcome);
    note_run_time(state, context, (&run_spec, element), (&live, saved_ms), &outcome);
    context.events.push(Event::AttemptEnded(AttemptEnded {
        attempt,
        ordinal,
        fence: live.fence,
        node: live.node,
        placed_ms: live.placed_ms,
        outcome,
        occupancy,
        because,
        state: final_state,
    }));
    drain::report_if_drained(state, context, live.node);
    follow_up(state, context, element, verdict, spec.indices().parallel_max() > 0);
    remove_run_if_ended(state, context, element.run);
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
    list: Option<ItemList>,
) {
    run.note_attempt_ended(at, number, final_state == Some(TaskState::Succeeded));
    if let Some(state) = final_state {
        attempt_results::keep(run, at, outcome, list);
        run.note_ended(at.0, &RangeSet::from_iter([at.1]), state);
    }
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

/// When a retry with this delay is due; 0 for one without a delay.
fn due_ms(now_ms: u64, delay_ms: u64) -> u64 {
    match delay_ms {
        0 => 0,
        _ => now_ms.saturating_add(delay_ms).div_ceil(DUE_STEP_MS).saturating_mul(DUE_STEP_MS),
    }
}

fn failure(ordinal: u32, state: TaskState, outcome: &Outcome) -> Failure {
    let exit_code = outcome.failure_code(state);
    Failure { ordinal, exit_code, summary: format!("{state}: {}", outcome.describe()) }
}
