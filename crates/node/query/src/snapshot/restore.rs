//! Makes the facts for a history that starts with a snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::{AttemptFact, ElementsEnd, Fact, RunFact, RunHead};
use model::{
    Actor, Artifacts, Cause, Ending, Fence, NodeId, Outcome, RangeSet, Results, RunId,
    TaskPosition, TaskState,
};
use proto::record::{
    EndedAttempt, LastAttempt, SnapshotHistory, StateCount, SucceededChild, UnsuccessfulElements,
};
use state_machine::snapshot::UnsuccessfulByTask;
use state_machine::{State, TaskResults, TaskRun, Verdict};

use super::messages::{attempt_fact, elements, elements_end, restored};
use crate::facts::profile;
use crate::live::ended_of;

/// The facts for a history that starts with a snapshot.
pub fn facts(state: &State, mut ended: UnsuccessfulByTask, history: SnapshotHistory) -> Vec<Fact> {
    let mut facts = Facts { all: Vec::new(), attempts: BTreeMap::new(), now_ms: state.time_ms() };
    for LastAttempt { run, task, attempt } in history.attempts {
        facts.attempts.entry((RunId(run), task)).or_default().extend(attempt);
    }
    for (id, run) in state.runs().iter() {
        for (of, task) in run.tasks.iter().zip(0..).filter(|(of, _)| !of.ended.is_empty()) {
            let all = run.spec.tasks[task as usize].ordinals(None);
            let task = EndedTask {
                ordinals: ended_of(Some(of), &all, 0..=u32::MAX),
                succeeded: of.ended.get(&TaskState::Succeeded).copied().unwrap_or(0),
                unsuccessful: ended.remove(&(id, task)).unwrap_or_else(|| first_failure(of, state)),
                kept: of.results.as_deref(),
                id: (id, task),
            };
            facts.add_task(task);
        }
    }
    for child in history.children {
        let run = child.run;
        if facts.add_child(child).is_none() {
            tracing::warn!(target: "node::query", run, "a child in the snapshot cannot be read");
        }
    }
    facts.all
}

struct Facts {
    all: Vec<Fact>,
    /// The last attempts that are still to be added.
    attempts: BTreeMap<(RunId, TaskPosition), Vec<EndedAttempt>>,
    now_ms: u64,
}

/// What is known of the ended elements of a task.
struct EndedTask<'a> {
    id: (RunId, TaskPosition),
    ordinals: RangeSet,
    /// How many of them have succeeded.
    succeeded: u64,
    unsuccessful: UnsuccessfulElements,
    /// What the state has of their results.
    kept: Option<&'a TaskResults>,
}

impl Facts {
    /// Adds one fact for each element: the first that is known of it.
    fn add_task(&mut self, ended: EndedTask<'_>) {
        let EndedTask { id, ordinals: mut left, succeeded, unsuccessful, kept } = ended;
        let (run, task) = id;
        let attempts =
            |all: Vec<EndedAttempt>| all.into_iter().filter_map(|of| attempt_fact(run, task, of));

        self.add_attempts(&mut left, attempts(unsuccessful.attempts));
        for (wanted, end) in unsuccessful.elements.into_iter().filter_map(elements_end) {
            let mut ordinals = RangeSet::new();
            for range in wanted.ranges() {
                ordinals.extend_from(&left, range.clone());
                left.remove_range(range);
            }
            self.all.push(Fact::Elements { run, task, ordinals, end });
        }

        let unknown = left.len().saturating_sub(succeeded);
        let with_results = self.attempts.remove(&id).unwrap_or_default();
        self.add_attempts(&mut left, attempts(with_results));
        if unknown > 0 {
            tracing::warn!(target: "node::query",
                run = run.0,
                unknown,
                "the snapshot does not record which elements of a run did not succeed"
            );
            return;
        }

        self.add_attempts(&mut left, kept.into_iter().flat_map(|kept| stand_ins(run, task, kept)));
        if !left.is_empty() {
            let end = ElementsEnd {
                state: TaskState::Succeeded,
                because: restored(),
                ended_ms: self.now_ms,
            };
            self.all.push(Fact::Elements { run, task, ordinals: left, end });
        }
    }

    fn add_attempts(&mut self, left: &mut RangeSet, attempts: impl Iterator<Item = AttemptFact>) {
        self.all.extend(attempts.filter(|fact| left.remove(fact.ordinal)).map(Fact::Attempt));
    }

    /// `None` if the message is not consistent.
    fn add_child(&mut self, child: SucceededChild) -> Option<()> {
        let SucceededChild { run, job, submitted_ms, started_us, ended_ms, summary, tasks } = child;
        let spec = proto::decode_job(&job).ok().filter(|spec| spec.has_elements())?;
        let count = |of: &StateCount| Some((of.state.parse().ok()?, of.count));
        let counts = tasks.iter().map(|task| task.counts.iter().map(count).collect());
        let counts: Vec<Vec<(TaskState, u64)>> = counts.collect::<Option<_>>()?;
        if counts.len() != spec.tasks.len() {
            return None;
        }

        let run = RunId(run);
        for (task, at) in tasks.into_iter().zip(0..) {
            let succeeded = counts[at as usize].iter().find(|of| of.0 == TaskState::Succeeded);
            self.add_task(EndedTask {
                id: (run, at),
                ordinals: spec.tasks[at as usize].ordinals(None),
                succeeded: succeeded.map_or(0, |(_, count)| *count),
                unsuccessful: task.unsuccessful.unwrap_or_default(),
                kept: None,
            });
        }

        let verdict = Verdict { state: TaskState::Succeeded, exit_code: 0, summary };
        let profile = Arc::new(profile(&spec, verdict, counts));
        let head = RunHead { run, submitted_ms, started_us, ended_ms, profile };
        self.all.push(Fact::Run(Box::new(RunFact { head, job })));
        Some(())
    }
}

/// Attempts that have nothing but the results which the state keeps for other tasks. A snapshot below
/// level 11 has no others, and nor has one of a rerun whose earlier run was purged.
fn stand_ins(
    run: RunId,
    task: TaskPosition,
    kept: &TaskResults,
) -> impl Iterator<Item = AttemptFact> {
    let with_list = kept.list.as_ref().map(|_| &0);
    let ordinals: BTreeSet<u32> =
        kept.results.keys().chain(kept.artifacts.keys()).chain(with_list).copied().collect();

    ordinals.into_iter().map(move |ordinal| {
        let attributes = kept.attributes.get(&ordinal).copied();
        let artifacts = |tree: &[u8; 32]| Artifacts { tree: *tree, attributes, files: 0, bytes: 0 };
        let results = Results {
            result: kept.results.get(&ordinal).cloned(),
            items: kept.list.as_ref().map(|list| list.written().into()),
            artifacts: kept.artifacts.get(&ordinal).map(artifacts),
            ..Results::default()
        };

        let exited = Outcome::from_ending(Ending::Exited { code: 0 });
        AttemptFact {
            run,
            task,
            ordinal,
            number: 1,
            fence: Fence::default(),
            node: NodeId::default(),
            placed_ms: 0,
            outcome: Outcome { results: results.into(), ..exited },
            occupancy: Default::default(),
            because: Some(restored()),
            state: Some(TaskState::Succeeded),
        }
    })
}

/// What the state alone knows, for snapshots of the first release: the first failure, and its final
/// state if it is the only one.
fn first_failure(of: &TaskRun, state: &State) -> UnsuccessfulElements {
    let mut others = of.ended.iter().filter(|(state, _)| state.is_unsuccessful());
    let Some(failure) = &of.first_failure else { return UnsuccessfulElements::default() };
    let [Some((ended, 1)), None] = [others.next(), others.next()] else {
        return UnsuccessfulElements::default();
    };
    let reason = failure.summary.strip_prefix(&format!("{ended}: ")).unwrap_or(&failure.summary);
    let because = Arc::new(Cause::new(Actor::Restore, reason));
    let end = ElementsEnd { state: *ended, because, ended_ms: state.time_ms() };
    let ordinals = RangeSet::from_iter([failure.ordinal..=failure.ordinal]);
    UnsuccessfulElements { attempts: Vec::new(), elements: vec![elements(&ordinals, &end)] }
}
