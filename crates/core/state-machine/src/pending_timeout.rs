//! Ends elements that have waited too long for their first node, or for one of their nodes to return.
//!
//! Most tasks queue all their elements at once, and have one timer for them. With `needs: ["a[*]"]`,
//! each element is queued when its own parent ends. Those that come later are listed with their
//! times in [`TaskRun::queued_later`], and a second timer follows the oldest entry.
//!
//! A node that gives an element back because it cannot get the image has not taken it.
//!
//! An element that is queued again may wait for room without a limit, since it may have hours of work behind it.
//! It ends only if no node that could run it has taken work for the whole timeout. One timer for each task looks
//! for that, at [`TaskRun::absence_ms`]. Tasks on each node have their own wait for absent nodes.

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{
    Actor, Attempt, Cause, Element, RangeSet, Resources, RunId, TaskPosition, TaskSpec, TaskState,
    level,
};

use crate::context::Context;
use crate::run::{QueuedLater, TaskRun};
use crate::state::State;
use crate::termination::{self, Termination};
use crate::timers;

/// The shortest time between two looks for absent nodes while one is present. Each look takes a commit.
const LOOK_MS_MIN: u64 = 1_000;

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

/// Starts the timeout again for an element that may have its next attempt from `due_ms` on; 0 for at once.
pub(crate) fn note_requeued(state: &mut State, context: &Context, element: Element, due_ms: u64) {
    let Some(run) = state.runs.get_if_decoded(element.run) else { return };
    let spec = &run.spec.tasks[element.task as usize];
    if spec.pending_timeout_ms == 0
        || spec.each_node.is_some()
        || context.level < level::SAFE_DEFAULTS
    {
        return;
    }
    let ends_ms = due_ms.max(context.now_ms).saturating_add(spec.pending_timeout_ms);
    let look_ms = ends_ms.max(run.tasks[element.task as usize].absence_ms);
    move_look(state, element.run, element.task, look_ms);
}

/// Ends the elements that were queued again if their nodes have been absent for too long, or else looks again later.
pub(crate) fn end_requeued(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    position: TaskPosition,
) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let spec = &run.spec.tasks[position as usize];
    let task = &run.tasks[position as usize];
    if task.retry_state.is_empty() {
        return move_look(state, id, position, 0);
    }

    // A gang waits as a whole only when its last member has ended.
    let is_stopping = spec.gang.is_some() && !task.live.is_empty();
    let look_ms = match absent_since_ms(state, spec) {
        Some(since_ms) if !is_stopping => since_ms.saturating_add(spec.pending_timeout_ms),
        _ => context.now_ms.saturating_add(spec.pending_timeout_ms.max(LOOK_MS_MIN)),
    };
    if look_ms > context.now_ms {
        return move_look(state, id, position, look_ms);
    }

    let requeued = RangeSet::from_iter(task.retry_state.keys().copied());
    move_look(state, id, position, 0);
    let why = "no node that could run it again was ready within its pending timeout";
    end_as_dead(state, context, id, position, &requeued, why);
}

/// Since when no node takes work that is allowed and large enough for a task; `None` if one does, 0 if there is none.
fn absent_since_ms(state: &State, spec: &TaskSpec) -> Option<u64> {
    let requirements = spec.requirements().unwrap_or_default();
    let mut since_ms = 0;
    for node in state.nodes.values() {
        let limit = spec.placement.limit(node.capacity);
        if node.accepts(&requirements).is_err()
            || !limit.has_room(Resources::default(), spec.resources)
        {
            continue;
        }
        if node.takes_work() || (node.is_only_drained() && node.drain_spares(spec)) {
            return None;
        }
        since_ms = node.unavailable_since_ms.max(since_ms);
    }
    Some(since_ms)
}

/// Moves the next look for the absent nodes of a task; 0 for none.
fn move_look(state: &mut State, id: RunId, position: TaskPosition, at_ms: u64) {
    let Some(run) = state.runs.get_mut(id) else { return };
    if let Some(timer) = timers::absence(id, position, run) {
        state.timers.clear(&timer);
    }
    run.tasks[position as usize].absence_ms = at_ms;
    if let Some(timer) = timers::absence(id, position, run) {
        state.timers.set(timer);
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
    end_as_dead(state, context, id, position, wanted, why);
}

fn end_as_dead(
    state: &mut State,
    context: &mut Context,
    id: RunId,
    position: TaskPosition,
    wanted: &RangeSet,
    why: &'static str,
) {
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
