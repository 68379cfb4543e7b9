//! What a snapshot of the cluster takes from history, and the history that a restore makes of it.
//!
//! The state has only the number of ended elements, and a cluster that continues from the snapshot
//! has no other history. Without this part a failed element would be reported as succeeded, a rerun
//! would lose the results of what it does not repeat, and a parent could not wait for a named child
//! that had ended.

mod messages;
mod restore;
mod save;

pub use messages::artifacts;
pub use restore::facts;
pub use save::{history, unsuccessful};
