//! Ends elements that have waited too long for their first node.
//!
//! Most tasks queue all their elements at once, and have one timer for them. With `needs: ["a[*]"]`,
//! each element is queued when its own parent ends. Those that come later are listed with their
//! times in [`TaskRun::queued_later`], and a second timer follows the oldest entry.
//!
//! A node that gives an element back because it cannot get the image has not taken it.

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{Actor, Attempt, Cause, Element, RangeSet, RunId, TaskPosition, TaskState, level};

use crate::context::Context;
use crate::run::{QueuedLater, TaskRun};
use crate::state::State;
use crate::termination::{self, Termination};
use crate::timers;

/// Starts the timeout of elements that have just been queued, unless that of their task starts now.
pub(crate) fn note_queued(
    state: &mut State,
    context: &Context,
    id: RunId,
    position: TaskPosition,
    ordinals: &RangeSet,
) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let has_timeout = run.spec.tasks[position as usize].pending_timeout_ms > 0;
    let is_later = run.ready_ms(position) != Some(context.now_ms);
    if has_timeout && is_later && context.level >= level::ELEMENT_TIMEOUTS {
        change_list(state, id, position, |task| add(task, context.now_ms, ordinals));
    }
}

/// Lets the timeout of an element go on after an attempt that `is_given_back` for its image, or else ends it.
pub(crate) fn note_end(
    state: &mut State,
    context: &Context,
    attempt: Attempt,
    ordinal: u32,
    is_given_back: bool,
) {
    let Element { run: id, task: position, .. } = attempt.element;
    let Some(run) = state.runs.get_mut(id) else { return };
    let timeout_ms = run.spec.tasks[position as usize].pending_timeout_ms;
    let Some(ready_ms) = run.ready_ms(position) else { return };
    let task = &mut run.tasks[position as usize];
    let was_pending = attempt.number == 1 || task.awaiting_image.contains(ordinal);
    if !was_pending || !is_given_back {
        task.awaiting_image.remove(ordinal);
        return;
    }
    task.awaiting_image.insert(ordinal);

    // If its timer has fired while it was placed, an entry that is due at once replaces that.
    let is_listed = task.queued_later.iter().any(|later| later.ordinals().contains(&ordinal));
    if !is_listed && ready_ms.saturating_add(timeout_ms) <= context.now_ms {
        let ordinals = RangeSet::from_iter([ordinal]);
        change_list(state, id, position, |task| add(task, ready_ms, &ordinals));
    }
}

/// Gives a new timeout to the elements that a lower level has queued after that of their task.
pub(crate) fn start_missing(state: &mut State) {
    let now_ms = state.time_ms;
    let mut expired = Vec::new();
    for (id, run) in state.runs.iter().filter(|(_, run)| run.graph.is_some()) {
        for ((task, spec), position) in run.tasks.iter().zip(&run.spec.tasks).zip(0..) {
            let waited_ms = task.ready_ms.map_or(0, |ready_ms| now_ms.saturating_sub(ready_ms));
            if (1..=waited_ms).contains(&spec.pending_timeout_ms) && !task.queued.is_empty() {
                expired.push((id, position, task.queued.clone()));
            }
        }
    }
    for (id, position, ordinals) in expired {
        change_list(state, id, position, |task| add(task, now_ms, &ordinals));
    }
}

/// The timer of the task: ends the elements that were queued first.
pub(crate) fn end_first(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    position: TaskPosition,
) {
    let Some(run) = state.run(id) else { return };
    let task = &run.tasks[position as usize];
    let mut overdue = never_placed(task, 0..=u32::MAX - 1);
    for later in &task.queued_later {
        overdue.remove_range(later.ordinals());
    }
    end_elements(state, context, id, position, &overdue);
}

/// The second timer: ends the elements of all entries that are due.
pub(crate) fn end_later(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    position: TaskPosition,
) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let timeout_ms = run.spec.tasks[position as usize].pending_timeout_ms;
    let is_due = |later: &&QueuedLater| later.at_ms.saturating_add(timeout_ms) <= context.now_ms;

    let mut overdue = RangeSet::new();
    change_list(state, id, position, |task| {
        while let Some(later) = task.queued_later.get_min().filter(is_due).copied() {
            task.queued_later.remove(&later);
            for range in never_placed(task, later.ordinals()).ranges() {
                overdue.insert_range(range);
            }
        }
    });
    end_elements(state, context, id, position, &overdue);
}

fn add(task: &mut TaskRun, at_ms: u64, ordinals: &RangeSet) {
    for range in ordinals.ranges() {
        task.queued_later.insert(QueuedLater { at_ms, first: *range.start(), last: *range.end() });
    }
}

/// Changes the list of a task, and moves its timer. Entries at the front whose elements no longer
/// wait are dropped, so that the list stays short while nodes keep up.
fn change_list(
    state: &mut State,
    id: RunId,
    position: TaskPosition,
    change: impl FnOnce(&mut TaskRun),
) {
    let Some(run) = state.runs.get_mut(id) else { return };
    if let Some(timer) = timers::queued_later(id, position, run) {
        state.timers.clear(&timer);
    }

    let has_image = !run.spec.tasks[position as usize].container.image.is_empty();
    let may_come_back = |task: &TaskRun, later: QueuedLater| {
        has_image
            && state.level >= level::AWAITED_IMAGES
            && task.live.range(later.ordinals()).any(|(_, live)| live.started_us == 0)
    };
    let task = &mut run.tasks[position as usize];
    change(task);
    while let Some(later) = task.queued_later.get_min().copied()
        && never_placed(task, later.ordinals()).is_empty()
        && !may_come_back(task, later)
    {
        task.queued_later.remove(&later);
    }

    if let Some(timer) = timers::queued_later(id, position, run) {
        state.timers.set(timer);
    }
}

/// Those among `ordinals` that wait and have had no attempt, or only such as were given back for their image.
fn never_placed(task: &TaskRun, ordinals: RangeInclusive<u32>) -> RangeSet {
    let mut found = RangeSet::new();
    found.extend_from(&task.queued, ordinals.clone());
    for (ordinal, _) in task.retry_state.range(ordinals) {
        if task.awaiting_image.contains(*ordinal) {
            found.insert(*ordinal);
        } else {
            found.remove(*ordinal);
        }
    }
    found
}

fn end_elements(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    position: TaskPosition,
    wanted: &RangeSet,
) {
    let Some(run) = state.run(id) else { return };
    let awaiting_image = &run.tasks[position as usize].awaiting_image;
    let lacks_image = state.has_failing_pull_for(&run.spec.tasks[position as usize])
        || wanted.first().is_some_and(|ordinal| awaiting_image.contains(ordinal));
    let why = if lacks_image {
        "no node could provide its image and take it within its pending timeout"
    } else {
        "no node took it within its pending timeout"
    };

    let termination = Termination {
        run: id,
        task: position,
        wanted,
        state: TaskState::Dead,
        stop: None,
        because: &Arc::new(Cause::new(Actor::Timeout, why)),
        failure: (125, &format!("dead: {why}")),
    };
    let (ended, _) = termination::terminate_elements(state, context, &termination);
    if ended > 0 {
        termination::if_too_many_failed(state, context, id, position);
    }
}
