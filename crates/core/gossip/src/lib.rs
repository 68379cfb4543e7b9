//! What members tell each other: who is there, at which address, and how busy.
//!
//! Each round a node calls one member that listens, and both send some of the records that they
//! have. A member that does not listen only calls. See `docs/adr/0040-gossip.md`.
//!
//! This crate has no clock, socket or random source. What it says is hearsay: it must never extend
//! or end a lease, and an address in it is a hint until a handshake has confirmed it.

mod calls;
mod record;
mod table;

pub use calls::{Call, ROUND_MS};
pub use record::{News, Record};
pub use table::{RECORDS_MAX, Table};
