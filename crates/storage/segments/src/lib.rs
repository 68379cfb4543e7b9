//! The output of attempts: stored in few files, and found again through short lists of extents.
//!
//! The supervisor's [`Writer`] appends frames of all attempts to shared segments, so that a million
//! small tasks do not create a million files. The daemon's [`Store`] reads them, also while more is
//! written. Both sides live in this module because they share the file format.
//!
//! The writer must never block its caller, who holds tasks back while [`Writer::has_room`] says no.
//! When the disk hangs or is full, bytes are dropped, counted, and replaced by a mark. A reader must
//! never show a byte that the task did not write at that place.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests need no policies or bounds"))]

mod extents;
mod frame;
#[doc(hidden)]
pub mod fuzz;
mod mark;
mod read;
mod space;
mod stream;
mod write;

pub use mark::was_stored;
pub use read::{
    AttemptReader, ByOwner, Chunk, Cursor, Entry, FileGroup, FileGroupKind, FindOwners, FoundEnd,
    Limits, Merge, Portion, PortionLimit, PruneResult, ReadError, ReadPosition, Recovered,
    SaveError, Skipped, Store, Tail,
};
pub use space::{DiskSpace, SpaceShortage};
pub use stream::Stream;
pub use write::{Completion, Config, Share, Writer, Written};

#[cfg(test)]
mod tests;
