//! Tasks that run once on each node.
//!
//! When its run is made, such a task becomes an array whose items are the names of the nodes.

use std::collections::BTreeSet;

use super::{JobSpec, OnLost, TaskSpec};

/// How a task runs on each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EachNode {
    /// How long elements wait for a node that is absent, in milliseconds.
    pub wait_ms: u64,
    /// Whether such an element is skipped then, and does not fail the run.
    pub allow_absent: bool,
    /// Whether an attempt that is lost is repeated.
    pub repeat_lost: bool,
    /// On how many nodes it runs at once; 0 for all.
    pub parallel_max: u32,
    /// Whether the command reboots the node, so that an element succeeds only when its node is back.
    pub reboots: bool,
}

impl Default for EachNode {
    fn default() -> EachNode {
        EachNode {
            wait_ms: 300_000,
            allow_absent: false,
            repeat_lost: false,
            parallel_max: 0,
            reboots: false,
        }
    }
}

impl JobSpec {
    /// Gives the tasks of a rerun the nodes that the same selection had in the `earlier` run.
    pub fn keep_nodes_of(&mut self, earlier: &JobSpec) {
        for task in self.tasks.iter_mut().filter(|task| task.lacks_nodes()) {
            let alike = earlier.tasks.iter().filter(|old| old.selects_same_nodes(task));
            if let Some(old) = alike.max_by_key(|old| old.name == task.name) {
                task.set_nodes(old.sweep.list.clone());
            }
        }
    }

    /// Returns each task on each node that needs another one element by element, with that other task.
    pub fn paired_by_node(&self) -> impl Iterator<Item = (&TaskSpec, &TaskSpec)> {
        let on_each_node = move || self.tasks.iter().filter(|task| task.each_node.is_some());
        on_each_node().flat_map(move |task| {
            let needs = task.graph.parents().filter(|(_, is_element_wise)| *is_element_wise);
            needs.filter_map(move |(name, _)| {
                Some((task, on_each_node().find(|other| other.name == name)?))
            })
        })
    }
}

impl TaskSpec {
    /// The name of the node that this element belongs to, if it runs on each node. It is `NAME@ID`
    /// for a node that shares its name with another.
    pub fn node_of(&self, ordinal: u32) -> Option<&str> {
        self.each_node.as_ref()?;
        self.sweep.list.get(ordinal as usize).map(String::as_str)
    }

    /// Whether it declares that it reboots its nodes.
    pub fn reboots(&self) -> bool {
        self.each_node.as_ref().is_some_and(|each| each.reboots)
    }

    /// Whether it runs on each node, and does not have its nodes yet.
    pub fn lacks_nodes(&self) -> bool {
        self.each_node.is_some() && self.sweep.list.is_empty()
    }

    /// Whether both tasks run on each node, and select their nodes by the same names and constraints.
    pub fn selects_same_nodes(&self, other: &TaskSpec) -> bool {
        let [own, others] = [self, other].map(|task| {
            (BTreeSet::from_iter(&task.nodes.names), BTreeSet::from_iter(&task.nodes.constraints))
        });
        self.each_node.is_some() && other.each_node.is_some() && own == others
    }

    /// Gives it an element for each of these names.
    pub fn set_nodes(&mut self, names: Vec<String>) {
        let Some(each) = self.each_node.as_deref().copied() else { return };
        self.sweep.list = names;
        self.array = self.sweep.array(each.parallel_max);
        if self.on_lost == OnLost::Requeue && !each.repeat_lost {
            self.on_lost = OnLost::Fail;
        }
    }
}
