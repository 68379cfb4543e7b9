//! The locks while a plan is made.
//!
//! A task that waits keeps what its next element needs of each of its locks from all tasks behind
//! it, whether it waits for that lock, for another one or for a node. Keeping only what it lacks
//! would leave fewer locks idle, but a stream of tasks that need less could then pass it for ever.

use machine::{Demand, Locks, State};
use model::Counted;

static NONE: Counted = Counted::NONE;

pub(super) struct PlannedLocks {
    /// With what the plan has taken so far, and what tasks further ahead keep.
    locks: Locks,
}

fn wanted<'a>(demand: Demand<'a>) -> &'a Counted {
    demand.requirements.map_or(&NONE, |requirements| &requirements.locks)
}

impl PlannedLocks {
    pub(super) fn new(state: &State) -> PlannedLocks {
        PlannedLocks { locks: state.locks().clone() }
    }

    /// How many elements with this demand can get their locks.
    pub(super) fn fit_count(&self, demand: Demand<'_>) -> u64 {
        self.locks.fit_count(wanted(demand))
    }

    pub(super) fn take(&mut self, demand: Demand<'_>, elements: u64) {
        self.locks.take(wanted(demand), elements);
    }

    /// Keeps the locks for elements that wait together, unless they could never run: because one of
    /// the locks is too small, or because no node suits them.
    pub(super) fn wait(
        &mut self,
        demand: Demand<'_>,
        elements: u64,
        suits_a_node: impl FnOnce() -> bool,
    ) {
        let wanted = wanted(demand);
        let are_large_enough =
            wanted.iter().all(|(name, amount)| amount <= self.locks.size(name) / elements);
        if !wanted.is_empty() && are_large_enough && suits_a_node() {
            self.take(demand, elements);
        }
    }
}
