//! The capacity that one plan keeps on each node for waiting tasks.
//!
//! Other tasks may still use a reserved node. They must either end before the waiting task starts,
//! or leave enough capacity for it. `Candidates::count_allowed_by` applies this rule.

use std::collections::BTreeMap;
use std::rc::Rc;

use model::Resources;
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Taken};

use super::bottleneck::Bottleneck;
use super::window::BackfillWindow;
use crate::placement::nodes::{Candidate, Slot};
use crate::placement::request::Request;

/// The capacity that is kept for one waiting task on one node. The task either has a reservation on
/// the node, or is preempting attempts there.
#[derive(Clone, Debug)]
pub(crate) struct ReservedCapacity<'a> {
    pub(crate) task: QueuedTask,
    /// Whether attempts are being stopped for `task`.
    pub(crate) is_promise: bool,
    pub(crate) window: Rc<BackfillWindow>,
    /// The resources expected to be in use on the node when `task` starts, including those of
    /// `task` itself.
    pub(crate) taken_at_start: Taken,
    /// The resources that must stay unallocated when `task` starts. They are the task's `headroom`
    /// setting plus what programs outside Windlass use. Several tasks can share this margin, so it
    /// is not part of `taken_at_start`.
    pub(crate) headroom_and_load: Resources,
    /// The resources that `task` needs on this node, minus those that the blocking attempts will
    /// free. If `task` needs 7 CPUs and waits for an attempt that holds 5, this is 2 CPUs.
    pub(crate) needed_beyond_blockers: Resources,
    pub(crate) bottleneck: Bottleneck<'a>,
}

/// All reserved capacity of one plan, by node.
#[derive(Debug, Default)]
pub(crate) struct ReservedNodes<'a> {
    by_node: BTreeMap<Slot, Vec<ReservedCapacity<'a>>>,
}

impl ReservedCapacity<'_> {
    /// Returns how many of `count` elements fit into the spare capacity. That is the capacity which
    /// is expected to remain free on the node after the waiting task has started.
    pub(super) fn spare_count(
        &self,
        candidate: &Candidate,
        demand: &Demand<'_>,
        count: u64,
    ) -> u64 {
        let Ok(count) = candidate.room_with(&self.taken_at_start).fit(demand, count) else {
            return 0;
        };
        let usable = candidate.node.capacity.beyond(self.headroom_and_load);
        let count = usable.fit_count(self.taken_at_start.allocated, demand.wants, count);

        // Count only the elements whose GPU has room both now and when the waiting task starts. An
        // element that needs part of a GPU gets the fullest GPU on which it fits now. The waiting
        // task may need exactly that GPU, even if another one is spare.
        self.taken_at_start.clone().add_early(&candidate.taken, &candidate.node, demand, count)
    }
}

impl<'a> ReservedNodes<'a> {
    pub(crate) fn add(&mut self, slot: Slot, reserved: ReservedCapacity<'a>) {
        self.by_node.entry(slot).or_default().push(reserved);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_node.is_empty()
    }

    pub(crate) fn on(&self, slot: Slot) -> &[ReservedCapacity<'a>] {
        self.by_node.get(&slot).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &ReservedCapacity<'a>)> {
        self.by_node.iter().flat_map(|(slot, all)| all.iter().map(|reserved| (*slot, reserved)))
    }

    /// Deducts `count` newly placed elements from the spare capacity of each reservation on the
    /// node, by adding them to its `taken_at_start`. A reservation is skipped if the elements
    /// qualify as backfill for it.
    ///
    /// Call this before the elements are added to `candidate`.
    pub(super) fn record_allocation(
        &mut self,
        slot: Slot,
        candidate: &Candidate,
        request: &Request<'_>,
        count: u64,
        now_ms: u64,
    ) {
        let Some(on_node) = self.by_node.get_mut(&slot) else { return };
        for reserved in on_node {
            if !reserved.window.admits(now_ms, request.run_time) {
                let Candidate { taken, node, .. } = candidate;
                reserved.taken_at_start.add_early(taken, node, &request.demand, count);
            }
        }
    }
}
