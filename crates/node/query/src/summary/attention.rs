//! What needs a person: jobs that fail, and tasks that wait for an approval.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use history::RunHead;
use model::{JobId, RunId, TaskState};
use proto::api::RunSummary;

use crate::runs::ended_summary;
use crate::view::View;

const LISTED_MAX: usize = 100;
/// Names that are followed back through history.
const NAMES_MAX: usize = 100_000;

/// A job whose latest runs have not succeeded, or all such runs without a name.
#[derive(Clone, Debug)]
pub struct FailingJob {
    /// `None` for the runs without a name.
    pub job: Option<JobId>,
    /// Whether a job of this name is registered.
    pub is_registered: bool,
    /// The latest of these runs.
    pub latest: RunSummary,
    /// How that has ended.
    pub summary: String,
    /// Their number.
    pub failures: u64,
    /// When the first of them ended, Unix milliseconds.
    pub since_ms: u64,
    /// The run before them, which has succeeded.
    pub last_success: Option<RunId>,
}

/// Finds failing jobs in ended runs, which it has to get latest first.
pub(super) struct Failures<'a> {
    view: &'a View,
    /// An earlier failure counts only while its job is registered.
    since_ms: u64,
    /// `None` for a job that is well.
    jobs: BTreeMap<Option<JobId>, Option<FailingJob>>,
    repeated: BTreeSet<u64>,
}

impl Failures<'_> {
    pub(super) fn new(view: &View, since_ms: u64) -> Failures<'_> {
        Failures { view, since_ms, jobs: BTreeMap::new(), repeated: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, head: &RunHead) {
        let profile = &head.profile;
        let is_recent = head.ended_ms >= self.since_ms;
        let has_failed = profile.state.is_unsuccessful();
        if profile.rerun_of > 0 {
            self.repeated.insert(profile.rerun_of);
        }

        // A failed run without a name needs attention until somebody reruns it.
        let is_open = has_failed && is_recent && !self.repeated.contains(&head.run.0);
        if profile.state == TaskState::Canceled || profile.name.is_empty() && !is_open {
            return;
        }

        let job = (!profile.name.is_empty()).then(|| JobId::new(&profile.namespace, &profile.name));
        let has_room = self.jobs.len() < NAMES_MAX;
        match self.jobs.get_mut(&job) {
            Some(Some(failing)) if failing.last_success.is_none() && has_failed => {
                failing.failures += 1;
                failing.since_ms = head.ended_ms;
            }
            Some(Some(failing)) => _ = failing.last_success.get_or_insert(head.run),
            None if has_room => {
                let is_registered =
                    job.as_ref().is_some_and(|job| self.view.state.jobs().get(job).is_some());
                let failing = (has_failed && (is_recent || is_registered)).then(|| FailingJob {
                    job: job.clone(),
                    is_registered,
                    latest: ended_summary(head),
                    summary: profile.summary.clone(),
                    failures: 1,
                    since_ms: head.ended_ms,
                    last_success: None,
                });
                self.jobs.insert(job, failing);
            }
            Some(None) | None => {}
        }
    }

    /// Registered jobs first, and among those the latest failure.
    pub(super) fn finish(self) -> Vec<FailingJob> {
        let mut failing: Vec<_> = self.jobs.into_values().flatten().collect();
        failing.sort_by_key(|one| Reverse((one.is_registered, one.latest.run)));
        failing.truncate(LISTED_MAX);
        failing
    }
}

/// A task that waits for nothing but a person.
#[derive(Clone, Debug)]
pub struct Approval {
    /// Its run.
    pub run: RunId,
    /// The name of that; empty if it has none.
    pub name: String,
    /// The owner of that.
    pub owner: String,
    /// Its own name.
    pub task: String,
    /// What the person is asked; it may be empty.
    pub question: String,
    /// Since when it waits, Unix milliseconds.
    pub since_ms: u64,
    /// Who has started its run.
    pub actor: String,
    /// Who may give it, if it names them.
    pub approvers: Option<Box<model::Approvers>>,
}

/// Those of the oldest runs.
pub(super) fn approvals(view: &View) -> Vec<Approval> {
    let of_runs = view.state.runs().graphs().flat_map(|(id, run)| {
        let tasks =
            run.spec.tasks.iter().zip(0..).filter(move |(_, task)| run.awaits_approval(*task));
        tasks.map(move |(spec, task)| Approval {
            run: id,
            name: run.spec.name.clone(),
            owner: run.spec.owner.clone(),
            task: spec.name.clone(),
            actor: run.spec.actor.clone(),
            approvers: spec.graph.approvers.clone(),
            question: spec.graph.approval.as_deref().unwrap_or_default().to_owned(),
            since_ms: run.tasks[task as usize].ready_ms.unwrap_or(run.submitted_ms),
        })
    });
    of_runs.take(LISTED_MAX).collect()
}
