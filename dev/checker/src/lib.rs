//! Gives work to a cluster of real nodes, and judges what became of it. The chaos test and the fleet share it.
//!
//! - [`Node`] is what a test has to provide for each of its machines.
//! - [`Clients`] submit random jobs, whose tasks write to a [`TaskLog`]. The [`Verdict`] compares the runs with it.
//! - [`jobs`] has graphs, locks and gangs, and [`ticks`] has schedules. Their tasks write to the [`witness`].
//!
//! It must never rely on what Windlass reports: tasks log their start and end outside of the cluster.

// A panic is how a test fails.
#![allow(clippy::unwrap_used)]

mod client;
mod clients;
pub mod jobs;
mod node;
mod output;
mod task_log;
pub mod ticks;
mod user;
mod verdict;
pub mod witness;
mod work;

pub use client::{Answer, Call};
pub use clients::{Accepted, Clients, StopOnDrop};
pub use node::{API, Node, any};
pub use task_log::{Freeze, TaskLog, boot_s};
pub use verdict::{Incidents, Verdict};
