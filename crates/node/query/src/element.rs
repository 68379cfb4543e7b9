//! The status of single elements: from history if they have ended, otherwise from the state.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use history::{AttemptFact, ElementRecord, ElementsEnd, History, StateSet};
use model::{
    Actor, Cause, Element, ItemList, RangeSet, RunId, StopCause, TaskPosition, TaskSpec, TaskState,
};
use state_machine::{ActiveAttempt, TaskRun};

use crate::item::Item;
use crate::live::{ended_of, shown_state};
use crate::resolve::{Resolved, ended_run, rerun_of, resolve};
use crate::status::{AttemptStatus, ElementStatus};
use crate::view::View;

/// Maximum length of a chain of reruns that is followed. No rerun inherits from further back.
pub const OLDER_RUNS_MAX: usize = 1_000;

/// Maximum number of attempts in the status of an element; the latest are kept. Only checkpoints lead
/// to more.
const ATTEMPTS_MAX: usize = 2_500;

/// The reason shown for an element whose records are damaged.
const DAMAGED: &str = "its records on disk are damaged, so it is unknown how it ended";

/// The runs whose results this run carried over, latest first.
pub fn older_runs(view: &View, history: &History, resolved: &Resolved) -> Vec<RunId> {
    let mut next = resolved.source(view);
    let mut older = Vec::new();
    while older.len() < OLDER_RUNS_MAX
        && let Some(run) = next
    {
        older.push(run);
        next = ended_run(history, run).ok().flatten().as_ref().and_then(rerun_of);
    }
    older
}

/// The status of each of these elements. There should be few.
pub(crate) fn statuses(
    view: &View,
    history: &History,
    resolved: &Resolved,
    position: TaskPosition,
    ordinals: &RangeSet,
) -> Vec<ElementStatus> {
    if ordinals.is_empty() {
        return Vec::new();
    }

    let spec = &resolved.spec.tasks[position as usize];
    let run = view.state.run(resolved.run);
    let live = run.as_ref().map(|run| &run.tasks[position as usize]);
    let mut facts = facts_of(history, resolved.run, position, ordinals);
    let carried_over = carry_over(view, history, resolved, position, ordinals, &mut facts);

    let status = |ordinal: u32| {
        let mut status = queued_status(resolved.run, position, spec, ordinal);
        let facts = facts.remove(&ordinal).unwrap_or_default();
        fill_status(view, live, spec, ordinal, facts, &mut status);
        if let Some(older) = carried_over.get(&ordinal) {
            let because = Cause::new(Actor::Run(*older), "taken over from there");
            status.because.get_or_insert(because);
        }
        status
    };
    ordinals.iter().map(status).collect()
}

/// The same, without the elements of which neither the state nor history knows.
pub(crate) fn known_statuses(
    view: &View,
    history: &History,
    resolved: &Resolved,
    position: TaskPosition,
    ordinals: &RangeSet,
) -> Vec<ElementStatus> {
    let run = view.state.run(resolved.run);
    let live = run.as_ref().map(|run| &run.tasks[position as usize]);
    let ended = ended_of(live, ordinals, 0..=u32::MAX);

    // An element without a record of its end has the state `queued`, even if the state no longer has it.
    let all =
        statuses(view, history, resolved, position, ordinals).into_iter().zip(ordinals.iter());
    all.filter(|(status, ordinal)| status.state != TaskState::Queued || !ended.contains(*ordinal))
        .map(|(status, _)| status)
        .collect()
}

/// The list that a task of a run has written.
pub fn written_list(view: &View, history: &History, run: RunId, task: &str) -> Option<ItemList> {
    let resolved = resolve(view, history, &format!("{run}/{task}")).ok()?;
    let (position, ordinals) = resolved.tasks.first()?;
    let mut element = statuses(view, history, &resolved, *position, ordinals).pop()?;
    ItemList::parse(element.attempts.pop()?.outcome?.results.items.clone()?).ok()
}

/// The status of an element without attempts.
pub(crate) fn queued_status(
    run: RunId,
    task: TaskPosition,
    spec: &TaskSpec,
    ordinal: u32,
) -> ElementStatus {
    let index = spec.indices().index(ordinal);
    let id = match spec.array {
        Some(_) => format!("{run}/{}[{index}]", spec.name),
        None => format!("{run}/{}", spec.name),
    };
    ElementStatus {
        element: Element { run, task, index },
        id,
        task: spec.name.clone(),
        item: Item::of(spec, ordinal),
        state: TaskState::Queued,
        attempts: Vec::new(),
        because: None,
        owner: String::new(),
    }
}

/// Adds the records of elements that this run carried over. Returns the runs they belong to.
fn carry_over(
    view: &View,
    history: &History,
    resolved: &Resolved,
    task: TaskPosition,
    ordinals: &RangeSet,
    facts: &mut BTreeMap<u32, Facts>,
) -> BTreeMap<u32, RunId> {
    let mut carried_over = BTreeMap::new();
    let older = older_runs(view, history, resolved);
    if older.is_empty() {
        return carried_over;
    }
    let run = view.state.run(resolved.run);
    let live = run.as_ref().map(|run| &run.tasks[task as usize]);
    let mut missing = ended_of(live, ordinals, 0..=u32::MAX);
    for ordinal in facts.keys() {
        missing.remove(*ordinal);
    }
    for run in older {
        if missing.is_empty() {
            break;
        }
        for (ordinal, found) in facts_of(history, run, task, &missing) {
            missing.remove(ordinal);
            facts.insert(ordinal, found);
            carried_over.insert(ordinal, run);
        }
    }
    carried_over
}

/// Fills in the status from history and, if the element has not ended there, from the state.
fn fill_status(
    view: &View,
    live: Option<&TaskRun>,
    spec: &TaskSpec,
    ordinal: u32,
    facts: Facts,
    status: &mut ElementStatus,
) {
    let last = facts.attempts.iter().find_map(|attempt| attempt.state);
    let skipped = facts.attempts.len().saturating_sub(ATTEMPTS_MAX);
    let latest = facts.attempts.into_iter().skip(skipped);
    status.attempts.extend(latest.map(|fact| ended_attempt(view, spec, fact)));
    if let Some(state) = last {
        status.state = state;
    } else if let Some(end) = facts.ended {
        status.state = end.state;
        status.because = Some((*end.because).clone());
    } else if !is_live(view, live, ordinal, status) && facts.is_damaged {
        status.state = TaskState::Unknown;
        status.because = Some(Cause::new(Actor::History, DAMAGED));
    }
}

/// Fills in the status from the state. Returns whether the state contains the element.
fn is_live(view: &View, task: Option<&TaskRun>, ordinal: u32, status: &mut ElementStatus) -> bool {
    let Some(task) = task else { return false };
    let Some(live) = task.live.get(&ordinal) else {
        if task.blocked.contains(ordinal) {
            status.state = TaskState::Waiting;
        }
        return super::live::waiting(task).into_iter().any(|set| set.contains(ordinal));
    };
    if status.attempts.iter().any(|attempt| attempt.number == live.number) {
        // History is newer than the state: the attempt has ended and the element will be retried.
        return true;
    }
    let attempt = current_attempt(view, live);
    status.state = attempt.state;
    status.attempts.push(attempt);
    true
}

/// The status of an active attempt.
pub(crate) fn current_attempt(view: &View, live: &ActiveAttempt) -> AttemptStatus {
    AttemptStatus {
        number: live.number,
        state: shown_state(view, live.node, live.state()),
        node: view.node_name(live.node),
        fence: live.fence,
        placed_ms: live.placed_ms,
        started_us: live.started_us,
        held_until_ms: 0,
        outcome: live.succeeded.as_deref().cloned(),
        because: live.stop.as_ref().map(|(_, because)| (**because).clone()),
    }
}

fn ended_attempt(view: &View, spec: &TaskSpec, fact: AttemptFact) -> AttemptStatus {
    // If the element was retried there is no final state, but the attempt itself has failed.
    let is_for_others = matches!(
        fact.outcome.stopped,
        Some(StopCause::Preemption | StopCause::Gang | StopCause::Requeue)
    );
    let own = fact.outcome.state(&spec.success_codes);
    let attempt_state = || own.or(is_for_others.then_some(TaskState::Canceled));
    AttemptStatus {
        number: fact.number,
        state: fact.state.or_else(attempt_state).unwrap_or(TaskState::Lost),
        node: view.node_name(fact.node),
        fence: fact.fence,
        placed_ms: fact.placed_ms,
        started_us: fact.outcome.started_us,
        held_until_ms: fact.occupancy.until_ms,
        outcome: Some(fact.outcome),
        because: fact.because.as_deref().cloned(),
    }
}

/// The records of one element in history.
#[derive(Default)]
struct Facts {
    attempts: Vec<AttemptFact>,
    ended: Option<ElementsEnd>,
    is_damaged: bool,
}

fn facts_of(
    history: &History,
    run: RunId,
    task: TaskPosition,
    ordinals: &RangeSet,
) -> BTreeMap<u32, Facts> {
    let clipped = |range: RangeInclusive<u32>| {
        let mut set = RangeSet::new();
        set.extend_from(ordinals, range);
        set
    };

    let mut facts: BTreeMap<u32, Facts> = BTreeMap::new();
    for listed in history.elements(run, task, ordinals, StateSet::ANY) {
        match listed {
            ElementRecord::Attempt(attempt) => {
                let attempts = &mut facts.entry(attempt.ordinal).or_default().attempts;
                // Most elements have one attempt, and an empty vector would grow to four.
                if attempts.is_empty() {
                    attempts.reserve_exact(1);
                }
                attempts.push(attempt);
            }
            ElementRecord::Ended(range, end) => {
                for ordinal in clipped(range).iter() {
                    facts.entry(ordinal).or_default().ended = Some(end.clone());
                }
            }
            ElementRecord::Damaged(range) => {
                for ordinal in clipped(range).iter() {
                    facts.entry(ordinal).or_default().is_damaged = true;
                }
            }
        }
    }
    facts
}
