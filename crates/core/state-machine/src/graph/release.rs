//! Carries out what was decided about blocked elements: they are queued, or they end.

use std::sync::Arc;

use model::{Actor, ArraySpec, Cause, RangeSet, RunId, TaskPosition, TaskState};

use super::decide::{self, Outcome};
use crate::context::Context;
use crate::state::State;
use crate::termination::{self, Termination};
use crate::{each_node, pending_timeout, timers};

/// Queues or ends the blocked elements among `ordinals`, as far as their parents allow a decision.
pub(super) fn consider(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    task: TaskPosition,
    ordinals: &RangeSet,
) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let Some(graph) = &run.graph else { return };
    let is_finally = run.spec.tasks[task as usize].graph.is_finally;
    let since_ms = if is_finally { graph.finally_ms } else { graph.begun_ms };
    if since_ms.is_none() || run.tasks[task as usize].blocked.is_empty() {
        return;
    }

    fan_out(state, id, task);
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let Some(graph) = &run.graph else { return };
    let mut blocked = RangeSet::new();
    for range in ordinals.ranges() {
        blocked.extend_from(&run.tasks[task as usize].blocked, range);
    }
    for after in run.spec.graph.after.iter().filter(|after| after.is_element_wise()) {
        for range in state.still_waiting(run, after, &blocked).ranges() {
            blocked.remove_range(range);
        }
    }

    for (outcome, ordinals) in decide::outcomes(run, graph, task, blocked, context.level) {
        match outcome {
            Outcome::Ready => make_ready(state, context, id, task, &ordinals),
            Outcome::End(..) => end_blocked(state, context, id, task, Some(&ordinals), &outcome),
        }
    }
}

/// Turns a task with `each` into an array, once it has a list with items.
fn fan_out(state: &mut State, id: RunId, task: TaskPosition) {
    let Some(run) = state.run_mut(id) else { return };
    let spec = &run.spec.tasks[task as usize];
    let Some(each) = &spec.graph.each else { return };
    if spec.array.is_some() {
        return;
    }
    let Some(count @ 1..) = run.list_of(task).map(|list| list.count()) else { return };

    let array = ArraySpec { first: 1, last: count, step: 1, parallel_max: each.parallel_max };
    Arc::make_mut(&mut run.spec).tasks[task as usize].array = Some(array);
    run.tasks[task as usize].blocked = RangeSet::from_iter([0..=count - 1]);
    if let Some(graph) = &mut run.graph {
        graph.counts.elements += u64::from(count - 1);
        graph.counts.elements_left += u64::from(count - 1);
    }
    state.runs.measure_again(id);
}

/// Queues elements, unless their task waits for an approval. The task's timeouts start when its first element is
/// ready, except that each element has its own pending timeout.
fn make_ready(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    task: TaskPosition,
    ordinals: &RangeSet,
) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let is_first = run.tasks[task as usize].ready_ms.is_none();
    let first_check_ms =
        is_first.then(|| each_node::first_check_ms(state, context, &run.spec.tasks[task as usize]));

    let Some(run) = state.runs.get_mut(id) else { return };
    if let Some(at_ms) = first_check_ms {
        run.tasks[task as usize].ready_ms = Some(context.now_ms);
        run.tasks[task as usize].absence_ms = at_ms;
    }

    let absence = timers::absence(id, task, run);
    let task_run = &mut run.tasks[task as usize];
    let spec = &run.spec.tasks[task as usize];
    if is_first {
        let deadlines = timers::deadlines(spec, context.now_ms, id, task);
        let approval = timers::approval(state.level, id, task, task_run, spec);
        for timer in deadlines.chain(approval).chain(absence) {
            state.timers.set(timer);
        }
    }

    match &task_run.approved {
        None if spec.graph.approval.is_some() => {
            if is_first {
                context.asking.push((id, task));
            }
        }
        Some(because) if spec.is_gate() => {
            let outcome = Outcome::approved(because);
            end_blocked(state, context, id, task, Some(ordinals), &outcome);
        }
        _ => {
            for range in ordinals.ranges() {
                task_run.blocked.remove_range(range.clone());
                task_run.queued.insert_range(range);
            }
            state.waiting += ordinals.len();
            state.update_queue(id, task);
            pending_timeout::note_queued(state, context, id, task, ordinals);
        }
    }
}

/// Ends these blocked elements, or all of the task.
pub(super) fn end_blocked(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    task: TaskPosition,
    ordinals: Option<&RangeSet>,
    outcome: &Outcome,
) {
    let Outcome::End(end, actor, why) = outcome else { return };
    let Some(run) = state.runs.get_if_decoded(id) else { return };

    let wanted = ordinals.unwrap_or(&run.tasks[task as usize].blocked).clone();
    let termination = Termination {
        run: id,
        task,
        wanted: &wanted,
        state: *end,
        stop: None,
        because: &Arc::new(Cause::new(Actor::parse(actor), why)),
        failure: (if *end == TaskState::Dead { 125 } else { 1 }, &format!("{end}: {why}")),
    };
    termination::terminate_elements(state, context, &termination);
    if *end == TaskState::Dead {
        termination::if_too_many_failed(state, context, id, task);
    }
}
