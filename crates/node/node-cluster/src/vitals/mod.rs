//! What only a node itself can measure: its clock, certificate and inodes, and whom it can call.
//!
//! Each node measures regularly. A worker sends the result to the control node of its session, and
//! `doctor` collects the reports from all control nodes. None of this needs a leader or the journal,
//! and no decision must ever depend on it.

mod measure;
mod reports;

pub use measure::{Destination, of_data_dir, report};
pub use reports::{Reports, Survey};
