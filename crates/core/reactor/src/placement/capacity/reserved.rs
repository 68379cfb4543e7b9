//! The capacity that one plan keeps on each node for waiting tasks.
//!
//! Another task may use a reserved node in two cases: it ends before the waiting task starts, or it
//! leaves enough capacity for the waiting task. `Candidates::count_allowed_by` applies this rule.

use std::collections::BTreeMap;
use std::rc::Rc;

use model::Resources;
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Taken};

use super::bottleneck::Bottleneck;
use super::window::BackfillWindow;
use crate::placement::nodes::{Candidate, Slot};
use crate::placement::request::Request;

/// Capacity on one node that is kept for a task, which has a reservation or is preempting there.
#[derive(Clone, Debug)]
pub(crate) struct ReservedCapacity<'a> {
    pub(crate) task: QueuedTask,
    pub(crate) window: Rc<BackfillWindow>,
    /// The resources that will be in use on the node once the task has started, including its own.
    pub(crate) taken_at_start: Taken,
    /// The resources that must also be free at the task's start, for its headroom and for measured
    /// load. They do not count as taken, because several tasks can share the same headroom.
    pub(crate) margin: Resources,
    /// The resources that the task needs in addition to those that its blocking attempts release.
    pub(crate) needed_beyond_blockers: Resources,
    pub(crate) bottleneck: Bottleneck<'a>,
}

/// All reserved capacity of one plan, by node.
#[derive(Debug, Default)]
pub(crate) struct ReservedNodes<'a> {
    by_node: BTreeMap<Slot, Vec<ReservedCapacity<'a>>>,
}

impl ReservedCapacity<'_> {
    /// Returns how many of `count` elements could still be running when the waiting task starts,
    /// without taking capacity that the task needs.
    pub(super) fn spare_count(
        &self,
        candidate: &Candidate,
        demand: &Demand<'_>,
        count: u64,
    ) -> u64 {
        let Ok(count) = candidate.room_with(&self.taken_at_start).fit(demand, count) else {
            return 0;
        };
        let usable = candidate.node.capacity.beyond(self.margin);
        usable.fit_count(self.taken_at_start.allocated, demand.wants, count)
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

    /// Subtracts newly allocated elements from the spare capacity of each reservation on the node,
    /// unless the reservation's backfill window admits them.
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
                reserved.taken_at_start.add(&candidate.node, &request.demand, count);
            }
        }
    }
}
