//! The input and the result of a plan.

use imbl::{OrdMap, OrdSet};
use machine::NodeLimits;
use model::{Items, NodeId, TaskSpec};
use proto::record::{Place, RejectUnplaceable};

/// What the planner needs beside the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementInput {
    /// The nodes that are connected and not leaving. Whether they take work is in the state.
    /// Cloning is cheap, and comparing two maps skips the parts they share.
    pub nodes: OrdMap<NodeId, NodeAvailability>,
    /// The last node chosen by `round_robin`.
    pub turn: Option<NodeId>,
    /// The lists and files for standard input that the leader has yet to get from another control node.
    pub awaited_lists: OrdSet<Items>,
}

/// What may be placed on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeAvailability {
    /// How many elements may be prefetched there, that is, wait on the node for free resources.
    pub prefetched: u64,
    /// The node has asked for work.
    pub has_offer: bool,
    /// What the node has reported about itself.
    pub limits: NodeLimits,
}

/// The commands to commit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// What to place where, with one entry per node.
    pub places: Vec<Place>,
    /// Elements that fit on no node and must not wait.
    pub rejected: Vec<RejectUnplaceable>,
    /// The last node chosen by `round_robin`.
    pub turn: Option<NodeId>,
}

impl PlacementInput {
    /// Nodes that all have an offer, each with the number of elements that may be prefetched there.
    pub fn of(nodes: impl IntoIterator<Item = (NodeId, u64)>) -> PlacementInput {
        let availability = |(id, prefetched)| {
            (id, NodeAvailability { prefetched, has_offer: true, ..NodeAvailability::default() })
        };
        let nodes = nodes.into_iter().map(availability).collect();
        PlacementInput { nodes, ..PlacementInput::default() }
    }

    /// Whether a task could not start, since it needs a list that is awaited.
    pub(super) fn awaits_list(&self, task: &TaskSpec) -> bool {
        task.uploads().any(|list| self.awaited_lists.contains(&list))
    }
}

impl Plan {
    /// Whether there is nothing to commit.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty() && self.rejected.is_empty()
    }
}
