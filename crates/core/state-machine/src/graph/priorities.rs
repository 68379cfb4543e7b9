//! The priority of a child whose owner may not have the default one.

use model::{Element, JobSpec, TaskSpec};

use crate::state::State;

impl State {
    /// Gives the tasks of a child the priority of its parent, if they have the default and the quota of
    /// their owner refuses that. Returns whether any has changed.
    pub fn lower_child_priorities(&self, job: &mut JobSpec) -> bool {
        let lower = job.graph.parent.and_then(|parent| {
            let highest = self.sharing.quota(&job.owner)?.priority?;
            let Element { run, task, .. } = parent.attempt.element;
            let of_parent = self.run(run)?.spec.tasks.get(task as usize)?.priority;
            (highest < TaskSpec::PRIORITY_DEFAULT).then_some(of_parent.min(highest))
        });
        let Some(lower) = lower else { return false };
        let tasks = job.tasks.iter_mut().filter(|task| task.priority == TaskSpec::PRIORITY_DEFAULT);
        tasks.map(|task| task.priority = lower).count() > 0
    }
}
