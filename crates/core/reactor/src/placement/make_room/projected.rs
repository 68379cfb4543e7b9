//! Nodes as they will be after the preemptions of a plan.

use std::collections::BTreeMap;

use state_machine::Taken;

use super::victims::Victim;
use crate::placement::capacity::Preemptible;
use crate::placement::nodes::Slot;

/// A node as it will be once its stopping attempts have exited and the preempting tasks have started.
#[derive(Clone, Debug)]
pub(super) struct ProjectedNode<'a> {
    pub(super) taken: Taken,
    /// The attempts on the node that could still be preempted.
    pub(super) victims: Vec<Victim<'a>>,
}

pub(super) type ProjectedNodes<'a> = BTreeMap<Slot, ProjectedNode<'a>>;

impl ProjectedNode<'_> {
    /// Removes the `stopped` attempts and the other members of their gangs from this node, and
    /// frees their resources.
    pub(super) fn remove(&mut self, stopped: &[Preemptible]) {
        let ending = self.victims.extract_if(.., |victim| {
            stopped.iter().any(|attempt| victim.preemptible.ends_with(attempt))
        });
        for victim in ending {
            self.taken.remove(&victim.allocation.amounts, victim.allocation.gpus);
        }
    }
}

pub(super) fn remove_from_all(nodes: &mut ProjectedNodes<'_>, stopped: &[Preemptible]) {
    if stopped.is_empty() {
        return;
    }
    for node in nodes.values_mut() {
        node.remove(stopped);
    }
}
