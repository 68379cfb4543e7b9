//! Starts, contains, watches and ends processes, and reads their output.
//!
//! Tasks must outlive the daemon, so the supervisor in this crate runs as a process of its own. It
//! must never know of journals, placement, or more of a job than a single attempt.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no policies or bounds"))]

pub mod args;
pub mod client;
pub mod exec;
pub mod prologue;
pub mod supervisor;

pub mod bare;

pub mod containment;
mod guests;
mod mask;
pub mod spawn;
pub mod user;
