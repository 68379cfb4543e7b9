//! What every part of a node stands on: its data directory, clock, secrets, metrics and traces.
//!
//! Nothing here may know of another node, a request or a task that runs.

#![expect(
    missing_docs,
    reason = "`node` wires the parts field by field; their types say what they are"
)]

pub mod age_clock;
pub mod clock;
pub mod data_dir;
pub mod disk;
pub mod error;
pub mod failed_start;
pub mod history_writer;
pub mod info;
pub mod known_uids;
pub mod lock;
pub mod memory;
pub mod metrics;
pub mod random;
pub mod secrets;
pub mod stopping;
pub mod task_token;
pub mod traces;
pub mod twin;
pub mod usage_sums;
