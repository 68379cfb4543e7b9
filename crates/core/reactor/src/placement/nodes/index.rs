//! An index of the nodes that the planner keeps between plans, so that a plan only looks at nodes
//! that have changed or that it places something on.
//!
//! The index depends only on the state and the placement input, never on earlier plans. A new
//! planner would make the same plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use model::NodeId;
use proto::record::Place;
use state_machine::sharing::Dominant;
use state_machine::{Node, State};

use crate::placement::input::{NodeAvailability, PlacementInput};
use crate::placement::nodes::candidate::{Candidate, Free, RankKeys};
use crate::placement::nodes::ranked::{RankedNodes, Slot};
use crate::placement::order::standing::capacity;

#[derive(Debug, Default)]
pub(crate) struct Nodes {
    /// The nodes of the state and of the input at the last sync.
    state_nodes: OrdMap<NodeId, Arc<Node>>,
    input_nodes: OrdMap<NodeId, NodeAvailability>,
    /// Number of nodes in the state that take work, connected or not.
    eligible: usize,
    /// Number of nodes in the state that are there for overflow.
    overflow: usize,
    /// The names of the pools at the last sync.
    pools: Vec<String>,
    /// What the nodes that take work have together.
    capacity: [u128; 3],
    /// The connected nodes that take work. Vacant slots are in no ranking.
    pub(crate) candidates: Vec<Candidate>,
    vacant: Vec<Slot>,
    slots: BTreeMap<NodeId, Slot>,
    /// The same nodes ordered by id, for policies that start anywhere.
    pub(crate) ids: Vec<(NodeId, Slot)>,
    /// The nodes ordered by free resources, the most free first.
    pub(crate) by_free: RankedNodes<Free>,
    /// The nodes where more may be prefetched, ordered by load. A node with its part no
    /// longer counts as having an offer.
    pub(crate) by_prefetched: RankedNodes<u64>,
    /// The same for urgent elements, which have a higher limit.
    pub(crate) by_urgent_prefetched: RankedNodes<u64>,
    /// The number of the current plan.
    pub(crate) plan: u64,
    /// The nodes that the current plan has changed.
    planned: Vec<NodeId>,
}

impl Nodes {
    /// Applies all changes since the last plan. Returns the number of nodes it looked at.
    pub(crate) fn sync(&mut self, state: &State, input: &PlacementInput) -> usize {
        if !state.pools().iter().map(|pool| &pool.spec.name).eq(&self.pools) {
            let pools = state.pools().iter().map(|pool| pool.spec.name.clone()).collect();
            *self = Nodes { pools, ..Nodes::default() };
        }
        self.plan += 1;
        let mut changed = std::mem::take(&mut self.planned);
        for item in self.state_nodes.diff(state.nodes()) {
            let (id, before, after) = diff_parts(item);
            self.eligible -= usize::from(before.is_some_and(|node| node.takes_work()));
            self.eligible += usize::from(after.is_some_and(|node| node.takes_work()));
            self.overflow -= usize::from(before.is_some_and(|node| node.is_overflow()));
            self.overflow += usize::from(after.is_some_and(|node| node.is_overflow()));
            let [had, has] =
                [before, after].map(|node| node.map(|node| capacity(node)).unwrap_or_default());
            for (at, sum) in self.capacity.iter_mut().enumerate() {
                *sum = *sum + u128::from(has[at]) - u128::from(had[at]);
            }
            changed.push(id);
        }
        changed.extend(self.input_nodes.diff(&input.nodes).map(|item| diff_parts(item).0));
        changed.sort_unstable();
        changed.dedup();
        (self.state_nodes, self.input_nodes) = (state.nodes().clone(), input.nodes.clone());
        let moved: usize = changed.iter().map(|id| usize::from(self.refresh(*id))).sum();
        if moved > 0 {
            self.ids = self.slots.iter().map(|(id, slot)| (*id, *slot)).collect();
        }
        changed.len()
    }

    /// What the nodes that take work have together.
    pub(crate) fn capacity(&self) -> Dominant {
        self.capacity.map(|sum| sum.try_into().unwrap_or(u64::MAX))
    }

    /// The slot of a node that is connected and takes work.
    pub(crate) fn slot(&self, id: NodeId) -> Option<Slot> {
        self.slots.get(&id).copied()
    }

    /// Whether any node may be a machine of a pool.
    pub(crate) fn has_pools(&self) -> bool {
        !self.pools.is_empty()
    }

    /// Adds an idle machine that does not exist yet. No later plan may use this index.
    pub(crate) fn imagine(&mut self, template: &Arc<Node>) -> Slot {
        // It comes after all real nodes.
        let number = (u128::MAX << 32) + self.candidates.len() as u128;
        let id = NodeId::from_bytes(&number.to_be_bytes()).expect("16 bytes are an id");
        let slot = self.insert(id);
        let availability = NodeAvailability { has_offer: true, ..Default::default() };
        self.change(slot, |candidate| {
            candidate.reset(id, template, availability);
            candidate.is_machine = true;
        });
        self.ids.push((id, slot));
        self.eligible += 1;
        slot
    }

    /// Whether every node that takes work is connected.
    pub(crate) fn all_connected(&self) -> bool {
        self.eligible == self.slots.len()
    }

    /// Whether what has no room may overflow. A node that is not connected, as after a change of
    /// the leader, may have room, so it is waited for until it is lost.
    pub(crate) fn may_overflow(&self) -> bool {
        self.overflow > 0 && self.all_connected()
    }

    /// Changes a node on behalf of the current plan.
    pub(crate) fn assign(&mut self, slot: Slot, change: impl FnOnce(&mut Candidate)) {
        let candidate = &mut self.candidates[slot];
        if candidate.changed_in != self.plan {
            candidate.changed_in = self.plan;
            self.planned.push(candidate.id);
        }
        self.change(slot, change);
    }

    /// Takes what the plan has placed, ordered by node id.
    pub(crate) fn places(&mut self) -> Vec<Place> {
        self.planned.sort_unstable();
        let place = |id: &NodeId| {
            let candidate = &mut self.candidates[*self.slots.get(id)?];
            let node_id = id.to_bytes();
            let epoch = candidate.node.epoch;
            let picks = std::mem::take(&mut candidate.picks);
            (!picks.is_empty()).then_some(Place { node_id, epoch, picks })
        };
        self.planned.iter().filter_map(place).collect()
    }

    /// Updates a node from the state and the input. Returns whether it was added or removed.
    fn refresh(&mut self, id: NodeId) -> bool {
        let node = self.state_nodes.get(&id).filter(|node| node.takes_work()).cloned();
        let slot = self.slots.get(&id).copied();
        match (node.zip(self.input_nodes.get(&id).copied()), slot) {
            (Some((node, availability)), slot) => {
                let at = slot.unwrap_or_else(|| self.insert(id));
                self.change(at, |candidate| candidate.reset(id, &node, availability));
                let pool = node.labels.get(model::pool::LABEL);
                self.candidates[at].is_machine = pool.is_some_and(|pool| self.pools.contains(pool));
                slot.is_none()
            }
            (None, Some(slot)) => {
                let from = self.candidates[slot].rank_keys();
                self.rerank(id, slot, from, RankKeys::default());
                self.candidates[slot] = Candidate::default();
                self.slots.remove(&id);
                self.vacant.push(slot);
                true
            }
            (None, None) => false,
        }
    }

    /// Allocates a slot for a new node, which is in no ranking yet.
    fn insert(&mut self, id: NodeId) -> Slot {
        let slot = self.vacant.pop().unwrap_or_else(|| {
            self.candidates.push(Candidate::default());
            self.candidates.len() - 1
        });
        self.slots.insert(id, slot);
        slot
    }

    fn change(&mut self, slot: Slot, change: impl FnOnce(&mut Candidate)) {
        let candidate = &mut self.candidates[slot];
        let from = candidate.rank_keys();
        change(candidate);
        let id = candidate.id;
        let to = candidate.rank_keys();
        self.rerank(id, slot, from, to);
    }

    fn rerank(&mut self, id: NodeId, slot: Slot, from: RankKeys, to: RankKeys) {
        self.by_free.rerank(id, slot, from.free, to.free);
        self.by_prefetched.rerank(id, slot, from.prefetched, to.prefetched);
        self.by_urgent_prefetched.rerank(id, slot, from.urgent_prefetched, to.urgent_prefetched);
    }
}

/// The node that a difference is about, and its values before and after.
fn diff_parts<'a, V>(item: DiffItem<'a, 'a, NodeId, V>) -> (NodeId, Option<&'a V>, Option<&'a V>) {
    match item {
        DiffItem::Add(id, after) => (*id, None, Some(after)),
        DiffItem::Update { old: (id, before), new: (_, after) } => (*id, Some(before), Some(after)),
        DiffItem::Remove(id, before) => (*id, Some(before), None),
    }
}

#[cfg(test)]
mod tests {
    use model::level;
    use proto::record::{Batch, Command, CreateCluster, Header, RegisterNode, command::Kind};

    use super::*;

    fn node_id(at: u64) -> NodeId {
        NodeId::from_bytes(&u128::from(at).to_be_bytes()).expect("16 bytes are an id")
    }

    fn apply(state: &mut State, kind: Kind) {
        let incarnation = state.cluster().map_or(0, |cluster| cluster.incarnation.into());
        let header = Some(Header { level: level::HIGHEST, incarnation, ..Header::default() });
        let batch = Batch { header, commands: vec![Command { kind: Some(kind) }] };
        state.apply(state.applied() + 1, (0, 0), &batch);
    }

    fn register(state: &mut State, at: u64, cpu_milli: u64) {
        let capacity = Some(model::Resources { cpu_milli, memory_bytes: 0 }.into());
        let (node_id, supervisor_id) = (node_id(at).to_bytes(), vec![cpu_milli as u8; 16]);
        let node = RegisterNode { node_id, supervisor_id, capacity, ..RegisterNode::default() };
        apply(state, Kind::RegisterNode(node));
    }

    #[test]
    fn sync_looks_only_at_changed_nodes() {
        let (mut state, mut nodes) = (State::new(), Nodes::default());
        apply(
            &mut state,
            Kind::CreateCluster(CreateCluster { cluster_id: vec![1; 16], incarnation: 1 }),
        );
        (0..1_000).for_each(|at| register(&mut state, at, 1_000));
        let mut input = PlacementInput::of((0..999).map(|at| (node_id(at), 0)));
        assert_eq!(nodes.sync(&state, &input), 1_000);
        assert_eq!((nodes.ids.len(), nodes.all_connected()), (999, false));
        assert_eq!(nodes.sync(&state, &input), 0);
        register(&mut state, 7, 2_000);
        input.nodes.insert(
            node_id(8),
            NodeAvailability { prefetched: 1, has_offer: true, ..NodeAvailability::default() },
        );
        input.nodes.insert(node_id(999), NodeAvailability::default());
        nodes.assign(5, |candidate| candidate.prefetch(1, 1));
        assert_eq!(
            nodes.sync(&state, &input),
            4,
            "two changed, one added, and one that the last plan used"
        );
        assert_eq!((nodes.ids.len(), nodes.all_connected()), (1_000, true));
        assert_eq!(
            nodes.candidates[5].prefetched, 0,
            "a plan that was not committed leaves no trace"
        );
    }
}
