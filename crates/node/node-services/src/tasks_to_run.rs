//! The tasks of a job that the cluster has to be able to run.
//!
//! A rerun must not be refused because the node, the lock or the files of a task that it does not
//! repeat are gone.

use model::{JobSpec, TaskSpec};
use proto::record::Rerun;

/// All tasks of a job, or those of which a rerun repeats something.
#[derive(Clone, Copy)]
pub(crate) struct TasksToRun<'a> {
    pub(crate) spec: &'a JobSpec,
    pub(crate) rerun: Option<&'a Rerun>,
}

impl<'a> TasksToRun<'a> {
    pub(crate) fn all(spec: &'a JobSpec) -> TasksToRun<'a> {
        TasksToRun { spec, rerun: None }
    }

    /// Each task with its position in the job.
    pub(crate) fn iter(self) -> impl Iterator<Item = (usize, &'a TaskSpec)> {
        (0..self.spec.tasks.len()).filter_map(move |at| {
            let repeated = self.rerun.and_then(|rerun| rerun.tasks.get(at));
            repeated
                .is_none_or(|task| !task.ordinals.is_empty())
                .then(|| (at, &self.spec.tasks[at]))
        })
    }
}
