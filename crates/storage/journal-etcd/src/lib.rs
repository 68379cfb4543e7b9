//! The journal of a cluster, stored in an etcd that somebody else operates.
//!
//! The leader is whoever holds a leased key, the lock. Every append is a transaction that compares the lock
//! and the journal's head, so a former leader and a repeated request write nothing. Terms and indexes are the
//! journal's own: revisions of etcd go back in a restore and disappear in a compaction.
//!
//! It must never touch a key outside of its prefix, compact etcd, or append to a journal that has lost entries.

#![deny(unsafe_code)]

mod address;
mod client;
mod config;
mod driver;
mod error;
mod etcd;
mod format;
mod health;
mod keys;
mod restore;
mod seen;
mod shared;
mod snapshot;
mod source;

pub use address::Address;
pub use config::{Config, Connection, LOCK_TTL, Start, User};
pub use error::Error;
pub use etcd::Etcd;
pub use health::{EndpointHealth, EndpointStatus, Health};
pub use restore::{Found, Restore, find, restore, retire};
