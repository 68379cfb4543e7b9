//! Applies the end of one attempt to its element, its run, its node and the queue.

use std::sync::Arc;

use model::{
    Actor, Attempt, Cause, Element, ItemList, Outcome, ParentEnd, RangeSet, RunId, StopCause,
    TaskSpec, TaskState, level,
};

use super::accounts::{note_run_time, occupancy, release};
use super::more_memory;
use super::verdict::{EndedAttempt, Verdict};
use crate::attempt_results;
use crate::avoidance;
use crate::context::Context;
use crate::drain;
use crate::element_followers;
use crate::event::{AttemptEnded, Event};
use crate::pending_timeout;
use crate::run::{ActiveAttempt, Child, Failure, Progress, RetryState, Run, TaskRun};
use crate::state::State;
use crate::termination;

/// How an attempt has ended.
pub(super) struct End {
    /// The attempt's outcome. [`attempt_results::accept`] has already checked the results in it.
    pub(super) outcome: Outcome,
    /// The list of items that the attempt has written for a later array task.
    pub(super) list: Option<ItemList>,
    /// The person or mechanism that ended the attempt, if it did not end by itself.
    pub(super) because: Option<Arc<Cause>>,
}

/// Ends a placed attempt. The attempt's outcome normally decides whether its element is retried. A
/// caller that has already decided this passes `given_verdict`, as for a gang member or after the
/// wait for a reboot.
pub(super) fn end(
    state: &mut State,
    context: &mut Context,
    attempt: Attempt,
    end: End,
    given_verdict: Option<Verdict>,
) {
    let End { mut outcome, list, mut because } = end;
    let element = attempt.element;
    let raised_memory = more_memory::next_limit(state, context.level, attempt, &outcome);
    let tries_another_node = avoidance::note_end(state, context, element, &outcome);

    // Remove the attempt from its run.
    let Some(run) = state.runs.get_mut(element.run) else { return };
    let job = run.spec.clone();
    let spec = &job.tasks[element.task as usize];
    let Some(ordinal) = spec.indices().ordinal(element.index) else { return };
    let Some(live) = run.tasks[element.task as usize].live.remove(&ordinal) else { return };
    debug_assert_eq!(live.number, attempt.number, "only an element's current attempt can end");
    record_start(run, outcome.started_us);
    record_output(run, &outcome, context.level);
    let task = &mut run.tasks[element.task as usize];
    if spec.preemptible && task.live.is_empty() {
        state.sharing.holdings.preemptible.remove(&(element.run, element.task));
    }

    // Decide whether the element is retried.
    let ended = EndedAttempt {
        attempt,
        spec,
        task,
        live: &live,
        outcome: &outcome,
        is_run_canceled: run.canceled.is_some(),
        gets_more_memory: raised_memory.is_some(),
        tries_another_node,
        is_node_at_fault: outcome.is_unreachable()
            && state.nodes.get(&live.node).is_some_and(|node| node.has_fault_for(spec)),
    };
    let verdict = match given_verdict.unwrap_or_else(|| ended.verdict(context.level)) {
        Verdict::Final(state) => Verdict::Final(spec.final_state(state)),
        retry => retry,
    };
    let final_state = if let Verdict::Final(state) = verdict { Some(state) } else { None };

    // Give the element its final state, or queue its retry.
    let progress = task.progress.get(ordinal);
    if spec.checkpoint.is_some() {
        if run.rerun_of.is_some() && context.level >= level::SAFE_DEFAULTS {
            pass_on_checkpoint(progress, final_state, &mut outcome);
        }
        update_checkpoint(spec, task, ordinal, &live, verdict, &outcome, context.level);
    }
    match verdict {
        Verdict::Final(state) => {
            let because = because.as_deref();
            finish_element(spec, task, ordinal, state, &outcome, because, context.level);
        }
        Verdict::Retry { failures, losses, delay_ms } => {
            let due_ms = due_ms(context.now_ms, delay_ms);
            let retry = RetryState {
                attempts: live.number,
                failures,
                losses,
                fence: live.fence,
                node: live.node,
                due_ms,
                raised_memory_bytes: raised_memory.unwrap_or(live.raised_memory_bytes),
            };
            task.add_retry(ordinal, retry);
            if due_ms > 0 {
                state.timers.add_retry(due_ms, element.run, element.task, ordinal);
            }
        }
    }
    update_graph(run, context, attempt, ordinal, final_state, &outcome, list);
    let generation = run.generation();

    if spec.pending_timeout_ms > 0 && !spec.container.image.is_empty() {
        let is_given_back = final_state.is_none() && state.is_given_back_for_image(spec, &outcome);
        pending_timeout::note_end(state, context, attempt, ordinal, is_given_back);
    }

    // Release the attempt's resources, and record its usage.
    let occupancy = occupancy(state, context, spec, &live, &outcome);
    release(state, context, &job, generation, spec, &live, &outcome);
    note_run_time(state, context, &job, element, &live, progress.ran_ms, &outcome);

    // Report the attempt's end, and then its consequences for the node, the task and the run.
    if final_state == Some(TaskState::Canceled) && because.is_none() {
        because = live.stop.as_ref().map(|(_, because)| because.clone());
    }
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
    if let Some(final_state) = final_state {
        element_followers::note_one_ended(state, context, element.run, ordinal, final_state);
    }
    follow_up(state, context, element, verdict, spec.indices().parallel_max() > 0);
    remove_run_if_ended(state, context, element.run);
}

fn finish_element(
    spec: &TaskSpec,
    task: &mut TaskRun,
    ordinal: u32,
    state: TaskState,
    outcome: &Outcome,
    because: Option<&Cause>,
    level: u32,
) {
    task.add_ended(state, 1);
    if state.is_unsuccessful() {
        task.record_failure(failure(ordinal, state, outcome, because, level), spec.gang.is_some());
    }
}

/// Names the checkpoint of an unsuccessful element of a rerun in its last outcome. It may come from
/// an earlier run, and the next rerun looks for it only among the attempts of this one.
fn pass_on_checkpoint(progress: Progress, final_state: Option<TaskState>, outcome: &mut Outcome) {
    // With this cause, the outcome would claim that the attempt has stored it.
    if final_state.is_some_and(TaskState::is_unsuccessful)
        && outcome.stopped != Some(StopCause::Checkpoint)
        && outcome.results.checkpoint.is_none()
        && let Some(checkpoint) = progress.checkpoint
    {
        outcome.results.checkpoint = Some(Box::new(checkpoint));
    }
}

/// Updates the checkpoint from which the element's retry resumes. If the element is not retried, only
/// history keeps it.
fn update_checkpoint(
    spec: &TaskSpec,
    task: &mut TaskRun,
    ordinal: u32,
    live: &ActiveAttempt,
    verdict: Verdict,
    outcome: &Outcome,
    level: u32,
) {
    let Verdict::Retry { failures, losses, .. } = verdict else {
        return task.progress.set(ordinal, Progress::default());
    };
    let mut progress = task.progress.get(ordinal).after(outcome, failures > live.failures);
    if outcome.has_saved_at_timeout() && level >= level::SAFE_DEFAULTS {
        progress.ran_ms = 0;
    }

    // With CRIU, the task goes on after a dump that cannot be stored.
    let exits_periodically =
        spec.checkpoint.as_ref().is_some_and(|own| own.every_ms > 0 && !own.criu);
    let is_unstored = outcome.stopped == Some(StopCause::Checkpoint) && losses > live.losses;
    if exits_periodically && is_unstored && level >= level::UNSTORED_CHECKPOINTS {
        progress.note_unstored(losses < spec.losses_max);
    }
    task.progress.set(ordinal, progress);
}

/// Records the attempt's end and results for its children and for dependent tasks. Does nothing if
/// `run` has no graph.
fn update_graph(
    run: &mut Run,
    context: &mut Context,
    attempt: Attempt,
    ordinal: u32,
    final_state: Option<TaskState>,
    outcome: &Outcome,
    list: Option<ItemList>,
) {
    let Some(graph) = &mut run.graph else { return };
    let task = attempt.element.task;
    let resumes_after_timeout = final_state.is_none()
        && outcome.has_saved_at_timeout()
        && outcome.results.checkpoint.is_some()
        && context.level >= level::SAFE_DEFAULTS;
    if resumes_after_timeout || (outcome.is_checkpointed() && context.level >= level::IN_PLACE) {
        graph.children.note_checkpoint(task, ordinal);
    }

    let has_succeeded = final_state == Some(TaskState::Succeeded);
    run.note_attempt_ended(task, ordinal, attempt.number, has_succeeded);
    if let Some(state) = final_state {
        attempt_results::keep(run, task, ordinal, outcome, list);
        run.note_ended(task, &RangeSet::from_iter([ordinal]), state);
    }
    context.unsettled.insert(attempt.element.run);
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
        Verdict::Retry { delay_ms, .. } => {
            state.waiting += 1;
            let due_ms = due_ms(context.now_ms, delay_ms);
            pending_timeout::note_requeued(state, context, element, due_ms);
        }
        // A success changes the queue only if a parallel limit was holding other elements back.
        Verdict::Final(TaskState::Succeeded) if !limits_parallel => return,
        Verdict::Final(TaskState::Succeeded | TaskState::Canceled) => {}
        // Check `max_failed` only here, after a new failure. A rerun can inherit failures from the
        // original run, and those alone must not terminate the task.
        Verdict::Final(_) => {
            termination::if_too_many_failed(state, context, element.run, element.task);
        }
    }
    state.update_queue(element.run, element.task);
}

/// Removes a run from the state if all its elements and children have ended.
pub(crate) fn remove_run_if_ended(state: &mut State, context: &mut Context, run: RunId) {
    if state.runs.get_if_decoded(run).is_some_and(Run::has_ended)
        && let Some(last) = state.remove_run(run)
    {
        if state.has_graphs() {
            notify_dependents(state, context, run, &last);
            context.unsettled.extend(state.graphs.turns.after(&last.spec));
        }
        context.events.push(Event::RunEnded { run, last, ended_ms: context.now_ms });
    }
}

/// Records the final state of an ended run in its parent run, and in the runs that wait for it.
fn notify_dependents(state: &mut State, context: &mut Context, id: RunId, last: &Run) {
    let followers = state.graphs.followers.range((id, RunId(0))..=(id, RunId::MAX));
    let followers: Vec<RunId> = followers.map(|(_, follower)| *follower).collect();
    if followers.is_empty() && last.spec.graph.parent.is_none() {
        return;
    }

    let final_state = last.verdict().state;
    let end = ParentEnd::of_run(final_state, last.counts().into_keys());
    element_followers::note_run_ended(state, context, id, last, end);
    for follower in followers {
        if let Some(graph) = state.run_mut(follower).and_then(|run| run.graph.as_mut()) {
            graph.after.insert(id, end);
            context.unsettled.insert(follower);
        }
    }

    let child = last.spec.graph.parent.and_then(|parent| {
        let Element { run, task, index } = parent.attempt.element;
        let parent_run = state.runs.get_if_decoded(run)?;
        let ordinal = parent_run.spec.tasks.get(task as usize)?.indices().ordinal(index)?;
        let key = (task, ordinal, id);
        let mut child = parent_run.graph.as_ref()?.children.all().get(&key)?.clone();
        // A task that has ended first has not waited for it.
        child.is_awaited &= parent_run.tasks[task as usize].live.contains_key(&ordinal);
        Some((run, key, child))
    });
    if let Some((parent, key, child)) = child {
        let failed_below = last.failed_below(context.level);
        state.set_child(parent, key, Child { state: Some(final_state), failed_below, ..child });
        context.unsettled.insert(parent);
    }
}

/// Sets the run's start time to an attempt's start, unless another attempt started earlier.
pub(crate) fn record_start(run: &mut Run, started_us: u64) {
    if started_us > 0 && (run.started_us == 0 || started_us < run.started_us) {
        run.started_us = started_us;
    }
}

/// Remembers that an attempt has written output, for the alert `printed` of a schedule.
fn record_output(run: &mut Run, outcome: &Outcome, level: u32) {
    if std::mem::take(&mut run.is_output_told) {
        return;
    }
    if outcome.output_bytes > 0 && run.spec.source.is_some() && level >= level::SAFE_DEFAULTS {
        run.has_printed = true;
    }
}

/// The granularity of retry times. They are rounded up, so that many retries share one timer.
const DUE_STEP_MS: u64 = 10;

/// Returns the time at which a retry may start, in Unix milliseconds. Returns 0 if `delay_ms` is 0.
fn due_ms(now_ms: u64, delay_ms: u64) -> u64 {
    match delay_ms {
        0 => 0,
        _ => now_ms.saturating_add(delay_ms).div_ceil(DUE_STEP_MS).saturating_mul(DUE_STEP_MS),
    }
}

/// For an element that is lost with its node, the summary says what happened to the node. The outcome would mislead:
/// it may be exit code 0, or say that processes are gone which nobody can see.
fn failure(
    ordinal: u32,
    state: TaskState,
    outcome: &Outcome,
    because: Option<&Cause>,
    level: u32,
) -> Failure {
    // The reason of a stop for a checkpoint only says why one was requested.
    let is_lost = level >= level::SAFE_DEFAULTS
        && state == TaskState::Lost
        && outcome.stopped != Some(StopCause::Checkpoint);
    let description = match because {
        Some(because) if is_lost && is_about_node(because) => {
            format!("{:.200}", because.reason.replace(char::is_control, " "))
        }
        _ => outcome.describe(),
    };
    let exit_code = outcome.failure_code(state);
    Failure { ordinal, exit_code, summary: format!("{state}: {description}") }
}

fn is_about_node(because: &Cause) -> bool {
    use Actor::{Down, Drain, Lease, NodeLost, NodeRemoved, SupervisorLost};
    matches!(because.actor, Down | Drain | Lease | NodeLost | NodeRemoved | SupervisorLost)
}
