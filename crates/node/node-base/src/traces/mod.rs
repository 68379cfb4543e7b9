//! Records from which traces are made.
//!
//! A trace follows a submission through all parts of a node, without any of them depending on
//! tracing: each sends a small record of what it did and when. If tracing is disabled there is no
//! [`Traces`], and the only cost is that check.
//!
//! Sending a record never blocks: when the channel is full, the record is counted and dropped. No
//! state is kept that a restart would lose, since records are correlated by numbers from the
//! journal.

mod commits;
mod entry;
mod record;
mod sender;

pub use commits::{CommitTracker, planned};
pub use entry::trace_entry;
pub use entry::{ATTEMPTS_MAX, ELEMENTS_MAX, TASKS_MAX};
pub use record::{
    Commit, EndedAttempt, Placed, PlacedPart, Record, RunEnded, SpanRef, Submitted, TimeRange,
};
pub use sender::Traces;
