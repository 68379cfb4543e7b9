//! Queries on the elements of a task in the state. They work on ranges, never on single queued
//! elements, since a task may have ten million.

use std::ops::RangeInclusive;

use model::{NodeId, RangeSet, TaskState};
use state_machine::TaskRun;

use crate::view::View;

/// The elements that are neither placed nor ended.
pub(crate) fn waiting(task: &TaskRun) -> [&RangeSet; 3] {
    [&task.queued, &task.delayed, &task.blocked]
}

/// The number of these elements that have not ended.
pub(crate) fn unfinished_of(task: &TaskRun, ordinals: &RangeSet) -> u64 {
    let placed = |range| task.live.range(range).count() as u64;
    let unfinished = |range: RangeInclusive<u32>| {
        let waiting = waiting(task).into_iter().map(|set| overlap(set, &range)).sum::<u64>();
        waiting + placed(range)
    };
    ordinals.ranges().map(unfinished).sum()
}

/// The first `limit` of these elements that are in one of the sets.
pub(crate) fn first_in(sets: &[&RangeSet], ordinals: &RangeSet, limit: usize) -> RangeSet {
    let mut found = RangeSet::new();
    for set in sets {
        let mut in_set = RangeSet::new();
        for range in ordinals.ranges() {
            if in_set.len() >= limit as u64 {
                break;
            }
            in_set.extend_from(set, range);
        }
        in_set.take_first(limit as u64).ranges().for_each(|range| found.insert_range(range));
    }
    found.take_first(limit as u64)
}

/// The elements in `range` that have ended: those the state no longer contains.
pub(crate) fn ended_of(
    task: Option<&TaskRun>,
    ordinals: &RangeSet,
    range: RangeInclusive<u32>,
) -> RangeSet {
    let mut selected = RangeSet::new();
    selected.extend_from(ordinals, range);
    match task {
        Some(task) => task.ended_among(&selected),
        None => selected,
    }
}

/// The state to show: `unknown` if the attempt had started and its node does not respond.
pub(crate) fn shown_state(view: &View, node: NodeId, state: TaskState) -> TaskState {
    match state {
        TaskState::Running | TaskState::Stopping if !view.answers(node) => TaskState::Unknown,
        state => state,
    }
}

fn overlap(set: &RangeSet, range: &RangeInclusive<u32>) -> u64 {
    let first = *range.start();
    let last = *range.end();
    set.ranges_from(first)
        .take_while(|found| *found.start() <= last)
        .map(|found| u64::from((*found.end()).min(last) - (*found.start()).max(first)) + 1)
        .sum()
}
