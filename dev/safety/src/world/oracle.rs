//! The expected state of the cluster: a separate machine that applies each entry as soon as it is
//! durable, and what clients and checks need to know beside it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Attempt, Element, JobSpec, NodeId, Outcome, Resources, RunId, TaskState};
use proto::record::command::Kind;
use reactor::control::RequestId;
use state_machine::{Answer, State};

use super::clock::Moment;
use super::retry_counts::RetryCounts;
use super::schedules::{Ledger, LockSizes, Taken};
use super::task;

/// The deadline of a task: when it is, the run and the task, and whether it ends all elements or
/// only those that were never placed.
type Deadline = (u64, RunId, u32, bool);

#[derive(Clone, Debug, Default)]
pub(super) struct Oracle {
    pub(super) state: State,
    pub(super) runs: BTreeMap<RunId, Run>,
    /// The run that each idempotency key has created, and the payload.
    keys: BTreeMap<String, (RunId, u64)>,
    /// Requests that were applied.
    pub(super) applied: BTreeSet<RequestId>,
    /// Requests whose client was told that they were not and will not be applied.
    pub(super) reported_undone: BTreeSet<RequestId>,
    /// The latest attempt of each placed element, and its incarnation.
    pub(super) placed: BTreeMap<Element, (u32, u16)>,
    /// The failures and losses of each element so far.
    pub(super) tries: BTreeMap<Element, RetryCounts>,
    /// The deadlines that have not passed yet.
    pub(super) deadlines: BTreeSet<Deadline>,
    /// Attempts that ended with the loss or removal of their node.
    pub(super) lost_with_node: BTreeSet<Attempt>,
    /// The state before the last entry.
    pub(super) before: State,
    /// Since when each unavailable node has taken no work, by name.
    pub(super) unavailable: BTreeMap<String, Moment>,
    /// Nodes that must not be given work.
    pub(super) drained: BTreeSet<NodeId>,
    /// Attempts that were stopped to run again: for a drain, a higher priority or their gang.
    pub(super) interrupted: BTreeSet<Attempt>,
    /// Those of them that run again however they end, because a client has asked for it.
    pub(super) requeued: BTreeSet<Attempt>,
    /// The attempts for which a signal was committed.
    pub(super) signaled: BTreeSet<Attempt>,
    /// The recorded outcome of each attempt.
    pub(super) outcomes: BTreeMap<Attempt, Outcome>,
    /// Those of members of gangs, which are recorded before their attempts end.
    pub(super) succeeded_members: BTreeMap<Attempt, Outcome>,
    /// What each owner had after its last placement.
    pub(super) held: BTreeMap<String, Resources>,
    pub(super) ledger: Ledger,
    pub(super) lock_sizes: LockSizes,
    pub(super) taken: Taken,
}

#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) spec: Arc<JobSpec>,
    pub(super) submitted: Moment,
    pub(super) ended: BTreeMap<Element, TaskState>,
    pub(super) stopping: BTreeSet<Element>,
    /// By task: the number of failed elements.
    pub(super) failed: BTreeMap<u32, u64>,
    /// Tasks in which more elements have failed than allowed.
    pub(super) given_up: BTreeSet<u32>,
    /// Its children that have not ended.
    pub(super) children: BTreeSet<RunId>,
    pub(super) over: bool,
}

impl Run {
    pub(super) fn new(spec: Arc<JobSpec>, submitted: Moment) -> Run {
        Run {
            spec,
            submitted,
            ended: BTreeMap::new(),
            stopping: BTreeSet::new(),
            failed: BTreeMap::new(),
            given_up: BTreeSet::new(),
            children: BTreeSet::new(),
            over: false,
        }
    }
}

impl Oracle {
    /// Moves what counts from an instant with the cluster's time.
    pub(super) fn shift(&mut self, by_ms: i64) {
        let shift =
            |moment: &mut Moment| moment.stamp_ms = moment.stamp_ms.saturating_add_signed(by_ms);
        self.runs.values_mut().for_each(|run| shift(&mut run.submitted));
        self.unavailable.values_mut().for_each(shift);
        self.tries
            .values_mut()
            .filter_map(|tries| tries.waits.as_mut())
            .for_each(|(since, _)| shift(since));
        for (_, at_ms) in self.taken.values_mut() {
            *at_ms = at_ms.saturating_add_signed(by_ms);
        }
        let deadlines = std::mem::take(&mut self.deadlines).into_iter();
        self.deadlines = deadlines
            .map(|(at_ms, run, task, all)| (at_ms.saturating_add_signed(by_ms), run, task, all))
            .collect();
    }

    pub(super) fn runs(&self) -> u64 {
        self.runs.len() as u64
    }

    pub(super) fn elements_ended(&self) -> u64 {
        self.runs.values().map(|run| run.ended.len() as u64).sum()
    }

    pub(super) fn is_applied(&self, id: RequestId) -> bool {
        self.applied.contains(&id)
    }

    pub(super) fn has_run(&self, run: RunId) -> bool {
        self.runs.contains_key(&run)
    }

    /// The run whose task has submitted this one.
    pub(super) fn parent_of(&mut self, child: RunId) -> Option<&mut Run> {
        let parent = self.runs.get(&child)?.spec.graph.parent?;
        self.runs.get_mut(&parent.attempt.element.run)
    }

    pub(super) fn outcome(&self, attempt: Attempt) -> Option<&Outcome> {
        // A member that has succeeded ends with its gang.
        self.outcomes.get(&attempt).or_else(|| self.succeeded_members.get(&attempt))
    }

    /// Whether there was ever a run of a job with this name.
    pub(super) fn had_named(&self, name: &str) -> bool {
        self.runs.values().any(|run| run.spec.name == name)
    }

    /// Whether the key has created this run, and its payload satisfies `is`.
    pub(super) fn key_is_of(&self, key: &str, run: RunId, is: impl Fn(u64) -> bool) -> bool {
        self.keys.get(key).is_some_and(|(made, payload)| *made == run && is(*payload))
    }

    /// The latest runs. There is at least one.
    pub(super) fn latest(&self, count: usize) -> Vec<RunId> {
        self.runs.keys().rev().take(count).copied().collect()
    }

    /// Runs with elements that will not end until they are cancelled.
    pub(super) fn need_cancel(&self, nodes: &[Resources]) -> Vec<RunId> {
        let needs = |run: &state_machine::Run| {
            run.tasks.iter().zip(&run.spec.tasks).any(|(task, spec)| {
                let left = !task.queued.is_empty() || task.live.values().any(|l| l.stop.is_none());
                let is_stuck = || task::is_stuck(&self.state, &run.spec, spec, nodes);
                left && task::needs_cancel(spec, nodes) || !task.queued.is_empty() && is_stuck()
            })
        };
        (self.state.runs().iter()).filter(|(_, run)| needs(run)).map(|(id, _)| id).collect()
    }

    /// Runs that are not over, or in which some elements have not ended.
    pub(super) fn unfinished(&self) -> Vec<RunId> {
        let whole = |run: &Run| {
            let count = |spec: &model::TaskSpec| u64::from(spec.indices().count());
            run.over && run.spec.tasks.iter().map(count).sum::<u64>() == run.ended.len() as u64
        };
        self.runs.iter().filter(|(_, run)| !whole(run)).map(|(id, _)| *id).collect()
    }

    pub(super) fn submitted(&mut self, kind: &Kind, answer: &Answer) -> Option<String> {
        let (Kind::SubmitJob(submit), Answer::Submitted { run, already_existed }) = (kind, answer)
        else {
            return None;
        };
        let key = &submit.idempotency_key;
        let payload = submit.payload_hash.as_slice().try_into().map_or(0, u64::from_be_bytes);
        if key.is_empty() {
            // A child may be found again by its digest.
            return (*already_existed && submit.digest.is_empty())
                .then(|| format!("run {run} is said to have existed without a key"));
        }
        match self.keys.get(key) {
            Some(made) if *already_existed && *made == (*run, payload) => None,
            None if !*already_existed => {
                self.keys.insert(key.clone(), (*run, payload));
                None
            }
            made => Some(format!("key `{key}` has made {made:?} and now {answer:?}")),
        }
    }

    /// Records a cancellation. None of the cancelled elements may be placed again.
    pub(super) fn canceled(&mut self, kind: &Kind, answer: &Answer) {
        let (Kind::Cancel(cancel), Answer::Canceled { .. }) = (kind, answer) else { return };
        let Some(run) = self.runs.get_mut(&RunId(cancel.run)) else { return };
        for (at, spec) in run.spec.tasks.iter().enumerate() {
            let task = at as u32;
            let is_whole = cancel.task.is_none() && cancel.ordinals.is_empty();
            if cancel.task.is_some_and(|only| only != task) || (is_whole && spec.graph.is_finally) {
                continue;
            }
            let named = |ordinal: &u32| {
                let hit = |r: &proto::record::Range| (r.first..=r.last).contains(ordinal);
                cancel.ordinals.is_empty() || cancel.ordinals.iter().any(hit)
            };
            let element = |ordinal| {
                let index = spec.indices().index(ordinal);
                Element { run: RunId(cancel.run), task, index }
            };
            run.stopping.extend((0..spec.indices().count()).filter(named).map(element));
        }
    }

    pub(super) fn run_ends(&mut self, run: RunId) {
        self.runs.entry(run).and_modify(|run| run.over = true);
        if let Some(parent) = self.parent_of(run) {
            parent.children.remove(&run);
        }
    }

    pub(super) fn element_ends(&mut self, element: Element, state: TaskState) -> Option<String> {
        let run = self.runs.get_mut(&element.run)?;
        let before = run.ended.insert(element, state);
        before.map(|before| format!("{element:?} ended as {before} and now as {state}"))
    }

    pub(super) fn assigned(&mut self, attempt: Attempt, of: u16) -> Option<String> {
        let element = attempt.element;
        let (before, _) = self.placed.insert(element, (attempt.number, of)).unwrap_or_default();
        if before + 1 != attempt.number {
            return Some(format!("{attempt} is placed after attempt {before}"));
        }
        if before > 0 && !self.outcomes.contains_key(&Attempt { element, number: before }) {
            return Some(format!("{attempt} is placed before attempt {before} has ended"));
        }
        let run = self.runs.get(&element.run)?;
        if let Some(state) = run.ended.get(&element) {
            return Some(format!("{element:?} is placed although it has ended as {state}"));
        }
        run.stopping
            .contains(&element)
            .then(|| format!("{element:?} is placed although its stop is acknowledged"))
    }
}
