//! The room that one plan keeps on nodes for tasks that cannot start yet.
//!
//! Another task may use a node with a hold if it ends before the room is needed, or if it leaves enough.

use std::cell::Cell;
use std::collections::BTreeMap;

use machine::Taken;

use super::candidate::Candidate;
use super::ranked::Slot;
use super::request::Request;

/// The least time until a plan is repeated only because time has passed, in milliseconds.
const AGAIN_MS_MIN: u64 = 1_000;

/// Room on one node.
#[derive(Clone, Debug)]
pub(super) struct Hold {
    /// When it is needed, Unix milliseconds.
    pub(super) until_ms: u64,
    /// Whether that time moves away as long as nothing ends, since it is only a guess.
    pub(super) recedes: bool,
    /// What is taken then, with what the room is kept for.
    pub(super) then: Taken,
}

#[derive(Debug)]
pub(super) struct Holds {
    now_ms: u64,
    by_node: BTreeMap<Slot, Vec<Hold>>,
    /// When a plan could do more although nothing has changed.
    again_ms: Cell<Option<u64>>,
}

impl Holds {
    pub(super) fn new(now_ms: u64) -> Holds {
        Holds { now_ms, by_node: BTreeMap::new(), again_ms: Cell::new(None) }
    }

    pub(super) fn add(&mut self, slot: Slot, hold: Hold) {
        self.by_node.entry(slot).or_default().push(hold);
    }

    pub(super) fn has(&self, slot: Slot) -> bool {
        self.by_node.contains_key(&slot)
    }

    /// How many of `count` elements that fit on the node now delay nothing.
    pub(super) fn allow(
        &self,
        slot: Slot,
        node: &Candidate,
        request: &Request<'_>,
        count: u64,
    ) -> u64 {
        let end_ms = self.end_ms(request);
        let holds = self.by_node.get(&slot).into_iter().flatten();
        holds.filter(|hold| end_ms > hold.until_ms).fold(count, |count, hold| {
            let spare = node.room_with(&hold.then).fit(&request.demand, count).unwrap_or(0);
            if spare == 0 && hold.recedes && request.timeout_ms.is_some() {
                self.plan_again(self.now_ms.saturating_add(end_ms - hold.until_ms));
            }
            spare
        })
    }

    /// Notes elements that the plan has allocated.
    pub(super) fn allocate(
        &mut self,
        slot: Slot,
        node: &Candidate,
        request: &Request<'_>,
        count: u64,
    ) {
        let end_ms = self.end_ms(request);
        let holds = self.by_node.get_mut(&slot).into_iter().flatten();
        for hold in holds.filter(|hold| end_ms > hold.until_ms) {
            hold.then.add(&node.node, &request.demand, count);
        }
    }

    /// Asks for another plan at this time, or soon after it.
    pub(super) fn plan_again(&self, at_ms: u64) {
        let at_ms = at_ms.max(self.now_ms.saturating_add(AGAIN_MS_MIN));
        self.again_ms.set(Some(self.again_ms.get().map_or(at_ms, |known| known.min(at_ms))));
    }

    pub(super) fn again_ms(&self) -> Option<u64> {
        self.again_ms.get()
    }

    fn end_ms(&self, request: &Request<'_>) -> u64 {
        request.timeout_ms.map_or(u64::MAX, |ms| self.now_ms.saturating_add(ms))
    }
}
