//! Shifts the instants of unfinished runs, and the timers that follow from them.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{RunId, TaskPosition};

use crate::cluster_time::Shift;
use crate::context::Context;
use crate::run::{QueuedLater, Run, TaskRun};
use crate::state::State;
use crate::timers::{self, TaskTimer, Timer, Timers};

/// The state already has the new time.
pub(super) fn shift(state: &mut State, context: &mut Context, shift: Shift) {
    let ids: Vec<RunId> = state.runs.ids().collect();
    for id in ids {
        let Some(old) = state.runs.get(id) else { continue };
        let mut run = Arc::unwrap_or_clone(old);

        let pending = take_deadlines(&mut state.timers, state.level, id, &run);
        shift_run(&mut state.timers, id, &mut run, shift);
        // A deadline that lies ahead again fires again, as it would after a snapshot was read.
        for timer in timers::of_run(state.level, id, &run) {
            if timer.at_ms() > state.time_ms || pending.contains(&purpose(&timer)) {
                state.timers.set(timer);
            }
        }

        // Its start time may have been passed.
        if run.graph.as_ref().is_some_and(|graph| graph.begun_ms.is_none()) {
            context.unsettled.insert(id);
        }
        state.runs.replace(id, run);
    }
}

type Purpose = Option<(TaskPosition, TaskTimer)>;

/// Removes the timers of a run but those of retries. Returns what those were for that had not fired.
fn take_deadlines(timers: &mut Timers, level: u32, id: RunId, run: &Run) -> BTreeSet<Purpose> {
    let pending = timers::of_run(level, id, run).filter(|timer| timers.take(timer));
    pending.map(|timer| purpose(&timer)).collect()
}

fn purpose(timer: &Timer) -> Purpose {
    match timer {
        Timer::Task { task, purpose, .. } => Some((*task, *purpose)),
        _ => None,
    }
}

fn shift_run(timers: &mut Timers, id: RunId, run: &mut Run, shift: Shift) {
    run.submitted_ms = shift.past(run.submitted_ms);
    if let Some(graph) = &mut run.graph {
        graph.begun_ms = graph.begun_ms.map(|at_ms| shift.past(at_ms));
        graph.finally_ms = graph.finally_ms.map(|at_ms| shift.past(at_ms));
    }
    for position in 0..run.tasks.len() {
        let task = &mut run.tasks[position];
        shift_task(task, shift);
        shift_retries(timers, id, position as TaskPosition, task, shift);
    }
}

fn shift_task(task: &mut TaskRun, shift: Shift) {
    task.ready_ms = task.ready_ms.map(|at_ms| shift.past(at_ms));
    let shifted = |later: &QueuedLater| QueuedLater { at_ms: shift.past(later.at_ms), ..*later };
    task.queued_later = task.queued_later.iter().map(shifted).collect();
    if task.absence_ms > 0 {
        task.absence_ms = shift.moved(task.absence_ms);
    }
    for (ordinal, mut attempt) in task.live.clone() {
        attempt.placed_ms = shift.past(attempt.placed_ms);
        task.live.insert(ordinal, attempt);
    }
}

fn shift_retries(
    timers: &mut Timers,
    id: RunId,
    position: TaskPosition,
    task: &mut TaskRun,
    shift: Shift,
) {
    for (ordinal, mut retry) in task.retry_state.clone() {
        if retry.due_ms == 0 {
            continue;
        }
        timers.remove_retry(retry.due_ms, id, position, ordinal);
        retry.due_ms = shift.moved(retry.due_ms);
        timers.add_retry(retry.due_ms, id, position, ordinal);
        task.retry_state.insert(ordinal, retry);
    }
}
