//! Sessions between workers and the leader, on the same node or on different ones.
//!
//! ```text
//!  worker ── client ──┬── own control part ──┬── leads: the reactor
//!                     │                      └── follows: relay ──┐
//!                     └── stream to any control node ──┬── leads ──┤ the leader's reactor
//!                                                      └── relay ──┘
//! ```
//!
//! The worker always opens the session, so it may be behind NAT. Nothing is lost when a session
//! ends: the worker opens another, with the same control node or another one, and its tasks
//! continue. Only the leader acknowledges messages; a relay just forwards them.

mod client;
mod link;
mod output_mux;
mod server;
pub mod tickets;
mod window;

pub use client::{ControlEndpoints, SessionClient};
pub use link::WorkerSession;
pub use server::{RefusalPace, SessionServer};
pub use window::Window;
