//! Which elements of live runs did not succeed, as part of a snapshot.
//!
//! The state has only the number of ended elements, and a cluster that continues from the snapshot
//! has no other history. Without this part a failed element would be reported as succeeded, and
//! `rerun --failed` would not find it.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{AttemptFact, ElementRecord, ElementsEnd, Fact, History, StateSet};
use machine::snapshot::UnsuccessfulByTask;
use machine::{State, TaskRun};
use model::{Cause, Fence, NodeId, RangeSet, RunId, TaskPosition, TaskState};
use proto::record::{EndedAttempt, EndedElements, UnsuccessfulElements};

use crate::facts::RESTORED;
use crate::live::ended_of;
use crate::resolve::{ended_run, rerun_of};

/// Attempts of a task that are stored individually. For further ones only the final state of their
/// elements is stored.
const ATTEMPTS_MAX: usize = 10_000;
/// The longest chain of reruns that is followed.
const CHAIN_MAX: usize = 1_000;
/// The cause for ends whose details are not in the snapshot.
const NOT_IN_SNAPSHOT: &str = "the cluster was restored from a snapshot that tells no more of it";

/// Reads from history which elements of a task did not succeed; `None` if all did.
pub fn of_task(
    history: &History,
    state: &State,
    id: RunId,
    task: TaskPosition,
) -> Option<UnsuccessfulElements> {
    let run = state.run(id)?;
    let of = &run.tasks[task as usize];
    if unsuccessful_count(of) == 0 {
        return None;
    }
    let all = run.spec.tasks[task as usize].ordinals(None);
    let mut left = ended_of(Some(of), &all, 0..=u32::MAX);
    let (mut found, mut beyond) =
        (UnsuccessfulElements::default(), BTreeMap::<TaskState, RangeSet>::new());
    let (mut at, mut older) = (id, run.rerun_of);
    for _ in 0..CHAIN_MAX {
        // If all remaining elements ended in this run, the successful ones need not be read.
        let states = if older.is_none() { StateSet::NOT_SUCCEEDED } else { StateSet::FINAL };
        for recorded in history.elements(at, task, &left.clone(), states) {
            match recorded {
                ElementRecord::Attempt(fact) => {
                    let Some(state) = fact.state.filter(|_| left.remove(fact.ordinal)) else {
                        continue;
                    };
                    match state {
                        _ if !state.is_unsuccessful() => {}
                        _ if found.attempts.len() < ATTEMPTS_MAX => {
                            found.attempts.push(attempt(fact, state));
                        }
                        _ => _ = beyond.entry(state).or_default().insert(fact.ordinal),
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
        let Some(next) = older.filter(|_| !left.is_empty()) else { break };
        older = ended_run(history, next).ok().flatten().as_ref().and_then(rerun_of);
        at = next;
    }
    let ended_ms = state.time_ms();
    found.elements.extend(beyond.into_iter().map(|(state, ordinals)| {
        elements(&ordinals, &ElementsEnd { state, because: restored(), ended_ms })
    }));
    Some(found)
}

/// The facts for a history that starts with a snapshot.
pub fn facts(state: &State, mut ended: UnsuccessfulByTask) -> Vec<Fact> {
    let mut facts = Vec::new();
    for (id, run) in state.runs().iter() {
        for (of, task) in run.tasks.iter().zip(0..) {
            let all = run.spec.tasks[task as usize].ordinals(None);
            let mut left = ended_of(Some(of), &all, 0..=u32::MAX);
            let count = left.len();
            if count == 0 {
                continue;
            }
            let recorded = ended.remove(&(id, task)).unwrap_or_else(|| first_failure(of, state));
            facts.extend(recorded.attempts.into_iter().filter_map(|ended| {
                let fact = attempt_fact(id, task, ended)?;
                left.remove(fact.ordinal).then_some(Fact::Attempt(fact))
            }));
            for ended in recorded.elements {
                let Some((wanted, end)) = elements_end(ended) else { continue };
                let mut ordinals = RangeSet::new();
                for range in wanted.ranges() {
                    ordinals.extend_from(&left, range.clone());
                    left.remove_range(range);
                }
                facts.push(Fact::Elements { run: id, task, ordinals, end });
            }
            let unknown = unsuccessful_count(of).saturating_sub(count - left.len());
            if unknown > 0 {
                tracing::warn!(target: "node::query",
                    run = id.0,
                    unknown,
                    "the snapshot does not tell which elements of a run did not succeed"
                );
            } else if !left.is_empty() {
                let because = restored();
                let end =
                    ElementsEnd { state: TaskState::Succeeded, because, ended_ms: state.time_ms() };
                facts.push(Fact::Elements { run: id, task, ordinals: left, end });
            }
        }
    }
    facts
}

fn restored() -> Arc<Cause> {
    Arc::new(Cause::new(RESTORED, NOT_IN_SNAPSHOT))
}

fn unsuccessful_count(of: &TaskRun) -> u64 {
    of.ended
        .iter()
        .filter(|(state, _)| **state != TaskState::Succeeded)
        .map(|(_, count)| count)
        .sum()
}

/// What the state alone knows, for snapshots of the first release: the first failure, and its final
/// state if it is the only one.
fn first_failure(of: &TaskRun, state: &State) -> UnsuccessfulElements {
    let mut others = of.ended.iter().filter(|(state, _)| state.is_unsuccessful());
    let (Some(failure), Some((ended, 1)), None) = (&of.first_failure, others.next(), others.next())
    else {
        return UnsuccessfulElements::default();
    };
    let reason = failure.summary.strip_prefix(&format!("{ended}: ")).unwrap_or(&failure.summary);
    let because = Arc::new(Cause::new(RESTORED, reason));
    let end = ElementsEnd { state: *ended, because, ended_ms: state.time_ms() };
    let ordinals = RangeSet::from_iter([failure.ordinal..=failure.ordinal]);
    UnsuccessfulElements { attempts: Vec::new(), elements: vec![elements(&ordinals, &end)] }
}

fn attempt(fact: AttemptFact, state: TaskState) -> EndedAttempt {
    EndedAttempt {
        ordinal: fact.ordinal,
        number: fact.number,
        fence: fact.fence.0,
        node_id: fact.node.to_bytes(),
        placed_ms: fact.placed_ms,
        outcome: Some(fact.outcome.into()),
        because: fact.because.map(|because| Cause::clone(&because).into()),
        state: state.name().to_owned(),
    }
}

/// `None` if a newer version wrote something that this one does not know.
fn attempt_fact(run: RunId, task: TaskPosition, ended: EndedAttempt) -> Option<AttemptFact> {
    Some(AttemptFact {
        run,
        task,
        ordinal: ended.ordinal,
        number: ended.number,
        fence: Fence(ended.fence),
        node: NodeId::from_bytes(&ended.node_id)?,
        placed_ms: ended.placed_ms,
        outcome: ended.outcome?.try_into().ok()?,
        because: ended.because.map(|because| Arc::new(because.into())),
        state: Some(ended.state.parse().ok()?),
    })
}

fn elements(ordinals: &RangeSet, end: &ElementsEnd) -> EndedElements {
    EndedElements {
        ordinals: proto::ranges(ordinals),
        state: end.state.name().to_owned(),
        because: Some(Cause::clone(&end.because).into()),
        ended_ms: end.ended_ms,
    }
}

fn elements_end(ended: EndedElements) -> Option<(RangeSet, ElementsEnd)> {
    let end = ElementsEnd {
        state: ended.state.parse().ok()?,
        because: Arc::new(ended.because.unwrap_or_default().into()),
        ended_ms: ended.ended_ms,
    };
    Some((proto::element_ranges(&ended.ordinals).collect(), end))
}
