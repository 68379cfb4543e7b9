//! An index of the nodes, which the planner keeps between plans. It saves a plan from reading every
//! node. Only nodes that have changed or have received elements are reloaded.
//!
//! The index depends only on the state and the placement input, never on earlier plans. A new
//! planner would make the same plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use model::NodeId;
use proto::record::Place;
use state_machine::sharing::{Dominant, dominant};
use state_machine::{Node, State};

use super::candidate::{Candidate, FreeKey, RankKeys};
use super::ranked::{RankedNodes, Slot};
use crate::placement::input::{NodeAvailability, PlacementInput};

/// The connected nodes that accept work, sorted by free capacity and by how many prefetched
/// elements wait on them.
#[derive(Debug, Default)]
pub(crate) struct NodeIndex {
    /// The nodes of the replicated state at the last plan, kept to find out which have changed.
    state_nodes: OrdMap<NodeId, Arc<Node>>,
    /// The connected nodes at the last plan, kept to find out which have changed.
    input_nodes: OrdMap<NodeId, NodeAvailability>,
    /// The number of nodes in the state that accept work, connected or not.
    eligible_count: usize,
    /// The number of overflow nodes: cloud nodes that take work when all others are full.
    overflow_count: usize,
    /// The names of the pools at the last plan.
    pools: Vec<String>,
    /// Whether drained nodes are candidates too. They are only while a queued task may run on one.
    has_drained: bool,
    /// The time of the current plan, in Unix milliseconds.
    now_ms: u64,
    /// The total CPUs, memory and GPUs of the nodes that accept work.
    total_capacity: [u128; 3],
    /// The connected nodes that accept work. A removed node leaves a placeholder, listed in `vacant`.
    pub(crate) candidates: Vec<Candidate>,
    vacant: Vec<Slot>,
    slots: BTreeMap<NodeId, Slot>,
    /// The nodes ordered by id, in a vector so that a placement policy can start at any position.
    pub(crate) ids: Vec<(NodeId, Slot)>,
    /// The nodes ordered by free resources, the emptiest first.
    pub(crate) by_free: RankedNodes<FreeKey>,
    /// The nodes that accept more prefetched elements, the shortest backlog first. The `pull`
    /// policy limits how many elements one plan prefetches to a node. A node that has reached that
    /// limit is listed here as not asking for work.
    pub(crate) by_prefetched: RankedNodes<u64>,
    /// The nodes that accept more urgent prefetched elements, the shortest backlog first. An
    /// element is urgent if elements with a lower priority are queued.
    pub(crate) by_urgent_prefetched: RankedNodes<u64>,
    /// The sequence number of the current plan.
    pub(crate) plan_number: u64,
    /// The nodes that the current plan has changed, which must be reloaded before the next plan.
    changed_by_plan: Vec<NodeId>,
}

/// Returns the CPUs, memory and GPUs that a node adds to the cluster: none if it accepts no work.
pub fn capacity(node: &Node) -> Dominant {
    if node.takes_work() { dominant(node.capacity, &node.counted) } else { Dominant::default() }
}

impl NodeIndex {
    /// Brings the index up to date for a new plan. Returns the number of nodes that were reloaded.
    pub(crate) fn sync(&mut self, state: &State, input: &PlacementInput) -> usize {
        // Adding or removing a pool can change which nodes are pool machines, so rebuild the index.
        let has_drained = state.queue().has_task_for_drained_nodes();
        let has_same_pools = state.pools().iter().map(|pool| &pool.spec.name).eq(&self.pools);
        if !has_same_pools || has_drained != self.has_drained {
            let pools = state.pools().iter().map(|pool| pool.spec.name.clone()).collect();
            *self = NodeIndex { pools, has_drained, ..NodeIndex::default() };
        }
        self.plan_number += 1;
        self.now_ms = input.now_ms.max(state.time_ms());

        let changed = self.collect_changes(state, input);
        let mut has_membership_changed = false;
        for id in &changed {
            has_membership_changed |= self.refresh(*id);
        }
        if has_membership_changed {
            self.ids = self.slots.iter().map(|(id, slot)| (*id, *slot)).collect();
        }

        debug_assert!(self.open_count() <= self.eligible_count, "every candidate accepts work");
        debug_assert_eq!(
            self.ids.len() + self.vacant.len(),
            self.candidates.len(),
            "every slot is either in use or vacant"
        );
        changed.len()
    }

    /// Stores the nodes of `state` and `input`, and updates the totals. Returns the ids of the
    /// nodes that changed during or since the last plan.
    fn collect_changes(&mut self, state: &State, input: &PlacementInput) -> Vec<NodeId> {
        let mut changed = std::mem::take(&mut self.changed_by_plan);

        let previous = std::mem::replace(&mut self.state_nodes, state.nodes().clone());
        for (id, before, after) in previous.diff(state.nodes()).map(diff_parts) {
            if let Some(node) = before {
                self.subtract_from_totals(node);
            }
            if let Some(node) = after {
                self.add_to_totals(node);
            }
            changed.push(id);
        }

        let previous = std::mem::replace(&mut self.input_nodes, input.nodes.clone());
        changed.extend(previous.diff(&input.nodes).map(diff_parts).map(|(id, ..)| id));
        // Their time left changes with each plan.
        changed.extend(state.planned_drains());

        changed.sort_unstable();
        changed.dedup();
        changed
    }

    fn add_to_totals(&mut self, node: &Node) {
        self.eligible_count += usize::from(node.takes_work());
        self.overflow_count += usize::from(node.is_overflow());
        for (total, amount) in self.total_capacity.iter_mut().zip(capacity(node)) {
            *total += u128::from(amount);
        }
    }

    fn subtract_from_totals(&mut self, node: &Node) {
        self.eligible_count -= usize::from(node.takes_work());
        self.overflow_count -= usize::from(node.is_overflow());
        for (total, amount) in self.total_capacity.iter_mut().zip(capacity(node)) {
            *total -= u128::from(amount);
        }
    }

    /// The total CPUs, memory and GPUs of the nodes that accept work.
    pub(crate) fn total_capacity(&self) -> Dominant {
        self.total_capacity.map(|total| total.try_into().unwrap_or(u64::MAX))
    }

    /// Returns a node's position in `candidates`, or `None` if it is disconnected or accepts no work.
    pub(crate) fn slot(&self, id: NodeId) -> Option<Slot> {
        self.slots.get(&id).copied()
    }

    pub(crate) fn has_pools(&self) -> bool {
        !self.pools.is_empty()
    }

    /// Adds an idle pool machine that does not exist yet. Nothing removes it again, so the index
    /// must be discarded after the current plan.
    pub(crate) fn add_hypothetical_machine(&mut self, template: &Arc<Node>) {
        // Give the machine a made-up id that sorts after the ids of all real nodes.
        let number = (u128::MAX << 32) + self.candidates.len() as u128;
        let id = NodeId::from_bytes(&number.to_be_bytes()).expect("16 bytes are an id");

        let slot = self.insert(id);
        let availability = NodeAvailability { has_offer: true, ..Default::default() };
        let now_ms = self.now_ms;
        self.change(slot, |candidate| {
            candidate.reset(id, template, availability, now_ms);
            candidate.is_pool_machine = true;
        });
        self.ids.push((id, slot));
        self.eligible_count += 1;
    }

    /// Whether every node that accepts work is connected.
    pub(crate) fn all_connected(&self) -> bool {
        self.eligible_count == self.open_count()
    }

    /// The number of candidates that are not drained.
    fn open_count(&self) -> usize {
        if !self.has_drained {
            return self.slots.len();
        }
        self.slots.values().filter(|slot| self.candidates[**slot].node.drain.is_none()).count()
    }

    /// Whether work that fits nowhere else may overflow to cloud nodes. A disconnected node may
    /// have free capacity, so overflow waits until all nodes that accept work are connected. This
    /// matters after a change of leader, for example.
    pub(crate) fn may_overflow(&self) -> bool {
        self.overflow_count > 0 && self.all_connected()
    }

    /// Changes a node for the current plan only, and marks it to be reloaded before the next plan.
    pub(crate) fn assign(&mut self, slot: Slot, change: impl FnOnce(&mut Candidate)) {
        let candidate = &mut self.candidates[slot];
        if candidate.changed_in_plan != self.plan_number {
            candidate.changed_in_plan = self.plan_number;
            self.changed_by_plan.push(candidate.id);
        }
        self.change(slot, change);
    }

    /// Removes and returns the `Place` commands of the current plan, ordered by node id.
    pub(crate) fn take_commands(&mut self) -> impl Iterator<Item = Place> {
        self.changed_by_plan.sort_unstable();
        let slots = self.changed_by_plan.iter().filter_map(|id| self.slots.get(id));
        slots.filter_map(|slot| self.candidates[*slot].take_command())
    }

    /// Reloads a node from the state and the placement input. Returns true if the node has entered
    /// or left the index.
    fn refresh(&mut self, id: NodeId) -> bool {
        let is_candidate =
            |node: &&Arc<Node>| node.takes_work() || (self.has_drained && node.is_only_drained());
        let node = self.state_nodes.get(&id).filter(is_candidate).cloned();
        let now_ms = self.now_ms;
        let availability = self.input_nodes.get(&id).copied();

        match (node.zip(availability), self.slot(id)) {
            (Some((node, availability)), known_slot) => {
                let slot = known_slot.unwrap_or_else(|| self.insert(id));
                self.change(slot, |candidate| candidate.reset(id, &node, availability, now_ms));
                let pool = node.labels.get(model::pool::LABEL);
                self.candidates[slot].is_pool_machine =
                    pool.is_some_and(|pool| self.pools.contains(pool));
                known_slot.is_none()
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

    /// Gives a new node a position in `candidates`. The node is not yet added to the rankings, such
    /// as `by_free`.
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

/// Splits a difference between two maps into the node's id, its old value and its new value.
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
        let mut state = State::new();
        let mut nodes = NodeIndex::default();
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
