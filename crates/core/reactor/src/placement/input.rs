//! The input and the result of a plan.

use std::collections::BTreeMap;

use imbl::{OrdMap, OrdSet};
use model::quota::Shortage;
use model::{Items, NodeId, RunId, TaskSpec, TimeBasis};
use proto::record::{Place, PlaceGang, Preempt, RejectUnplaceable, Reserve, command::Kind};
use state_machine::queue::QueuedTask;
use state_machine::{NodeLimits, Shape};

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
    /// Whether the plan has the obstacles of waiting tasks, and expected starts even where no room
    /// has to be kept.
    pub explains: bool,
}

/// Which tasks may pass one that does not fit, if they do not delay it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Backfill {
    /// Those with the shortest expected run time first.
    #[default]
    Shortest,
    /// The oldest first.
    Arrival,
    /// None.
    Off,
}

/// When and where a task that does not fit is expected to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expected {
    /// The task.
    pub task: QueuedTask,
    /// Its node, or one for each member of a gang.
    pub nodes: Vec<NodeId>,
    /// Unix milliseconds.
    pub at_ms: u64,
    /// Whether timeouts make room by then, and no task that is queued now could take it.
    pub is_next: bool,
    /// Whether it starts by then unless a higher priority comes.
    pub is_certain: bool,
    /// Whether room is kept for it. None is if nothing could take it, and any end makes enough.
    pub is_kept: bool,
    /// What the time rests on, with the run whose end that is.
    pub waits_for: Option<(TimeBasis, RunId)>,
    /// The runs that it is going to preempt.
    pub preempts: Vec<RunId>,
    /// Whether another task may pass it by a guess now, and not only by its timeout.
    pub takes_guesses: bool,
}

/// What keeps a task from starting, beyond the room on each node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The quota of its owner.
    Quota {
        /// What it lacks.
        shortage: Shortage,
        /// The task further ahead that has claimed what would be enough.
        kept_for: Option<QueuedTask>,
    },
    /// One of its locks.
    Lock {
        /// Its name.
        name: String,
        /// The task further ahead that has claimed what would be enough.
        kept_for: Option<QueuedTask>,
    },
    /// It would fit on nodes whose room is kept for another task.
    Kept {
        /// That task.
        task: QueuedTask,
        /// Those nodes.
        nodes: Vec<NodeId>,
    },
    /// Not all members of its gang fit.
    Gang {
        /// How many do now.
        now: u64,
        /// How many would on idle nodes, with all pools at their maximum.
        ever: u64,
    },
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
    /// What to place where, with one entry per node, and one more for what precedes a gang there.
    pub places: Vec<Place>,
    /// The gangs to place.
    pub gangs: Vec<PlaceGang>,
    /// For each gang, how many more of the first `places` are committed before it.
    pub places_before_gangs: Vec<usize>,
    /// The attempts to stop for tasks of a higher priority.
    pub preempted: Vec<Preempt>,
    /// The reservations that are new or have changed.
    pub reserve: Vec<Reserve>,
    /// The expected starts of the tasks with a reservation, in their order.
    pub expected: Vec<Expected>,
    /// If the plan explains, those of the first task of each shape that has to wait.
    pub obstacles: BTreeMap<Shape, Vec<Obstacle>>,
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
    pub(crate) fn awaits_list(&self, task: &TaskSpec) -> bool {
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
            && self.reserve.is_empty()
    }

    /// The commands, in the order in which they hold.
    pub fn commands(self) -> impl Iterator<Item = Kind> {
        let mut places = self.places.into_iter().map(Kind::Place);
        let mut first = Vec::new();
        let mut counts = self.places_before_gangs.into_iter();
        for gang in self.gangs {
            first.extend(places.by_ref().take(counts.next().unwrap_or(0)));
            first.push(Kind::PlaceGang(gang));
        }
        first
            .into_iter()
            .chain(places)
            .chain(self.rejected.into_iter().map(Kind::RejectUnplaceable))
            .chain(self.preempted.into_iter().map(Kind::Preempt))
            .chain(self.reserve.into_iter().map(Kind::Reserve))
    }
}
