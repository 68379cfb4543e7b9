//! The input and the result of a plan.

use imbl::{OrdMap, OrdSet};
use machine::NodeLimits;
use machine::queue::QueuedTask;
use model::{Items, NodeId, TaskSpec};
use proto::record::{Place, PlaceGang, Preempt, RejectUnplaceable, Reserve, command::Kind};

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
    /// Which tasks may pass one that does not fit. Only simulations choose another way.
    pub backfill: Backfill,
    /// The time, Unix milliseconds, if it is later than that of the state.
    pub now_ms: u64,
    /// Whether the plan says when the first task that does not fit is expected to start, even if no
    /// room has to be kept for it.
    pub explains: bool,
}

/// Which tasks may pass one that does not fit, if they do not delay it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Backfill {
    /// Those with the shortest timeout first.
    #[default]
    Shortest,
    /// The oldest first.
    Arrival,
    /// None.
    Off,
}

/// When and where the first task that does not fit is expected to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The task.
    pub task: QueuedTask,
    /// Its node, or one for each member of a gang.
    pub nodes: Vec<NodeId>,
    /// Unix milliseconds.
    pub at_ms: u64,
    /// Whether that follows from timeouts alone.
    pub is_certain: bool,
    /// Whether room is kept for it. None is if nothing could take it, and any end makes enough.
    pub is_kept: bool,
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
    /// The gangs to place.
    pub gangs: Vec<PlaceGang>,
    /// The attempts to stop for tasks of a higher priority.
    pub preempted: Vec<Preempt>,
    /// The reservation, if it is new or has moved.
    pub reserve: Option<Reserve>,
    /// The expected start of the first task that does not fit.
    pub expected: Option<Expected>,
    /// When another plan could do more although nothing has changed, Unix milliseconds.
    pub again_ms: Option<u64>,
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
        let places_nothing = self.places.is_empty() && self.gangs.is_empty();
        places_nothing
            && self.rejected.is_empty()
            && self.preempted.is_empty()
            && self.reserve.is_none()
    }

    /// The commands, in the order in which they hold.
    pub fn commands(self) -> impl Iterator<Item = Kind> {
        (self.places.into_iter().map(Kind::Place))
            .chain(self.gangs.into_iter().map(Kind::PlaceGang))
            .chain(self.rejected.into_iter().map(Kind::RejectUnplaceable))
            .chain(self.preempted.into_iter().map(Kind::Preempt))
            .chain(self.reserve.map(Kind::Reserve))
    }
}
