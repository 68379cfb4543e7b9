//! Fires the timers that are due.

use std::sync::Arc;

use model::{Actor, Cause, RangeSet, RunId, StopCause, TaskPosition, TaskState, text};

use crate::context::Context;
use crate::drain;
use crate::end;
use crate::state::State;
use crate::termination::{self, Termination};
use crate::timers::{TaskTimer, Timer};
use crate::{command, each_node, pending_timeout, scheduling};

/// The maximum number of timers that one batch fires; the rest are left to the next batch.
const TIMERS_MAX: usize = 1024;

/// Fires all due timers, up to [`TIMERS_MAX`].
pub(crate) fn due(state: &mut State, context: &mut Context) {
    scheduling::default_receivers::send_held(state, context);

    let kept_until_ms = state.cluster_time.keeps_expired_until_ms;
    for _ in 0..TIMERS_MAX {
        let Some((timer, ordinals)) = state.timers.take_due(context.now_ms, kept_until_ms) else {
            return;
        };
        match timer {
            Timer::Token { id, .. } => command::token::expire(state, context, &id),
            Timer::JoinToken { id, .. } => state.members.remove_token(id),
            Timer::Drain { node, .. } => drain::stop(state, context, node),
            Timer::PlannedDrain { node, .. } => command::plan_drain::begin(state, context, node),
            Timer::Reboot { node, .. } => _ = context.reboots_to_review.insert(node),
            Timer::Task { run, task, purpose, .. } => match purpose {
                TaskTimer::Retry => retry(state, run, task, &ordinals),
                TaskTimer::Approval => approval(state, context, run, task),
                TaskTimer::Pending => {
                    pending_timeout::end_first(state, context, run, task);
                    end::remove_run_if_ended(state, context, run);
                }
                TaskTimer::QueuedLater => {
                    pending_timeout::end_later(state, context, run, task);
                    end::remove_run_if_ended(state, context, run);
                }
                TaskTimer::Total => total(state, context, run, task),
                TaskTimer::Absence => absence(state, context, run, task),
                TaskTimer::Run => run_limit(state, context, run),
                TaskTimer::Begin => _ = context.unsettled.insert(run),
            },
        }
    }
}

fn absence(state: &mut State, context: &mut Context, run: RunId, position: TaskPosition) {
    let Some(of) = state.runs.get_if_decoded(run) else { return };
    if of.spec.tasks[position as usize].each_node.is_some() {
        each_node::check_waits(state, context, run, position);
    } else {
        pending_timeout::end_requeued(state, context, run, position);
        end::remove_run_if_ended(state, context, run);
    }
}

fn retry(state: &mut State, run: RunId, position: TaskPosition, ordinals: &RangeSet) {
    let Some(of) = state.run_mut(run) else { return };
    let task = &mut of.tasks[position as usize];
    for range in ordinals.ranges() {
        task.delayed.remove_range(range.clone());
        task.queued.insert_range(range.clone());
        for ordinal in range {
            if let Some(retry_state) = task.retry_state.get_mut(&ordinal) {
                retry_state.due_ms = 0;
            }
        }
    }
    state.update_queue(run, position);
}

/// Ends the elements of a task that nobody has approved.
fn approval(state: &mut State, context: &mut Context, run: RunId, position: TaskPosition) {
    let Some(of) = state.run(run).filter(|of| of.awaits_approval(position)) else { return };
    let Some((limit_ms, end)) = of.spec.tasks[position as usize].approval_limit() else { return };
    let why = format!("nobody approved it within {}", text::exact_duration_ms(limit_ms));
    let termination = Termination {
        run,
        task: position,
        wanted: &of.tasks[position as usize].blocked,
        state: end,
        stop: None,
        because: &Arc::new(Cause::new(Actor::Timeout, &why)),
        failure: (if end == TaskState::Dead { 125 } else { 124 }, &format!("{end}: {why}")),
    };
    termination::terminate_elements(state, context, &termination);
    end::remove_run_if_ended(state, context, run);
}

/// Ends waiting elements and stops those that are placed.
fn total(state: &mut State, context: &mut Context, run: RunId, position: TaskPosition) {
    let Some(of) = state.run(run) else { return };
    let wanted = of.spec.tasks[position as usize].ordinals(None);
    let termination = Termination {
        run,
        task: position,
        wanted: &wanted,
        state: TaskState::TimedOut,
        stop: Some(StopCause::Deadline),
        because: &Arc::new(Cause::new(Actor::Timeout, "it took longer than its total timeout")),
        failure: (124, "timed_out: took longer than its total timeout"),
    };
    termination::terminate_elements(state, context, &termination);
    end::remove_run_if_ended(state, context, run);
}

/// Ends the main tasks of a run whose time limit has passed, or its `finally` tasks if those have begun.
fn run_limit(state: &mut State, context: &mut Context, id: RunId) {
    let Some(run) = state.run_mut(id) else { return };
    let spec = run.spec.clone();
    let is_canceled = run.canceled.is_some();
    let Some(graph) = &mut run.graph else { return };
    let is_finally = graph.finally_ms.is_some();
    graph.has_timed_out |= !is_finally && !is_canceled;
    run.abandon_children("the time limit of its parent has passed", is_finally);
    context.unsettled.insert(id);

    let (why, waiting, failure) = if is_finally {
        (
            "the time limit of `finally` has passed",
            TaskState::Failed,
            (125, "failed: it did not start within the time limit of `finally`"),
        )
    } else {
        (
            "the time limit of the run has passed",
            TaskState::TimedOut,
            (124, "timed_out: the time limit of the run has passed"),
        )
    };
    let because = &Arc::new(Cause::new(Actor::Timeout, why));

    for (task, position) in spec.tasks.iter().zip(0..) {
        if task.graph.is_finally != is_finally {
            continue;
        }
        let termination = Termination {
            run: id,
            task: position,
            wanted: &task.ordinals(None),
            state: waiting,
            stop: Some(StopCause::Deadline),
            because,
            failure,
        };
        termination::terminate_elements(state, context, &termination);
    }
    termination::release_for_finally(state, id);
}
