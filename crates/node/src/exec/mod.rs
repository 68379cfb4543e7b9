//! Commands inside of running attempts.
//!
//! ```text
//! client ──> control node ──(leader)── OpenExec in the session ──> worker part ── Describe ──> supervisor
//!                 ^                                                     │
//!                 └────────── a stream that the worker opens ───────── process in the attempt's cgroups
//! ```
//!
//! The worker opens the stream, so it may be behind NAT, and nothing of it delays its session. Nothing here is kept or
//! repeated: if a node on the way fails, the command is hung up on.

mod local;
mod tickets;

pub(crate) use local::LocalExecs;
pub use tickets::ExecStreams;
pub(crate) use tickets::{Ends, Tickets};
