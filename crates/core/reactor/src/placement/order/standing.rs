//! Computes each owner's *load* for fair share. The owner with the lowest load has the next turn.
//!
//! The owner's recent usage of CPUs, memory and GPUs is divided by the cluster's capacity of each.
//! The load is the largest of these three shares, divided by the owner's weight.
//!
//! Placed elements count as if they had already run for the owner's usual run time. Otherwise the
//! load would not rise during a plan, and one owner would get all free capacity.

use state_machine::State;
use state_machine::sharing::{Dominant, dominant};

pub use crate::placement::nodes::capacity;

/// The run time that is assumed for an owner's attempts until the first of them has ended.
const USUAL_MS_DEFAULT: u64 = 10_000;

/// An owner's usage and weight, from which fair share decides which owner goes next.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// The owner's recent usage of CPUs, memory and GPUs: the amount times the milliseconds held.
    pub used: Dominant,
    /// The owner's weight. Twice the weight entitles an owner to twice the usage.
    pub weight: u32,
    /// The average run time of the owner's recent attempts. Never zero.
    pub(super) usual_ms: u64,
    /// The resources of the owner's placed elements, including those of the current plan.
    held: Dominant,
    cluster_capacity: Dominant,
}

impl Standing {
    /// Reads an owner's usage and weight from the state, for a cluster with the given total
    /// capacity.
    pub fn new(state: &State, owner: &str, capacity: Dominant, now_ms: u64) -> Standing {
        let sharing = state.sharing();
        let account = sharing.account(owner, now_ms);
        let held = sharing.held_with_extra_gpus(owner);
        Standing {
            used: account.used,
            weight: sharing.weight(owner),
            usual_ms: if account.usual_ms == 0 { USUAL_MS_DEFAULT } else { account.usual_ms },
            held: dominant(held.resources, &held.counted),
            cluster_capacity: capacity,
        }
    }

    /// Returns the owner's load: its weighted share of the cluster. The load is never negative.
    pub fn load(&self) -> f64 {
        let expected_usage = std::array::from_fn(|resource| {
            self.used[resource] as f64 + self.held[resource] as f64 * self.usual_ms as f64
        });
        let (_, share) = self.dominant_share(expected_usage);
        share / f64::from(self.weight)
    }

    /// Returns the owner's *dominant resource*: the one for which usage divided by cluster capacity
    /// is highest. The result is the resource's index in `used`, and that quotient in milliseconds.
    pub fn dominant_use(&self) -> (usize, f64) {
        self.dominant_share(self.used.map(|used| used as f64))
    }

    /// Estimates how many more elements of `element_size` the owner can place until its load
    /// reaches `target_load`.
    pub(super) fn elements_until(&self, target_load: f64, element_size: Dominant) -> u64 {
        let (_, share) = self.dominant_share(element_size.map(|amount| amount as f64));
        let usage_per_element = share * self.usual_ms as f64;
        ((target_load - self.load()) * f64::from(self.weight) / usage_per_element).ceil() as u64
    }

    pub(super) fn add_placed(&mut self, element_size: Dominant, count: u64) {
        for (held, amount) in self.held.iter_mut().zip(element_size) {
            *held = held.saturating_add(amount.saturating_mul(count));
        }
    }

    /// Returns the index and the value of the largest share. A share is an entry of `amounts`
    /// divided by the cluster's capacity of that resource.
    fn dominant_share(&self, amounts: [f64; 3]) -> (usize, f64) {
        let mut dominant_resource = 0;
        let mut largest_share = 0.0;
        for (resource, &capacity) in self.cluster_capacity.iter().enumerate() {
            if capacity == 0 {
                continue;
            }
            let share = amounts[resource] / capacity as f64;
            if share > largest_share {
                dominant_resource = resource;
                largest_share = share;
            }
        }
        (dominant_resource, largest_share)
    }
}
