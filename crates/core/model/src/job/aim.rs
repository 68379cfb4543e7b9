//! Aims a job at some nodes when it is started.
//!
//! If the job has tasks that run on each node, only those are aimed. Its other tasks, such as one that tells a load
//! balancer, stay where the job says.

use super::{JobSpec, TaskSpec};

/// Where one run of a job goes. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aim {
    /// The names or ids of nodes; empty for those of the job.
    pub nodes: Vec<String>,
    /// Whether the aimed tasks may run on a node that is drained.
    pub allow_drained: bool,
}

impl JobSpec {
    /// The tasks that an [`Aim`] applies to.
    pub fn aimed_tasks(&self) -> impl Iterator<Item = &TaskSpec> {
        let has_each_node = self.has_task_on_each_node();
        self.tasks.iter().filter(move |task| task.is_aimed(has_each_node))
    }

    /// Replaces the nodes that the aimed tasks name. Their constraints stay.
    pub fn aim(&mut self, aim: &Aim) {
        let has_each_node = self.has_task_on_each_node();
        for task in self.tasks.iter_mut().filter(|task| task.is_aimed(has_each_node)) {
            if !aim.nodes.is_empty() {
                task.nodes.names.clone_from(&aim.nodes);
                // Whoever names a node wants the task to run there, so its absence is no success.
                if let Some(each) = &mut task.each_node {
                    each.allow_absent = false;
                }
            }
            if aim.allow_drained {
                task.nodes.allow_drained = true;
            }
        }
        if let Some(source) = &mut self.source {
            source.nodes.clone_from(&aim.nodes);
        }
    }

    /// The nodes that its run was aimed at; empty if it runs where its job says.
    pub fn aimed_at(&self) -> &[String] {
        self.source.as_ref().map_or(&[], |source| &source.nodes)
    }

    /// Whether any of its tasks may run on a node that is drained.
    pub fn allows_drained(&self) -> bool {
        self.tasks.iter().any(|task| task.nodes.allow_drained)
    }

    fn has_task_on_each_node(&self) -> bool {
        self.tasks.iter().any(|task| task.each_node.is_some())
    }
}

impl TaskSpec {
    /// Whether it has no choice of nodes: it runs on each, or names no more than it needs at once.
    pub fn is_pinned(&self) -> bool {
        let named = self.nodes.names.len() as u64;
        self.each_node.is_some() || (1..=self.at_once()).contains(&named)
    }

    /// Whether it is pinned and has no files of its own. Only such a task starts on a disk that is nearly
    /// full: it cannot go elsewhere, and it may be what frees the disk.
    pub fn may_use_disk_reserve(&self) -> bool {
        self.is_pinned() && !self.has_own_files() && self.checkpoint.is_none()
    }

    fn is_aimed(&self, job_has_each_node: bool) -> bool {
        if job_has_each_node { self.each_node.is_some() } else { !self.is_gate() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EachNode;

    fn names_after_aim(each_node: [bool; 2]) -> Vec<Vec<String>> {
        let task = |is_on_each: bool| {
            let mut task = TaskSpec::new(vec!["true".to_owned()]);
            task.each_node = is_on_each.then(Box::default);
            task.nodes.names = vec!["alpha".to_owned(), "delta".to_owned()];
            task
        };
        let mut job = JobSpec { tasks: each_node.map(task).into(), ..JobSpec::default() };
        job.aim(&Aim { nodes: vec!["delta".to_owned()], ..Aim::default() });
        job.tasks.iter().map(|task| task.nodes.names.clone()).collect()
    }

    #[test]
    fn a_node_that_is_aimed_at_may_not_be_absent() {
        let allows_absent = |aim: Aim| {
            let each = EachNode { allow_absent: true, ..EachNode::default() };
            let task = TaskSpec { each_node: Some(each.into()), ..TaskSpec::new(Vec::new()) };
            let mut job = JobSpec { tasks: vec![task], ..JobSpec::default() };
            job.aim(&aim);
            job.tasks[0].each_node.as_ref().unwrap().allow_absent
        };
        assert!(!allows_absent(Aim { nodes: vec!["delta".to_owned()], ..Aim::default() }));
        assert!(allows_absent(Aim { allow_drained: true, ..Aim::default() }));
    }

    #[test]
    fn tasks_on_each_node_are_aimed_and_otherwise_all() {
        assert_eq!(names_after_aim([false, true]), [vec!["alpha", "delta"], vec!["delta"]]);
        assert_eq!(names_after_aim([false, false]), [["delta"], ["delta"]]);
    }
}
