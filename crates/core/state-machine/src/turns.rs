//! Runs that take turns: those of triggers with `in_order` within their job, and those of jobs with the same lock.
//!
//! A chain of `after` would not do: a cancel in its middle would release the rest.

use std::sync::Arc;

use imbl::OrdSet;
use model::{JobId, JobSpec, RunId};

/// The unfinished runs that take turns. It is derived from the runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Turns {
    in_order: OrdSet<(JobId, RunId)>,
    /// The runs that hold a lock of their job, or will.
    with_lock: OrdSet<(Arc<str>, RunId)>,
}

impl Turns {
    pub(crate) fn insert(&mut self, run: RunId, spec: &JobSpec) {
        if let Some(job) = ordered_job(spec) {
            self.in_order.insert((job, run));
        }
        for (name, _) in spec.graph.locks.iter() {
            self.with_lock.insert((name.into(), run));
        }
    }

    pub(crate) fn remove(&mut self, run: RunId, spec: &JobSpec) {
        if let Some(job) = ordered_job(spec) {
            self.in_order.remove(&(job, run));
        }
        for (name, _) in spec.graph.locks.iter() {
            self.with_lock.remove(&(name.into(), run));
        }
    }

    /// The run whose turn it is in the job of `spec`; `None` if `spec` is not in order.
    pub(crate) fn current(&self, spec: &JobSpec) -> Option<RunId> {
        self.current_of(ordered_job(spec)?)
    }

    /// The oldest unfinished run that a trigger of this job has started in order.
    pub(crate) fn current_of(&self, job: JobId) -> Option<RunId> {
        let mut of_job = self.in_order.range((job.clone(), RunId(0))..=(job, RunId::MAX));
        of_job.next().map(|(_, run)| *run)
    }

    /// The runs whose jobs have this lock, oldest first.
    pub(crate) fn with_lock(&self, name: &str) -> impl Iterator<Item = RunId> + use<'_> {
        let name = Arc::<str>::from(name);
        self.with_lock.range((name.clone(), RunId(0))..=(name, RunId::MAX)).map(|(_, run)| *run)
    }

    /// The same for all locks, by their names.
    pub(crate) fn with_locks(&self) -> impl Iterator<Item = (&str, RunId)> {
        self.with_lock.iter().map(|(name, run)| (&**name, *run))
    }

    /// The runs whose turn may have come with the end of a run of `spec`.
    pub(crate) fn after<'a>(&'a self, spec: &'a JobSpec) -> impl Iterator<Item = RunId> {
        let with_lock = spec.graph.locks.iter().flat_map(|(name, _)| self.with_lock(name));
        self.current(spec).into_iter().chain(with_lock)
    }
}

fn ordered_job(spec: &JobSpec) -> Option<JobId> {
    spec.graph.in_order.then(|| JobId::new(&spec.namespace, &spec.name))
}
