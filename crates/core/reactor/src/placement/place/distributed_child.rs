//! Starts a *distributed* child, which is a gang or a task on each node, on borrowed CPUs.
//!
//! It borrows from its owner's waiting parents on every node that it runs on. The state machine
//! chooses the lenders (`State::loans_on`), and the plan has to foresee that choice. The child
//! therefore waits for the next plan if this one has already used one of those lenders.

use std::collections::{BTreeMap, BTreeSet};

use model::{Gang, NodeId};
use proto::record::{Pick, Range};
use state_machine::{Loan, Run};

use super::draft::Draft;
use super::gang;
use crate::placement::nodes::Slot;
use crate::placement::policies::NodeChoice;
use crate::placement::request::Request;

/// One try to start a distributed child.
pub(super) struct DistributedChild<'p, 'a> {
    pub(super) draft: &'p mut Draft<'a>,
    pub(super) run: &'a Run,
    pub(super) request: Request<'a>,
    /// The nodes on which a waiting parent of the child's owner has CPUs to lend.
    pub(super) lender_nodes: &'p BTreeSet<NodeId>,
    /// The attempts that have lent CPUs in this plan, by node and key in `Node::assigned`.
    pub(super) used_lenders: &'p mut BTreeSet<(NodeId, u64)>,
}

impl DistributedChild<'_, '_> {
    /// Places the whole gang, or the elements of a task on each node that can borrow.
    pub(super) fn try_place(&mut self) {
        let Some(gang) = self.request.shape.gang else {
            self.place_pinned();
            return;
        };

        // Prefer free capacity to the CPUs of other parents, whose own children may need them.
        let parent = self.run.spec.graph.parent.and_then(|parent| self.draft.state.lender(parent));
        let parent_node = parent.map(|parent| parent.node);
        if !self.place_gang(gang, parent_node.into_iter()) {
            let others = self.lender_nodes.iter().copied().filter(|id| Some(*id) != parent_node);
            self.place_gang(gang, parent_node.into_iter().chain(others));
        }
    }

    /// Returns the number of the gang's members that fit on no node, even with loans.
    pub(super) fn unplaceable_members(&self, gang: Gang) -> u64 {
        let size = u64::from(gang.size);
        let first = self.choose_with_loans(size, self.lender_nodes.iter().copied());
        let choices = gang::choose_nodes(&self.draft.candidates, &self.request, gang, first);
        size - gang::member_count(&choices)
    }

    fn place_pinned(&mut self) {
        for element in self.draft.pinned_elements(&self.request) {
            let slot = element.slot;
            let Some(loans) = self.loans_on(slot, 1) else { continue };
            if loans.is_empty() || !self.draft.may_start_pinned(&self.request, &element) {
                continue;
            }

            let request = element.request(&self.request).borrowing(Loan::total_milli(&loans));
            if self.draft.allowed_count(&request) == 0
                || self.draft.candidates.allocatable(slot, &request) == 0
            {
                continue;
            }

            let pick = request.to_pick(Range { first: element.ordinal, last: element.ordinal });
            self.draft.candidates.allocate(slot, &request, 1);
            self.draft.candidates.push_pick(slot, Pick { borrows: true, ..pick });
            self.draft.record_placed(&request, 1);
            self.record_lent(slot, &loans);
        }
    }

    /// Places as many members as possible with loans on `first_nodes`, and the rest where capacity
    /// is free. Returns whether the gang was placed. If it was not, nothing is allocated.
    fn place_gang(&mut self, gang: Gang, first_nodes: impl Iterator<Item = NodeId>) -> bool {
        let size = u64::from(gang.size);
        let first = self.choose_with_loans(size, first_nodes);
        let choices = gang::choose_nodes(&self.draft.candidates, &self.request, gang, first);
        if gang::member_count(&choices) != size {
            return false;
        }

        let mut loans_by_node = BTreeMap::new();
        for choice in &choices {
            let Some(loans) = self.loans_on(choice.slot, choice.count) else { return false };
            if !loans.is_empty() {
                loans_by_node.insert(choice.slot, loans);
            }
        }
        // A gang that borrows nothing waits for its turn in the queue.
        if loans_by_node.is_empty() {
            return false;
        }

        // Borrowed CPUs do not count against the quota. The plan charges the same amount for every
        // member, so subtract an equal part of the borrowed CPUs from each.
        let borrowed_milli: u64 = loans_by_node.values().flatten().map(|loan| loan.cpu_milli).sum();
        let charged = self.request.borrowing(borrowed_milli.div_ceil(size));
        // Rounding can make `charged` slightly too small. Also check the gang's exact total against
        // the quota, because the state machine will check that total.
        let mut amounts = self.request.demand.amounts().times(size);
        amounts.resources.cpu_milli -= borrowed_milli;
        if self.draft.allowed_count(&charged) == 0
            || !self.draft.state.has_quota_without_parents(&self.run.spec.owner, &amounts)
        {
            return false;
        }

        let placed =
            gang::allocate(&mut self.draft.candidates, &self.request, choices, &loans_by_node);
        self.draft.gangs.push(placed);
        self.draft.record_placed(&charged, size);
        for (slot, loans) in &loans_by_node {
            self.record_lent(*slot, loans);
        }
        true
    }

    /// Fills those of `nodes` that offer a loan, in order, with up to `members` members in total.
    fn choose_with_loans(
        &self,
        mut members: u64,
        nodes: impl Iterator<Item = NodeId>,
    ) -> Vec<NodeChoice> {
        let mut choices = Vec::new();
        for slot in nodes.filter_map(|node| self.draft.candidates.nodes.slot(node)) {
            let count = self.count_with_loans(slot, members.min(self.request.per_node_max()));
            if count > 0 {
                choices.push(NodeChoice { slot, count });
                members -= count;
            }
            if members == 0 {
                break;
            }
        }
        choices
    }

    /// Returns how many of `count_max` members fit on the node, or 0 if none can borrow there.
    fn count_with_loans(&self, slot: Slot, count_max: u64) -> u64 {
        let loans = self.loans_on(slot, count_max).unwrap_or_default();
        if loans.is_empty() {
            return 0;
        }

        let candidates = &self.draft.candidates;
        let without_cpus = Request { count: count_max, ..self.request.borrowing(u64::MAX) };
        let has_cpus_for = |count: &u64| {
            let borrowed_milli = Loan::total_milli(&loans[..loans.len().min(*count as usize)]);
            let mut together = self.request;
            together.demand.wants = self.request.demand.wants.times(*count);
            candidates.allocatable(slot, &together.borrowing(borrowed_milli)) > 0
        };
        (1..=candidates.allocatable(slot, &without_cpus)).take_while(has_cpus_for).count() as u64
    }

    /// Returns the loans that `count` elements would get on the node, or `None` if this plan has
    /// already used one of the lenders.
    fn loans_on(&self, slot: Slot, count: u64) -> Option<Vec<Loan>> {
        let id = self.draft.candidates.get(slot).id;
        if !self.lender_nodes.contains(&id) {
            return Some(Vec::new());
        }

        let state = self.draft.state;
        let loans = state.loans_on(state.node(id)?, self.run, self.request.position, count);
        let is_used = loans.iter().any(|loan| self.used_lenders.contains(&(id, loan.lender)));
        if is_used { None } else { Some(loans) }
    }

    fn record_lent(&mut self, slot: Slot, loans: &[Loan]) {
        let id = self.draft.candidates.get(slot).id;
        self.used_lenders.extend(loans.iter().map(|loan| (id, loan.lender)));
    }
}
