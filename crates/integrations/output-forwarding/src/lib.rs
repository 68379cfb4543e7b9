//! Sends the output of a node's tasks to central places, and reads it back from those that store files.
//!
//! ```text
//! segments ─▶ Pump ─▶ Lines ─▶ syslog, OTLP
//!   cursor ◀───┴─────────────▶ Archive (S3, a directory) ─▶ `windlass logs`
//! ```
//!
//! The files of the node are the only queue: each destination has a cursor in them, which is stored
//! once the receiver has what lies before it. This crate must never make a task or retention wait,
//! pass over output without a mark, or show a key.

mod archive;
mod destination;
mod forwarder;
mod lines;
mod log_records;
mod names;
mod parcel;
mod pump;
mod state;
mod syslog;

pub use archive::Archive;
pub use destination::{Destination, Error};
pub use forwarder::Forwarder;
pub use parcel::Origin;

/// For `--log`, this crate is a part of `node`.
const LOG_TARGET: &str = "node::forwarding";
