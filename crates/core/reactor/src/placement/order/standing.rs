//! Where an owner stands in fair share: the one with the lowest load goes next.
//!
//! The load is the owner's recent use of its dominant resource, as a part of what the cluster has of
//! that, divided by the owner's weight. Placed elements count as if they had already run for as long as
//! the owner's attempts usually do. Otherwise one plan would give all room to one owner.

use state_machine::sharing::{Dominant, dominant};
use state_machine::{Node, State};

/// How long the attempts of an owner are taken to run until one has ended, in milliseconds.
const UNKNOWN_MS: u64 = 10_000;

/// What a node adds to the cluster.
pub fn capacity(node: &Node) -> Dominant {
    if node.takes_work() { dominant(node.capacity, &node.counted) } else { Dominant::default() }
}

/// The standing of an owner.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// Its recent use.
    pub used: Dominant,
    /// Its weight.
    pub weight: u32,
    /// About how long its attempts run, in milliseconds.
    pub(crate) usual_ms: u64,
    /// What its placed elements have.
    held: Dominant,
    capacity: Dominant,
}

impl Standing {
    /// The standing of an owner in a cluster with this capacity.
    pub fn new(state: &State, owner: &str, capacity: Dominant, now_ms: u64) -> Standing {
        let sharing = state.sharing();
        let account = sharing.account(owner, now_ms);
        let held = sharing.held(owner);
        Standing {
            used: account.used,
            weight: sharing.weight(owner),
            usual_ms: if account.usual_ms == 0 { UNKNOWN_MS } else { account.usual_ms },
            held: dominant(held.resources, &held.counted),
            capacity,
        }
    }

    /// The load, which is never negative.
    pub fn load(&self) -> f64 {
        let expected =
            |at: usize| self.used[at] as f64 + self.held[at] as f64 * self.usual_ms as f64;
        self.largest_part([0, 1, 2].map(expected)).1 / f64::from(self.weight)
    }

    /// The position of the resource of which it has used the largest part, and for how many
    /// milliseconds that is all that the cluster has.
    pub fn dominant_use(&self) -> (usize, f64) {
        self.largest_part(self.used.map(|used| used as f64))
    }

    /// About how many more elements of this size bring it to a load.
    pub(crate) fn elements_until(&self, load: f64, each: Dominant) -> u64 {
        let step = self.largest_part(each.map(|amount| amount as f64)).1 * self.usual_ms as f64;
        ((load - self.load()) * f64::from(self.weight) / step).ceil() as u64
    }

    pub(crate) fn place(&mut self, each: Dominant, count: u64) {
        for (held, amount) in self.held.iter_mut().zip(each) {
            *held = held.saturating_add(amount.saturating_mul(count));
        }
    }

    fn largest_part(&self, amounts: [f64; 3]) -> (usize, f64) {
        let parts = (0..3)
            .filter(|at| self.capacity[*at] > 0)
            .map(|at| (at, amounts[at] / self.capacity[at] as f64));
        parts.fold((0, 0.0), |most, next| if next.1 > most.1 { next } else { most })
    }
}
