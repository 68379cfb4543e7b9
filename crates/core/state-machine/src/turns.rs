//! The runs of triggers with `in_order`, which go one at a time within their job.
//!
//! A chain of `after` would not do: a cancel in its middle would release the rest.

use imbl::OrdSet;
use model::{JobId, JobSpec, RunId};

/// The unfinished runs that have `in_order`, by job. It is derived from the runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Turns(OrdSet<(JobId, RunId)>);

impl Turns {
    pub(crate) fn insert(&mut self, run: RunId, spec: &JobSpec) {
        if let Some(job) = ordered_job(spec) {
            self.0.insert((job, run));
        }
    }

    pub(crate) fn remove(&mut self, run: RunId, spec: &JobSpec) {
        if let Some(job) = ordered_job(spec) {
            self.0.remove(&(job, run));
        }
    }

    /// The run whose turn it is in the job of `spec`; `None` if `spec` takes no turns.
    pub(crate) fn current(&self, spec: &JobSpec) -> Option<RunId> {
        let job = ordered_job(spec)?;
        let mut of_job = self.0.range((job.clone(), RunId(0))..=(job, RunId::MAX));
        of_job.next().map(|(_, run)| *run)
    }
}

fn ordered_job(spec: &JobSpec) -> Option<JobId> {
    spec.graph.in_order.then(|| JobId::new(&spec.namespace, &spec.name))
}
