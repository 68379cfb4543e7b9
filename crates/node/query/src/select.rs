//! Selects elements by state.
//!
//! First the ordinals of the elements to show are determined, using ranges, and only these are then
//! looked up. The cost therefore depends on the number of elements shown, not on the size of the
//! run.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use history::{ElementRecord, History, StateSet};
use model::{RangeSet, RunId, TaskPosition, TaskState};
use state_machine::{ActiveAttempt, Run, TaskRun};

use crate::element::{older_runs, statuses};
use crate::live::{ended_of, first_in, shown_state};
use crate::resolve::Resolved;
use crate::status::ElementStatus;
use crate::view::View;

/// Number of elements looked up at once.
const LOOKUP_BATCH: usize = 64;
/// With more tasks than this, history is not searched for those whose counts rule them out.
const TASKS_FEW_MAX: usize = 16;

/// The selected elements of a run.
pub(crate) struct Selected {
    pub(crate) elements: Vec<ElementStatus>,
    pub(crate) total: u64,
}

/// Selects elements by state.
pub(crate) struct StateFilter {
    /// Empty for all states.
    states: Vec<TaskState>,
    ended: StateSet,
}

impl StateFilter {
    /// Selects elements in one of these states, or all elements if there are none.
    pub(crate) fn new(states: &[TaskState]) -> StateFilter {
        let ended = match states {
            [] => StateSet::FINAL,
            states => states.iter().copied().filter(|state| state.is_final()).collect(),
        };
        StateFilter { states: states.to_vec(), ended }
    }

    fn matches(&self, state: TaskState) -> bool {
        self.states.is_empty() || self.states.contains(&state)
    }
}

/// The status of up to `limit` of the selected elements. Queued and waiting elements come last.
pub(crate) fn selected(
    view: &View,
    history: &History,
    resolved: &Resolved,
    filter: &StateFilter,
    limit: usize,
) -> Selected {
    let run = view.state.run(resolved.run);
    let total = resolved.tasks.iter().map(|(_, ordinals)| ordinals.len()).sum();
    let older = older_runs(view, history, resolved);

    let mut elements = Vec::new();
    for (task, ordinals) in &resolved.tasks {
        let room = limit - elements.len();
        let live = run.as_ref().map(|run| &run.tasks[*task as usize]);
        if resolved.tasks.len() > TASKS_FEW_MAX
            && (room == 0 || !may_have(resolved, live, *task, filter))
        {
            continue;
        }

        let ended = ended_of(live, ordinals, 0..=u32::MAX);
        let placed =
            |live: &ActiveAttempt| filter.matches(shown_state(view, live.node, live.state()));
        let live = live.map(|live| (live, &placed as &dyn Fn(&ActiveAttempt) -> bool));
        let in_run = listed(history, live, resolved.run, *task, ordinals, filter.ended);
        let found = with_older(history, in_run, &older, *task, &ended, filter.ended);
        if filter.states.is_empty() {
            elements.extend(statuses(view, history, resolved, *task, &lowest(room, found)));
            continue;
        }

        // An element found in an older run may be in another state by now, so look it up before
        // filtering.
        let look_up = |batch: &RangeSet| statuses(view, history, resolved, *task, batch);
        elements.extend(in_states(found, room, filter, look_up));
    }

    if let Some(run) = run {
        add_unplaced(view, history, resolved, &run, filter, limit, &mut elements);
    }
    Selected { elements, total }
}

/// Appends the queued and then the waiting elements, until `elements` has `limit` entries.
fn add_unplaced(
    view: &View,
    history: &History,
    resolved: &Resolved,
    run: &Run,
    filter: &StateFilter,
    limit: usize,
    elements: &mut Vec<ElementStatus>,
) {
    let listed = elements.len();
    for state in [TaskState::Queued, TaskState::Waiting] {
        if !filter.matches(state) {
            continue;
        }
        for (task, ordinals) in &resolved.tasks {
            let room = limit - elements.len();
            if room == 0 {
                break;
            }

            // History may know the end of elements that the state still has as waiting, and
            // those are listed already. Search that many more.
            let most = room + listed;
            let task_run = &run.tasks[*task as usize];
            let waiting = match state {
                TaskState::Queued => {
                    first_in(&[&task_run.queued, &task_run.delayed], ordinals, most)
                }
                _ => first_in(&[&task_run.blocked], ordinals, most),
            };
            let statuses = statuses(view, history, resolved, *task, &waiting).into_iter();
            elements.extend(statuses.filter(|status| status.state == state).take(room));
        }
    }
}

/// Whether the counts of a task leave open that it has placed or ended elements in these states.
fn may_have(
    resolved: &Resolved,
    live: Option<&TaskRun>,
    task: TaskPosition,
    filter: &StateFilter,
) -> bool {
    match (live, &resolved.ended) {
        (Some(live), _) => {
            !live.live.is_empty() || live.ended.keys().any(|state| filter.matches(*state))
        }
        (None, Some(head)) => {
            let counts = head.profile.counts.get(task as usize);
            counts.is_none_or(|counts| counts.iter().any(|(state, _)| filter.matches(*state)))
        }
        (None, None) => true,
    }
}

/// The first selected element, by task and index, that ended without success according to history.
/// If there is none but records are damaged, returns a damaged element.
pub(crate) fn first_failure(
    view: &View,
    history: &History,
    resolved: &Resolved,
) -> Option<ElementStatus> {
    let older = older_runs(view, history, resolved);
    let mut damaged = None;
    for (task, ordinals) in &resolved.tasks {
        let in_run = listed(history, None, resolved.run, *task, ordinals, StateSet::UNSUCCESSFUL);
        let found = with_older(history, in_run, &older, *task, ordinals, StateSet::UNSUCCESSFUL);
        let mut candidates = found.flat_map(|found| {
            let most = if found.is_damaged { LOOKUP_BATCH } else { usize::MAX };
            let ranges: Vec<_> = found.ordinals.ranges().collect();
            ranges.into_iter().flatten().take(most)
        });

        loop {
            let batch: RangeSet = candidates.by_ref().take(LOOKUP_BATCH).collect();
            if batch.is_empty() {
                break;
            }
            // An element that failed in an older run may have succeeded in this one.
            for status in statuses(view, history, resolved, *task, &batch) {
                match status.state {
                    TaskState::Unknown => damaged = damaged.or(Some(status)),
                    TaskState::Succeeded | TaskState::Skipped => {}
                    state if state.is_final() => return Some(status),
                    _ => {}
                }
            }
        }
    }
    damaged
}

/// The first `limit` elements that are in one of the states.
fn in_states(
    found: impl Iterator<Item = Found>,
    limit: usize,
    filter: &StateFilter,
    look_up: impl Fn(&RangeSet) -> Vec<ElementStatus>,
) -> Vec<ElementStatus> {
    let mut seen = RangeSet::new();
    let mut candidates = found
        .flat_map(|found| found.ordinals.ranges().collect::<Vec<_>>())
        .flatten()
        .filter(|ordinal| seen.insert(*ordinal));
    let mut statuses = Vec::new();
    while statuses.len() < limit {
        let batch: RangeSet = candidates.by_ref().take(LOOKUP_BATCH).collect();
        if batch.is_empty() {
            break;
        }
        statuses.extend(look_up(&batch).into_iter().filter(|status| filter.matches(status.state)));
    }
    statuses.truncate(limit);
    statuses
}

/// Adds what older runs know of the same elements.
fn with_older<'a>(
    history: &History,
    own: impl Iterator<Item = Found> + 'a,
    older: &[RunId],
    task: TaskPosition,
    ordinals: &'a RangeSet,
    states: StateSet,
) -> Box<dyn Iterator<Item = Found> + 'a> {
    let mut found: Box<dyn Iterator<Item = Found> + 'a> = Box::new(own);
    for run in older {
        found = Box::new(merge_ordered(found, listed(history, None, *run, task, ordinals, states)));
    }
    found
}

/// Elements that are not queued, in order.
struct Found {
    ordinals: RangeSet,
    is_damaged: bool,
}

impl Found {
    fn first(&self) -> u32 {
        self.ordinals.first().unwrap_or(0)
    }
}

/// A task in the state, and a filter for its active attempts.
type PlacedFilter<'a> = (&'a TaskRun, &'a dyn Fn(&ActiveAttempt) -> bool);

/// Elements that ended in one of these states, and those whose active attempt matches.
fn listed<'a>(
    history: &History,
    live: Option<PlacedFilter<'a>>,
    run: RunId,
    task: TaskPosition,
    ordinals: &'a RangeSet,
    states: StateSet,
) -> impl Iterator<Item = Found> + use<'a> {
    let clipped = |range: RangeInclusive<u32>| {
        let mut set = RangeSet::new();
        set.extend_from(ordinals, range);
        set
    };
    let found = move |listed: ElementRecord| match listed {
        ElementRecord::Attempt(attempt) => {
            let ordinals = RangeSet::from_iter([attempt.ordinal..=attempt.ordinal]);
            Found { ordinals, is_damaged: false }
        }
        ElementRecord::Ended(range, _) => Found { ordinals: clipped(range), is_damaged: false },
        ElementRecord::Damaged(range) => Found {
            ordinals: ended_of(live.map(|(task, _)| task), ordinals, range),
            is_damaged: true,
        },
    };

    let ended = history.elements(run, task, ordinals, states).map(found);
    let ended = ended.filter(|found| !found.ordinals.is_empty());
    let placed = live.into_iter().flat_map(|(task, wants)| {
        let placed = ordinals.ranges().flat_map(|range| task.live.range(range));
        placed.filter(move |(_, live)| wants(live)).map(|(&ordinal, _)| Found {
            ordinals: RangeSet::from_iter([ordinal..=ordinal]),
            is_damaged: false,
        })
    });
    merge_ordered(ended, placed)
}

/// Merges two sequences that are sorted by their first ordinal.
fn merge_ordered<L: Iterator<Item = Found>, R: Iterator<Item = Found>>(
    left: L,
    right: R,
) -> impl Iterator<Item = Found> + use<L, R> {
    let mut left = left.peekable();
    let mut right = right.peekable();
    std::iter::from_fn(move || match (left.peek(), right.peek()) {
        (Some(l), Some(r)) if l.first() <= r.first() => left.next(),
        (_, Some(_)) => right.next(),
        (_, None) => left.next(),
    })
}

/// The `limit` lowest ordinals.
fn lowest(limit: usize, found: impl Iterator<Item = Found>) -> RangeSet {
    let mut lowest = BTreeSet::new();
    for found in found {
        // Everything that follows is at least as high.
        let is_full = lowest.len() >= limit;
        if is_full && lowest.last().is_none_or(|last| found.first() > *last) {
            break;
        }
        lowest.extend(found.ordinals.iter().take(limit));
        while lowest.len() > limit {
            lowest.pop_last();
        }
    }
    lowest.into_iter().collect()
}
