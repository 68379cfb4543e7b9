//! The protocol of processors, as `docs/reference/processor.md` specifies it, and the driver for it.
//!
//! A processor is an HTTP service that runs jobs. This crate must never retry, follow a redirect, or read more of a
//! response than a stated limit.

mod client;
mod protocol;

pub use client::Client;
pub use protocol::{Command, Job, PROBE_ID, State, Status, Verdict, is_request_id};
