//! The CPUs that the members of a preempting gang will borrow, so that no victim has to free them.

use std::collections::{BTreeMap, BTreeSet};

use model::NodeId;
use state_machine::{Loan, Taken};

use crate::placement::capacity::Candidates;
use crate::placement::nodes::Slot;
use crate::placement::request::Request;

/// The loans of the first members on each node. There are none unless the gang is a child.
#[derive(Default)]
pub(super) struct GangLoans(BTreeMap<Slot, Vec<Loan>>);

impl GangLoans {
    /// Finds the loans for `request`. Another child counts on those of the nodes in `spoken_for`.
    pub(super) fn of(
        candidates: &Candidates<'_>,
        request: &Request<'_>,
        spoken_for: &BTreeSet<NodeId>,
    ) -> GangLoans {
        let state = candidates.state;
        let mut by_node = BTreeMap::new();
        if request.shape.is_gang_child()
            && let Some(child) = state.runs().get_if_decoded(request.run)
        {
            let members = request.per_node_max().min(request.shape.at_once());
            for (node, _) in state.waiting_parents(&request.shape.owner) {
                if let Some(slot) = candidates.nodes.slot(node.id)
                    && !spoken_for.contains(&node.id)
                {
                    let loans = || state.loans_on(node, child, request.position, members);
                    by_node.entry(slot).or_insert_with(loans);
                }
            }
        }
        by_node.retain(|_, loans| !loans.is_empty());
        GangLoans(by_node)
    }

    /// Returns the request of one more element on a node. `chosen` has the nodes of the earlier ones.
    pub(super) fn next_on<'a>(
        &self,
        slot: Slot,
        chosen: &[Slot],
        request: &Request<'a>,
    ) -> Request<'a> {
        self.next_loan(slot, chosen).map_or(*request, |loan| request.borrowing(loan.cpu_milli))
    }

    /// Returns the loan of one more element on a node. `chosen` has the nodes of the earlier ones.
    pub(super) fn next_loan(&self, slot: Slot, chosen: &[Slot]) -> Option<&Loan> {
        let loans = self.0.get(&slot)?;
        loans.get(chosen.iter().filter(|other| **other == slot).count())
    }

    /// Returns how many of `count_max` elements fit on a node beside `taken`.
    pub(super) fn fit_count(
        &self,
        candidates: &Candidates<'_>,
        slot: Slot,
        mut taken: Taken,
        request: &Request<'_>,
        count_max: u64,
    ) -> u64 {
        let candidate = candidates.get(slot);
        let mut borrowers = 0;
        for loan in self.0.get(&slot).into_iter().flatten().take(count_max as usize) {
            let demand = request.borrowing(loan.cpu_milli).demand;
            if candidate.room_with(&taken).fit(&demand, 1).is_err() {
                return borrowers;
            }
            taken.add(&candidate.node, &demand, 1);
            borrowers += 1;
        }
        let others = candidate.room_with(&taken).fit(&request.demand, count_max - borrowers);
        borrowers + others.unwrap_or(0).min(count_max - borrowers)
    }
}
