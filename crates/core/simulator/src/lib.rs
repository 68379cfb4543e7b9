//! Answers "what if": runs a workload through the real planner and the real state machine, in virtual time.
//!
//! Nodes start what is placed at once, never fail, and each element runs for the time that the workload
//! gives it. The same input always gives the same report.
//!
//! This crate must never decide who goes next, or read a clock or a file.

mod children;
mod cluster;
mod gone;
mod past;
mod report;
pub mod swf;
mod workload;

pub use cluster::simulate;
pub use past::Past;
pub use reactor::placement::Backfill;
pub use report::{Figures, Report};
pub use workload::{Child, ElementPosition, Job, Node, Policies, Workload};

/// Why a workload cannot be simulated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A line of a trace is not in the Standard Workload Format.
    #[error("line {line}: {problem}")]
    Trace {
        /// Its number, from 1.
        line: usize,
        /// What is wrong with it.
        problem: String,
    },
    /// A node has sent a workload that cannot be read.
    #[error("the history of the node cannot be read: {0}")]
    History(#[from] proto::InvalidField),
}
