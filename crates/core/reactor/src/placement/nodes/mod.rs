//! The nodes that can receive work, sorted for the placement policies.
//!
//! This index is the only data that the planner keeps between plans. It knows nothing about queued
//! tasks or reservations.

mod candidate;
mod index;
mod ranked;

pub(super) use candidate::{Candidate, FreeKey, NodeKind, allocated_assignments};
pub(super) use index::NodeIndex;
pub use index::capacity;
pub(super) use ranked::{NodeFilter, Slot};
