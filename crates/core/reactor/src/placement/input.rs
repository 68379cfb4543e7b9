//! The planner's options, and the facts that the leader knows but the replicated state lacks.

use imbl::{OrdMap, OrdSet};
use model::{Items, NodeId, TaskSpec};
use state_machine::NodeLimits;

/// The facts and options that a plan needs in addition to the replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementInput {
    /// The nodes that are connected and not leaving. An `OrdMap` is cheap to clone, and cheap to
    /// compare with the previous plan's copy.
    pub nodes: OrdMap<NodeId, NodeAvailability>,
    /// The last node chosen by the `round_robin` policy.
    pub turn: Option<NodeId>,
    /// Uploads (item lists and files for standard input) that the leader still has to fetch from
    /// another control node. Tasks that need one of them are not placed.
    pub awaited_lists: OrdSet<Items>,
    /// Whether only tasks that may use the reserve of a disk are placed. Each placement takes space in the
    /// leader's journal.
    pub saves_disk_space: bool,
    /// The backfill strategy. Only simulations change the default.
    pub backfill: Backfill,
    /// The current time in Unix milliseconds. The planner uses the state's time if that is later.
    pub now_ms: u64,
    /// Whether the plan is made for a query such as `windlass why`. Such a plan is never committed.
    /// It records why tasks wait, and estimates start times even for tasks without a reservation.
    pub explains: bool,
}

/// The order in which tasks are tried for backfill. To backfill is to start ahead of a waiting task
/// without delaying that task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Backfill {
    /// Tasks are tried for backfill shortest first, by their estimated run time.
    #[default]
    Shortest,
    /// Tasks are tried for backfill oldest first.
    Arrival,
    /// Backfill is disabled. Planning stops as soon as one task gets a reservation.
    Off,
}

/// The facts about a node that the leader learns over its connection to the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeAvailability {
    /// How many elements may be prefetched, that is, wait on the node for free resources.
    pub prefetched: u64,
    /// Whether the node has asked for work.
    pub has_offer: bool,
    /// The node's reported task limit, supported features and measured load.
    pub limits: NodeLimits,
}

impl PlacementInput {
    /// Builds an input in which every node has asked for work. Each pair is a node and the number
    /// of elements that may be prefetched on it.
    pub fn of(nodes: impl IntoIterator<Item = (NodeId, u64)>) -> PlacementInput {
        let availability = |(id, prefetched)| {
            (id, NodeAvailability { prefetched, has_offer: true, ..NodeAvailability::default() })
        };
        let nodes = nodes.into_iter().map(availability).collect();
        PlacementInput { nodes, ..PlacementInput::default() }
    }

    /// Whether the task needs an upload that the leader has not fetched yet, or space that the leader saves.
    pub(super) fn holds_back(&self, task: &TaskSpec) -> bool {
        task.uploads().any(|list| self.awaited_lists.contains(&list))
            || (self.saves_disk_space && !task.may_use_disk_reserve())
    }
}
