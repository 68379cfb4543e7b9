//! Snapshots: the state as bytes.
//!
//! A snapshot is a sequence of length-prefixed items, so that one of any size can be written and
//! read in small chunks. It must not contain anything that can be derived, and the reader must not
//! trust it: an inconsistent snapshot is an error.

mod builder;
mod encode;
mod fields;
mod jobs;
mod read;
mod run_builder;

use model::level;

pub use builder::UnsuccessfulByTask;
pub use encode::{UnsuccessfulLookup, encode, encode_with_unsuccessful};
pub use read::Reader;

/// Why a snapshot cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The bytes are not a valid snapshot.
    #[error("item {item} of the snapshot is invalid: {why}")]
    Malformed {
        /// The index of the invalid item.
        item: u64,
        /// What is wrong with it.
        why: String,
    },
    /// The snapshot is incomplete.
    #[error("the snapshot ends after item {item}, before its own end")]
    Truncated {
        /// The number of complete items.
        item: u64,
    },
    /// The snapshot was written by a newer version.
    #[error(
        "the snapshot needs level {level}, this binary knows {}; start the newer version that wrote it",
        level::HIGHEST
    )]
    TooNew {
        /// The level it needs.
        level: u32,
    },
}
