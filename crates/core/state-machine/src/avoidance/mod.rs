//! Keeps a task away from a node on which it keeps failing (`docs/adr/0057-failing-nodes.md`).
//!
//! From its first failure on, a task has a *track record*. For that task, each node is in one of
//! these states:
//!
//! ```text
//!        failures in a row           there is a better node             pause is over
//!  good ──────────────────> failing ─────────────────────────> avoided ──────────────> due for trial
//!   ^                                                           │   ^                        │
//!   └────────── an attempt succeeds, or the trial lasts ────────┘   └─ one element is placed ┘
//! ```
//!
//! The conclusions are drawn at the end of each batch, and become a part of the task's shape in the
//! queue. They only guide the planner: no command is refused because of them.

mod directories;
mod ends;
pub(crate) mod snapshot;

use std::sync::Arc;

use model::{NodeId, RunId, TaskPosition, level};

pub(crate) use ends::{grant_gang_another_start, note_end};

use crate::context::Context;
use crate::fit::{Demand, Room};
use crate::queue::{QueuedTask, Suspects, timeout_ms};
use crate::run::Run;
use crate::state::State;
use crate::track_records::{Scope, Subject, TrackRecord};

/// The most track records of registered jobs. Those of other runs end with their run.
const JOB_RECORDS_MAX: usize = 1024;
/// The most runs, and the most attempts, that are searched for one that is placed on a good node.
const SEARCHED_MAX: usize = 4096;
/// The smallest array or graph that waits for a node on which it has not been tried. Less is cheap
/// to rerun.
const COMPARED_ELEMENTS_MIN: u32 = 10;

impl State {
    /// The nodes on which a task keeps failing; `None` if there are none.
    pub fn suspects(&self, task: QueuedTask) -> Option<&Arc<Suspects>> {
        self.track_records.of_tasks.get(&task)
    }

    /// The tasks of a run that keep failing on some node.
    pub fn tasks_with_suspects(&self, run: RunId) -> impl Iterator<Item = TaskPosition> {
        let tasks = self.track_records.of_tasks.range((run, 0)..=(run, TaskPosition::MAX));
        tasks.map(|((_, position), _)| *position)
    }

    /// Each node that a task avoids, with the run of that task.
    pub fn avoided_nodes(&self) -> impl Iterator<Item = (RunId, NodeId)> {
        let tasks = self.track_records.of_tasks.iter();
        tasks.flat_map(|(task, suspects)| suspects.avoided.iter().map(move |node| (task.0, *node)))
    }

    /// If a task avoids the node: how often it has failed there in a row, and when the node's pause
    /// or trial ends, in Unix milliseconds.
    pub fn avoids(&self, task: QueuedTask, node: NodeId) -> Option<(u32, u64)> {
        let (id, position) = task;
        self.suspects(task)?.avoided.binary_search(&node).ok()?;
        let run = self.run(id)?;
        let on_node =
            self.track_records.records.get(&Subject::of(id, &run, position))?.nodes.get(&node)?;
        Some((on_node.streak, on_node.until_ms))
    }
}

/// Gives a new run of a registered job what the earlier runs have found out.
pub(crate) fn begin_run(state: &mut State, context: &mut Context, id: RunId) {
    if state.track_records.records.is_empty() {
        return;
    }
    let Some(run) = state.run(id) else { return };
    for subject in state.track_records.subjects_of(id, &run) {
        if subject.is_in(id, &run) {
            forget_hopeless_starts(state, context, &subject);
            let suspects = state.track_records.records[&subject].suspects.clone();
            reshape(state, &run, (id, subject.task), suspects);
            context.unreviewed.insert(subject);
        }
    }
}

/// Forgets the failed starts of a task that has found no node on which it works. Its directory or its program may have
/// been installed since, so the record must not keep a new run from trying each node again.
fn forget_hopeless_starts(state: &mut State, context: &Context, subject: &Subject) {
    if context.level < level::SHARED_DIRECTORIES {
        return;
    }
    let failing = state.track_records.records[subject].failing_nodes();
    if has_better_node(state, subject, &failing) {
        return;
    }

    if let Some(record) = state.track_records.records.get_mut(subject) {
        record.forget_failed_starts();
    }
    let suspects = find_suspects(state, subject, context.now_ms);
    set_suspects(state, subject, suspects);
}

/// Notes a placement. It may be a trial, or the first sign that the task works on another node.
pub(crate) fn note_placed(
    state: &mut State,
    context: &mut Context,
    task: QueuedTask,
    node: NodeId,
) {
    let (id, position) = task;
    let Some(suspects) = state.suspects(task) else { return };
    let is_trial = suspects.due_for_trial.contains(&node);
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let subject = Subject::of(id, run, position);

    if is_trial
        && let Some(record) = state.track_records.records.get_mut(&subject)
        && let Some(on_node) = record.nodes.get_mut(&node)
        && on_node.streak > 0
    {
        on_node.begin_trial(context.now_ms);
    }
    context.unreviewed.insert(subject);
}

/// Draws the conclusions from a batch.
pub(crate) fn review(state: &mut State, context: &mut Context) {
    let mut subjects = std::mem::take(&mut context.unreviewed);
    subjects.extend(state.track_records.avoiding.iter().cloned());

    for subject in subjects {
        let Some(record) = state.track_records.records.get_mut(&subject) else { continue };
        record.expire(context.now_ms, |node| state.nodes.contains_key(&node));
        let suspects = find_suspects(state, &subject, context.now_ms);
        set_suspects(state, &subject, suspects);
    }
}

fn find_suspects(state: &State, subject: &Subject, now_ms: u64) -> Option<Suspects> {
    let record = state.track_records.records.get(subject)?;
    let failing = record.failing_nodes();
    if failing.is_empty() {
        return None;
    }
    if !has_better_node(state, subject, &failing) {
        return Some(Suspects { failing, ..Suspects::default() });
    }

    let is_paused = |node: &NodeId| record.nodes[node].until_ms > now_ms;
    let (avoided, due_for_trial) = failing.iter().copied().partition(is_paused);
    Some(Suspects { failing, avoided, due_for_trial })
}

/// Whether the task has succeeded or is placed on a node that is not among the sorted `failing` ones,
/// and that can still take its elements.
///
/// An attempt counts from its placement. A bad node could end thousands of elements before the
/// first success, or even the first start, is reported from another.
///
/// In a busy cluster only the bad node has room, so the task cannot show that it works elsewhere.
/// For an array or a graph, a node that it has not tried therefore counts too, for a limited time.
fn has_better_node(state: &State, subject: &Subject, failing: &[NodeId]) -> bool {
    let Some(record) = state.track_records.records.get(subject) else { return false };
    let Some((_, run)) = subject.runs(state).next() else { return false };
    let spec = &run.spec.tasks[subject.task as usize];
    let requirements = spec.requirements();
    let demand = Demand::new(&run.spec, spec, requirements.as_deref());

    let with_success =
        record.nodes.iter().filter(|(_, node)| node.succeeded > 0).map(|(id, _)| *id);
    let runs = subject.possible_runs(state).take(SEARCHED_MAX);
    let with_attempt = runs
        .filter_map(|id| state.runs.get_if_decoded(id).filter(|run| subject.is_in(id, run)))
        .flat_map(|run| run.tasks[subject.task as usize].live.values())
        .map(|live| live.node)
        .take(SEARCHED_MAX);

    let is_large = spec.indices().count() >= COMPARED_ELEMENTS_MIN
        || run.spec.tasks.len() >= COMPARED_ELEMENTS_MIN as usize;
    let untried_max = if is_large && record.may_wait_for_comparison() { SEARCHED_MAX } else { 0 };
    let untried = state
        .nodes
        .values()
        .take(untried_max)
        .filter(|node| !node.is_overflow())
        .map(|node| node.id);

    with_success
        .chain(with_attempt)
        .chain(untried)
        .filter(|id| failing.binary_search(id).is_err())
        .filter_map(|id| state.node(id))
        .any(|node| node.takes_work_like(spec) && Room::empty(node).fit(&demand, 1).is_ok())
}

/// Stores the suspects of a subject, and updates the indexes and the queue.
fn set_suspects(state: &mut State, subject: &Subject, suspects: Option<Suspects>) {
    let Some(record) = state.track_records.records.get_mut(subject) else { return };
    if record.suspects.as_deref() == suspects.as_ref() {
        return;
    }
    let suspects = suspects.map(Arc::new);
    record.suspects.clone_from(&suspects);

    if suspects.as_ref().is_some_and(|suspects| !suspects.avoided.is_empty()) {
        state.track_records.avoiding.insert(subject.clone());
    } else {
        state.track_records.avoiding.remove(subject);
    }
    for id in subject.possible_runs(state).collect::<Vec<_>>() {
        if let Some(run) = state.run(id).filter(|run| subject.is_in(id, run)) {
            reshape(state, &run, (id, subject.task), suspects.clone());
        }
    }
}

/// Gives one task other suspects, and moves it to its new shape if it is queued.
fn reshape(state: &mut State, run: &Run, task: QueuedTask, suspects: Option<Arc<Suspects>>) {
    let old_shape = state.shape(run, task);
    match suspects {
        Some(suspects) => state.track_records.of_tasks.insert(task, suspects),
        None => state.track_records.of_tasks.remove(&task),
    };

    if state.queue.remove(&old_shape, task) {
        let shape = state.shape(run, task);
        state.queue.insert(shape, task, timeout_ms(&run.spec.tasks[task.1 as usize]));
    }
}

/// Returns the track record of a subject. A new one may replace that of the registered job whose
/// failures are the oldest.
fn open_record<'a>(state: &'a mut State, subject: &Subject) -> &'a mut TrackRecord {
    let is_job = |subject: &Subject| matches!(subject.scope, Scope::Job { .. });
    let records = &state.track_records.records;
    if is_job(subject) && !records.contains_key(subject) {
        let of_jobs = || records.iter().take_while(|(other, _)| is_job(other));
        if of_jobs().count() >= JOB_RECORDS_MAX
            && let Some((oldest, _)) = of_jobs().min_by_key(|(_, record)| record.last_change_ms())
        {
            let oldest = oldest.clone();
            set_suspects(state, &oldest, None);
            state.track_records.records.remove(&oldest);
        }
    }
    state.track_records.records.entry(subject.clone()).or_default()
}

impl Subject {
    /// The unfinished runs with this task, the oldest first.
    fn runs(&self, state: &State) -> impl Iterator<Item = (RunId, Arc<Run>)> {
        let runs = self.possible_runs(state).filter_map(|id| Some((id, state.run(id)?)));
        runs.filter(|(id, run)| self.is_in(*id, run))
    }

    /// A superset of [`Subject::runs`] that is found without decoding any run.
    fn possible_runs<'a>(&self, state: &'a State) -> Box<dyn Iterator<Item = RunId> + 'a> {
        match &self.scope {
            Scope::Run(id) => Box::new(std::iter::once(*id)),
            Scope::Job { name, .. } => {
                let named =
                    state.names.range((name.clone(), RunId(0))..=(name.clone(), RunId::MAX));
                Box::new(named.map(|(_, id)| *id))
            }
        }
    }
}
