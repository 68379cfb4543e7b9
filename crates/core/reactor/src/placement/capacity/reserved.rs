//! The room that one plan keeps on nodes for tasks that cannot start yet.
//!
//! Another task may use a node with a hold if it passes its gate, or if it leaves enough.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use model::Resources;
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Taken};

use crate::placement::capacity::bottleneck::Scarce;
use crate::placement::capacity::window::Gate;
use crate::placement::estimate::Lasts;
use crate::placement::nodes::candidate::Candidate;
use crate::placement::nodes::ranked::Slot;
use crate::placement::request::{KeptRoom, Request};

/// The least time until a plan is repeated only because time has passed, in milliseconds.
const AGAIN_MS_MIN: u64 = 1_000;

/// Room on one node.
#[derive(Clone, Debug)]
pub(crate) struct Hold<'a> {
    pub(crate) task: QueuedTask,
    pub(crate) gate: Rc<Gate>,
    /// What is taken when the task starts, with the task.
    pub(crate) then: Taken,
    /// What has to be free beside that. The headroom of another task may be the same room.
    pub(crate) margin: Resources,
    /// What the task takes beyond what those leave that it waits for.
    pub(crate) beyond: Resources,
    pub(crate) scarce: Scarce<'a>,
}

impl Hold<'_> {
    /// How many of `count` elements leave enough for the task, if any does.
    fn fit_beside(&self, node: &Candidate, demand: &Demand<'_>, count: u64) -> Option<u64> {
        let count = node.room_with(&self.then).fit(demand, count).ok()?;
        let limit = node.node.capacity.beyond(self.margin);
        Some(limit.fit_count(self.then.allocated, demand.wants, count)).filter(|count| *count > 0)
    }
}

#[derive(Debug)]
pub(crate) struct Holds<'a> {
    now_ms: u64,
    by_node: BTreeMap<Slot, Vec<Hold<'a>>>,
    /// When a plan could do more although nothing has changed.
    again_ms: Cell<Option<u64>>,
}

impl<'a> Holds<'a> {
    pub(crate) fn new(now_ms: u64) -> Holds<'a> {
        Holds { now_ms, by_node: BTreeMap::new(), again_ms: Cell::new(None) }
    }

    pub(crate) fn add(&mut self, slot: Slot, hold: Hold<'a>) {
        self.by_node.entry(slot).or_default().push(hold);
    }

    pub(crate) fn on(&self, slot: Slot) -> &[Hold<'a>] {
        self.by_node.get(&slot).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &Hold<'a>)> {
        self.by_node.iter().flat_map(|(slot, holds)| holds.iter().map(|hold| (*slot, hold)))
    }

    /// How many of `count` elements that fit on the node now may go there.
    pub(crate) fn allow(
        &self,
        slot: Slot,
        node: &Candidate,
        request: &Request<'_>,
        count: u64,
    ) -> u64 {
        self.on(slot).iter().fold(count, |count, hold| self.allows(hold, node, request, count))
    }

    /// The same for one hold.
    pub(crate) fn allows(
        &self,
        hold: &Hold<'_>,
        node: &Candidate,
        request: &Request<'_>,
        count: u64,
    ) -> u64 {
        match request.kept_room {
            KeptRoom::Ignored => count,
            KeptRoom::Avoided if hold.scarce.is_in(&request.demand.amounts()) => 0,
            _ if count == 0 || hold.gate.lets_pass(self.now_ms, request.lasts) => count,
            _ => hold.fit_beside(node, &request.demand, count).unwrap_or_else(|| {
                self.note_refusal(&hold.gate, request.lasts);
                0
            }),
        }
    }

    /// Notes elements that the plan has allocated.
    pub(crate) fn allocate(
        &mut self,
        slot: Slot,
        node: &Candidate,
        request: &Request<'_>,
        count: u64,
    ) {
        let holds = self.by_node.get_mut(&slot).into_iter().flatten();
        for hold in holds.filter(|hold| !hold.gate.lets_pass(self.now_ms, request.lasts)) {
            hold.then.add(&node.node, &request.demand, count);
        }
    }

    /// Asks for another plan when a task may pass a gate that it may not pass now.
    pub(crate) fn note_refusal(&self, gate: &Gate, lasts: Lasts) {
        gate.next_chance_ms(self.now_ms, lasts)
            .into_iter()
            .for_each(|at_ms| self.plan_again(at_ms));
    }

    /// Asks for another plan at this time, or soon after it.
    pub(crate) fn plan_again(&self, at_ms: u64) {
        let at_ms = at_ms.max(self.now_ms.saturating_add(AGAIN_MS_MIN));
        self.again_ms.set(Some(self.again_ms.get().map_or(at_ms, |known| known.min(at_ms))));
    }

    pub(crate) fn again_ms(&self) -> Option<u64> {
        self.again_ms.get()
    }
}
