//! Keeps tasks away from the nodes that cannot provide their directory, their container engine or their image.
//!
//! Such a need is a part of a task's shape only while some node has a fault about it. With every
//! directory in the shapes, a plan would cost as much as there are directories in the queue.

use std::collections::BTreeSet;

use model::{Ending, NodeId, NotStarted, Outcome, TaskSpec, UnfitFor, level};

use crate::node::Node;
use crate::state::State;

impl Node {
    /// What the task needs and this node cannot provide, if there is anything.
    pub fn unmet_need_of(&self, task: &TaskSpec) -> Option<&UnfitFor> {
        self.unmet_needs.iter().find(|need| need.includes(task))
    }

    /// What it has last reported that it cannot provide, sorted.
    pub fn reported_needs(&self) -> Vec<UnfitFor> {
        let all = self.unmet_needs.iter().chain(&self.missing_directories).cloned();
        BTreeSet::from_iter(all).into_iter().collect()
    }

    /// Whether it takes work or is only drained for others, and no fault keeps this task away.
    pub fn takes_work_like(&self, task: &TaskSpec) -> bool {
        let is_open = self.takes_work() || (task.nodes.allow_drained && self.is_only_drained());
        is_open && self.unmet_need_of(task).is_none()
    }

    /// Whether it has reported a fault that keeps this task away.
    pub(crate) fn has_fault_for(&self, task: &TaskSpec) -> bool {
        self.degraded.is_some() || self.unmet_need_of(task).is_some()
    }

    /// Whether only a fault of its own keeps it from taking this task.
    pub fn is_degraded_for(&self, task: &TaskSpec) -> bool {
        self.is_degraded() || (self.takes_work() && self.unmet_need_of(task).is_some())
    }
}

/// Reads the needs in a record.
pub(crate) fn read(stored: &[String]) -> Vec<UnfitFor> {
    stored.iter().filter_map(|text| UnfitFor::parse(text)).collect()
}

impl State {
    /// What a task needs and some node cannot provide.
    pub fn unmet_needs_of(&self, task: &TaskSpec) -> Vec<UnfitFor> {
        self.unmet_needs.iter().filter(|need| need.includes(task)).cloned().collect()
    }

    /// Whether some node is still trying to pull the image of a task.
    pub(crate) fn has_failing_pull_for(&self, task: &TaskSpec) -> bool {
        self.unmet_needs.iter().any(|need| need.image().is_some() && need.includes(task))
    }

    /// Whether an attempt has not started because its node, or that of another member of its gang, lacks the image.
    pub(crate) fn is_given_back_for_image(&self, task: &TaskSpec, outcome: &Outcome) -> bool {
        if task.container.image.is_empty() || self.level < level::AWAITED_IMAGES {
            return false;
        }
        match outcome.ending {
            Ending::NotStarted(NotStarted::Postponed(_)) => true,
            Ending::NotStarted(NotStarted::Withdrawn) => self.has_failing_pull_for(task),
            _ => false,
        }
    }

    /// Stores a node's report of what it cannot provide. A missing directory that is new keeps no work away yet.
    pub(crate) fn set_reported_needs(&mut self, id: NodeId, mut needs: Vec<UnfitFor>) {
        let Some(node) = self.node_mut(id) else { return };
        node.missing_directories =
            needs.iter().filter(|need| need.is_missing_directory()).cloned().collect();
        needs.retain(|need| !need.is_missing_directory() || node.unmet_needs.contains(need));
        self.set_unmet_needs(id, needs);
    }

    /// Stores which needs keep work away from a node.
    pub(crate) fn set_unmet_needs(&mut self, id: NodeId, needs: Vec<UnfitFor>) {
        if self.node(id).is_none_or(|node| node.unmet_needs == needs) {
            return;
        }
        if let Some(node) = self.node_mut(id) {
            node.unmet_needs = needs;
        }

        let all = BTreeSet::from_iter(self.nodes.values().flat_map(|node| &node.unmet_needs));
        if !all.iter().copied().eq(&self.unmet_needs) {
            self.unmet_needs = all.into_iter().cloned().collect();
            self.reshape_queue();
        }
    }
}
