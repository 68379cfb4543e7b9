//! Reads from history what unfinished runs need of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{AttemptFact, ElementRecord, ElementsEnd, History, Lookup, StateSet};
use model::{RangeSet, RunId, TaskPosition, TaskState};
use proto::record::{
    EndedTask, LastAttempt, SnapshotHistory, StateCount, SucceededChild, UnsuccessfulElements,
};
use state_machine::{Run, State};

use super::messages::{attempt, elements, restored};
use crate::live::ended_of;
use crate::resolve::{ended_run, rerun_of};

/// Attempts without results that are stored individually: unsuccessful ones of a task, or those of a
/// child. For further ones only the final state of their elements is stored.
const ATTEMPTS_MAX: usize = 10_000;
/// The longest chain of reruns that is followed.
const CHAIN_MAX: usize = 1_000;

/// Which elements of a task did not succeed; `None` if all did.
pub fn unsuccessful(
    history: &History,
    state: &State,
    id: RunId,
    task: TaskPosition,
) -> Option<UnsuccessfulElements> {
    let run = state.run(id)?;
    let of = &run.tasks[task as usize];
    of.ended.keys().find(|state| **state != TaskState::Succeeded)?;
    let all = run.spec.tasks[task as usize].ordinals(None);
    let ended = ended_of(Some(of), &all, 0..=u32::MAX);
    Some(unsuccessful_of(history, id, run.rerun_of, task, ended, state.time_ms()))
}

/// Everything else, in small pieces: the attempts that have left results or artifacts, and the
/// children that a retry would find again.
pub fn history<'a>(
    history: &'a History,
    state: &'a State,
) -> impl Iterator<Item = SnapshotHistory> + 'a {
    let attempts = state.runs().iter().flat_map(|(id, run)| with_results(history, id, run));
    let children = state.runs().graphs().flat_map(|(_, run)| run.findable_children());
    let children = children.filter(|(_, child)| child.state.is_some());
    attempts.chain(children.flat_map(|((.., id), _)| child(history, id, state.time_ms())))
}

/// Those of the elements in `left` that did not succeed, in a run or in the one that it repeats.
fn unsuccessful_of(
    history: &History,
    id: RunId,
    rerun: Option<RunId>,
    task: TaskPosition,
    mut left: RangeSet,
    ended_ms: u64,
) -> UnsuccessfulElements {
    let mut found = UnsuccessfulElements::default();
    let mut beyond = BTreeMap::<TaskState, RangeSet>::new();
    let mut at = id;
    let mut older = rerun;

    for _ in 0..CHAIN_MAX {
        // If all remaining elements ended in this run, the successful ones need not be read.
        let states = if older.is_none() { StateSet::NOT_SUCCEEDED } else { StateSet::FINAL };
        for recorded in history.elements(at, task, &left.clone(), states) {
            match recorded {
                ElementRecord::Attempt(fact) => {
                    let Some(state) = fact.state else { continue };
                    let was_left = left.remove(fact.ordinal);
                    if !was_left || !state.is_unsuccessful() {
                        continue;
                    }
                    if found.attempts.len() < ATTEMPTS_MAX {
                        found.attempts.push(attempt(fact, state));
                    } else {
                        beyond.entry(state).or_default().insert(fact.ordinal);
                    }
                }
                ElementRecord::Ended(range, end) => {
                    let mut ordinals = RangeSet::new();
                    ordinals.extend_from(&left, range.clone());
                    left.remove_range(range);
                    if end.state != TaskState::Succeeded && !ordinals.is_empty() {
                        found.elements.push(elements(&ordinals, &end));
                    }
                }
                ElementRecord::Damaged(_) => {}
            }
        }

        if left.is_empty() {
            break;
        }
        let Some(next) = older else { break };
        older = ended_run(history, next).ok().flatten().as_ref().and_then(rerun_of);
        at = next;
    }

    found.elements.extend(beyond.into_iter().map(|(state, ordinals)| {
        elements(&ordinals, &ElementsEnd { state, because: restored(), ended_ms })
    }));
    found
}

/// The last attempts of a run that have left results or artifacts, including carried-over ones.
fn with_results(
    history: &History,
    id: RunId,
    run: Arc<Run>,
) -> impl Iterator<Item = SnapshotHistory> {
    let names_artifacts = run.spec.tasks.iter().any(|task| !task.files.artifacts.is_empty());
    let may_have = run.results_bytes > 0 || names_artifacts || run.rerun_of.is_some();
    let has_ended = run.tasks.iter().any(|task| !task.ended.is_empty());
    let repeated = run.rerun_of;
    let older = move |at: &RunId| {
        if *at == id {
            repeated
        } else {
            ended_run(history, *at).ok().flatten().as_ref().and_then(rerun_of)
        }
    };
    let chain = std::iter::successors((may_have && has_ended).then_some(id), older);

    let mut seen = BTreeMap::<TaskPosition, RangeSet>::new();
    let is_wanted = move |fact: &AttemptFact| {
        let Some(of) = run.tasks.get(fact.task as usize) else { return false };
        // History may be newer than the state, and an older run has what is being repeated.
        let spec = &run.spec.tasks[fact.task as usize];
        let has_ended =
            !ended_of(Some(of), &spec.ordinals(None), fact.ordinal..=fact.ordinal).is_empty();
        let has_no_items = spec.graph.each.is_some() && spec.array.is_none();
        let is_last =
            fact.state.is_some() && seen.entry(fact.task).or_default().insert(fact.ordinal);
        is_last && has_ended && !has_no_items && has_results(fact)
    };

    let attempts = chain.take(CHAIN_MAX).flat_map(|at| history.all_attempts(at));
    attempts.filter(is_wanted).map(move |fact| last_attempt(id, fact))
}

/// A child with its last attempts; nothing if history does not have it.
fn child(history: &History, id: RunId, now_ms: u64) -> impl Iterator<Item = SnapshotHistory> {
    let child = succeeded_child(history, id, now_ms);
    let attempts = child.is_some().then(|| history.all_attempts(id)).into_iter().flatten();
    let attempts = (attempts.filter(|fact| fact.state.is_some()).enumerate())
        .filter(|(count, fact)| *count < ATTEMPTS_MAX || has_results(fact))
        .map(move |(_, fact)| last_attempt(id, fact));
    let child = child.map(|child| SnapshotHistory { attempts: Vec::new(), children: vec![child] });
    child.into_iter().chain(attempts)
}

fn succeeded_child(history: &History, id: RunId, now_ms: u64) -> Option<SucceededChild> {
    let Lookup::Found(head) = history.head(id) else { return None };
    let Lookup::Found(job) = history.job(id) else { return None };
    let task = |(counts, task): (&Vec<(TaskState, u64)>, TaskPosition)| {
        let count = |(state, count): &(TaskState, u64)| StateCount {
            state: state.name().to_owned(),
            count: *count,
        };
        let all = RangeSet::from_iter([0..=u32::MAX - 1]);
        let has_others = counts.iter().any(|(state, _)| *state != TaskState::Succeeded);
        EndedTask {
            counts: counts.iter().map(count).collect(),
            unsuccessful: has_others.then(|| unsuccessful_of(history, id, None, task, all, now_ms)),
        }
    };
    Some(SucceededChild {
        run: id.0,
        job: job.to_vec(),
        submitted_ms: head.submitted_ms,
        started_us: head.started_us,
        ended_ms: head.ended_ms,
        summary: head.profile.summary.clone(),
        tasks: head.profile.counts.iter().zip(0..).map(task).collect(),
    })
}

fn has_results(fact: &AttemptFact) -> bool {
    let results = &fact.outcome.results;
    results.result.is_some() || results.items.is_some() || results.artifacts.is_some()
}

fn last_attempt(run: RunId, fact: AttemptFact) -> SnapshotHistory {
    let task = fact.task;
    let attempt = fact.state.map(|state| attempt(fact, state));
    SnapshotHistory {
        attempts: vec![LastAttempt { run: run.0, task, attempt }],
        children: Vec::new(),
    }
}
