//! What needs a person: jobs that fail, and tasks that wait for an approval.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use history::{History, RunFilter, RunHead};
use model::{JobId, RunId, TaskState};
use proto::api::RunSummary;

use crate::names::is_of_registered_job;
use crate::runs::ended_summary;
use crate::view::View;

const LISTED_MAX: usize = 100;
/// Names that are followed back through history.
const NAMES_MAX: usize = 100_000;
/// The latest runs that are scanned for the results of many jobs at once.
const SCANNED_MAX: usize = 500_000;
/// The scan ends when only this many jobs are left, since the index of names finds theirs faster.
const FEW_JOBS: usize = 20;
/// Jobs that are followed in the index of names, and the runs that are read of all of them together.
const FOLLOWED_JOBS_MAX: usize = 200;
const FOLLOWED_RUNS_MAX: usize = 2_000;

/// A job whose latest runs have not succeeded, or all such runs without a name.
#[derive(Clone, Debug)]
pub struct FailingJob {
    /// `None` for the runs without a name.
    pub job: Option<JobId>,
    /// Whether these are the runs of a registered job.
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

/// The failing jobs, and whether all of their failures are counted. `recent` has the unsuccessful
/// runs and the reruns that have ended since `since_ms`, latest first.
pub(super) fn failing_jobs(
    view: &View,
    history: &History,
    since_ms: u64,
    recent: &[RunHead],
) -> (Vec<FailingJob>, bool) {
    let mut failures = Failures::new(view, history, since_ms);
    failures.repeated.extend(recent.iter().map(|head| head.profile.rerun_of));

    // These jobs may be failing. Each is followed back to its latest success.
    let registered = view.state.jobs().iter();
    let mut open: BTreeSet<Series> =
        registered.map(|(id, _)| Series { job: id.clone(), owner: None }).collect();
    for head in recent {
        match failures.series_of(head) {
            Some(job) => _ = open.insert(job),
            None => failures.add(head),
        }
    }

    let mut is_whole = true;
    if let Some(before) = failures.scan(&mut open) {
        is_whole = open.len() <= FOLLOWED_JOBS_MAX;
        let runs_max = FOLLOWED_RUNS_MAX / open.len().clamp(1, FOLLOWED_JOBS_MAX);
        for job in open.iter().take(FOLLOWED_JOBS_MAX) {
            is_whole &= failures.follow(job, before, runs_max);
        }
    }
    (failures.finish(), is_whole)
}

/// Runs with one name, among which a success ends the failures before it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    job: JobId,
    /// `None` for the runs of the registered job and of its owner. Everybody else has their own series.
    owner: Option<String>,
}

/// Finds failing jobs in ended runs. It has to get the runs of each job latest first.
struct Failures<'a> {
    view: &'a View,
    history: &'a History,
    /// An earlier failure counts only while its job is registered.
    since_ms: u64,
    /// `None` for a job that is well.
    jobs: BTreeMap<Option<Series>, Option<FailingJob>>,
    repeated: BTreeSet<u64>,
}

impl<'a> Failures<'a> {
    fn new(view: &'a View, history: &'a History, since_ms: u64) -> Failures<'a> {
        Failures { view, history, since_ms, jobs: BTreeMap::new(), repeated: BTreeSet::new() }
    }

    /// `None` for a run without a name.
    fn series_of(&self, head: &RunHead) -> Option<Series> {
        let profile = &head.profile;
        if profile.name.is_empty() {
            return None;
        }

        let job = JobId::new(&profile.namespace, &profile.name);
        let is_of_job = self.view.state.jobs().get(&job).is_some_and(|registered| {
            *registered.owner == *profile.owner
                || is_of_registered_job(self.view, self.history, head.run)
        });
        Some(Series { job, owner: (!is_of_job).then(|| profile.owner.clone()) })
    }

    /// Goes through the latest runs of all jobs, and removes from `open` those that need no earlier
    /// run. Returns the last run that it has seen, unless it has seen all.
    fn scan(&mut self, open: &mut BTreeSet<Series>) -> Option<RunId> {
        let history = self.history;
        let mut last = RunId::MAX;
        for (scanned, head) in history.runs(&RunFilter::default()).flatten().enumerate() {
            let is_enough = open.len() <= FEW_JOBS && head.ended_ms < self.since_ms;
            if open.is_empty() || is_enough || scanned >= SCANNED_MAX {
                return Some(last);
            }

            last = head.run;
            // The name is checked first, because finding the series may read the job of the run.
            let job = JobId::new(&head.profile.namespace, &head.profile.name);
            let first = Series { job, owner: None };
            if open.range(&first..).next().is_some_and(|series| series.job == first.job)
                && let Some(job) = self.series_of(&head)
                && open.contains(&job)
            {
                self.add(&head);
                if self.is_settled(&job) {
                    open.remove(&job);
                }
            }
        }
        None
    }

    /// Adds up to `runs_max` earlier runs of a job; returns whether those were enough.
    fn follow(&mut self, series: &Series, mut before: RunId, runs_max: usize) -> bool {
        let filter = RunFilter {
            name: Some(series.job.name().to_owned()),
            namespace: Some(series.job.namespace().to_owned()),
            owner: series.owner.clone(),
            ..RunFilter::default()
        };

        // One run is usually enough, so the pages begin small and double.
        let mut requested = 0;
        while requested < runs_max {
            let limit = requested.clamp(1, runs_max - requested);
            requested += limit;
            let page = self.history.list(&filter, before, limit);
            for head in &page.heads {
                if self.series_of(head).as_ref() == Some(series) {
                    self.add(head);
                }
            }
            match page.next {
                Some(next) if !self.is_settled(series) => before = next,
                _ => return true,
            }
        }
        false
    }

    /// Whether earlier runs of a job cannot change its result.
    fn is_settled(&self, job: &Series) -> bool {
        match self.jobs.get(&Some(job.clone())) {
            Some(Some(failing)) => failing.last_success.is_some(),
            Some(None) => true,
            None => false,
        }
    }

    fn add(&mut self, head: &RunHead) {
        let profile = &head.profile;
        let is_recent = head.ended_ms >= self.since_ms;
        let has_failed = profile.state.is_unsuccessful();

        // A failed run without a name needs attention until somebody reruns it.
        let is_open = has_failed && is_recent && !self.repeated.contains(&head.run.0);
        if profile.state == TaskState::Canceled || profile.name.is_empty() && !is_open {
            return;
        }

        let job = self.series_of(head);
        let has_room = self.jobs.len() < NAMES_MAX;
        match self.jobs.get_mut(&job) {
            Some(Some(failing)) if failing.last_success.is_none() && has_failed => {
                failing.failures += 1;
                failing.since_ms = head.ended_ms;
            }
            Some(Some(failing)) => _ = failing.last_success.get_or_insert(head.run),
            None if has_room => {
                let is_registered = job.as_ref().is_some_and(|series| series.owner.is_none());
                let failing = (has_failed && (is_recent || is_registered)).then(|| FailingJob {
                    job: job.as_ref().map(|series| series.job.clone()),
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
    fn finish(self) -> Vec<FailingJob> {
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
