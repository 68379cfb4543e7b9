//! Decides when the node asks for work: after a delay that grows with its load.
//!
//! Among equal nodes, the leader therefore receives the offer of the least loaded one first. An
//! offer stands until the node is given work. A full node also makes offers, later, because
//! elements may be prefetched there. An offer does not say how much the node can take; the leader
//! knows that from the state.

use std::collections::{BTreeMap, BTreeSet};

use model::{Attempt, Resources};

/// The delay of a full node, in milliseconds. An idle node does not wait.
const DELAY_MS_MAX: u64 = 20;

#[derive(Debug)]
pub(super) struct OfferTimer {
    capacity: Resources,
    /// What was assigned and has not ended, with the resources it reserves. Attempts that were
    /// running before this daemon started are missing, because the supervisor only reports their
    /// ids.
    assigned: BTreeMap<Attempt, Resources>,
    reserved: Resources,
    /// When the node started to want work. `None` while an offer stands, or while the node is not
    /// registered.
    wants_since_ms: Option<u64>,
}

impl OfferTimer {
    pub(super) fn new(capacity: Resources) -> OfferTimer {
        OfferTimer {
            capacity,
            assigned: BTreeMap::new(),
            reserved: Resources::default(),
            wants_since_ms: None,
        }
    }

    /// Schedules an offer, because the node was registered or has just been given work.
    pub(super) fn schedule(&mut self, now_ms: u64) {
        self.wants_since_ms = Some(now_ms);
    }

    /// Cancels the offer, because the node is not registered.
    pub(super) fn deregistered(&mut self) {
        self.wants_since_ms = None;
    }

    pub(super) fn assigned(&mut self, attempt: Attempt, wants: Resources) {
        if self.assigned.insert(attempt, wants).is_none() {
            self.reserved.add(wants);
        }
    }

    pub(super) fn ended(&mut self, attempt: Attempt) {
        if let Some(wants) = self.assigned.remove(&attempt) {
            self.reserved.sub(wants);
        }
    }

    /// A supervisor is connected that holds exactly these attempts.
    pub(super) fn held(&mut self, held: &BTreeSet<Attempt>) {
        self.assigned.retain(|attempt, _| held.contains(attempt));
        self.reserved = Resources::default();
        for wants in self.assigned.values() {
            self.reserved.add(*wants);
        }
    }

    /// Whether an offer is due. If so, it counts as made.
    pub(super) fn take_due(&mut self, now_ms: u64) -> bool {
        let due = self.due_ms().is_some_and(|due_ms| due_ms <= now_ms);
        if due {
            self.wants_since_ms = None;
        }
        due
    }

    /// When the next offer is due, if nothing changes.
    pub(super) fn due_ms(&self) -> Option<u64> {
        let since_ms = self.wants_since_ms?;
        Some(since_ms + DELAY_MS_MAX * self.load_milli() / 1000)
    }

    /// The reserved share of the scarcest resource, in thousandths.
    fn load_milli(&self) -> u64 {
        let share = |used: u64, all: u64| match used {
            0 => 0,
            _ => (u128::from(used) * 1000 / u128::from(all.max(1))).min(1000) as u64,
        };
        let cpu_milli = share(self.reserved.cpu_milli, self.capacity.cpu_milli);
        cpu_milli.max(share(self.reserved.memory_bytes, self.capacity.memory_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Element, RunId};

    fn attempt(index: u32) -> Attempt {
        Attempt { element: Element { run: RunId(1), task: 0, index }, number: 1 }
    }

    #[test]
    fn the_delay_grows_with_the_load_up_to_a_full_node() {
        let each = Resources { cpu_milli: 1_000, memory_bytes: 0 };
        let mut offers = OfferTimer::new(each.times(4));
        assert_eq!(offers.due_ms(), None, "the node is not registered");
        offers.schedule(100);
        for (assigned, due_ms) in [(0, 100), (1, 105), (2, 110), (4, 120), (9, 120)] {
            (0..assigned).for_each(|index| offers.assigned(attempt(index), each));
            assert_eq!(offers.due_ms(), Some(due_ms), "{assigned} given");
        }
        assert!(!offers.take_due(119) && offers.take_due(120));
        assert!(!offers.take_due(500), "its offer stands");
        offers.schedule(500);
        (1..9).for_each(|index| offers.ended(attempt(index)));
        assert_eq!(offers.due_ms(), Some(505), "ended attempts do not count");
        offers.held(&BTreeSet::new());
        assert!(offers.take_due(500));
    }

    #[test]
    fn the_scarcest_resource_counts() {
        let mut offers = OfferTimer::new(Resources { cpu_milli: 4_000, memory_bytes: 1 << 60 });
        offers.schedule(0);
        offers.assigned(attempt(1), Resources { cpu_milli: 0, memory_bytes: 1 << 59 });
        assert_eq!(offers.due_ms(), Some(10));
    }
}
