//! A snapshot of the whole cluster in one file, from which it can continue elsewhere.
//!
//! ```text
//! magic    8 bytes, which name the format and its version
//! part     crc, length, number, kind, bytes       head, state, history, lists, trees, end
//! ```
//!
//! The head is JSON and describes the snapshot. The state has the format of [`state_machine::snapshot`],
//! with the failures in live runs from history. It is followed by what else those runs need from
//! history, by the item lists, each with its hash, and on request by the trees of uploads and
//! artifacts. The reader finds out by itself which files are missing, so it also does for a snapshot
//! of an older version.
//!
//! Parts are numbered, and all checksums but the first are seeded with
//! that of the head, so a part from another snapshot or a missing part is detected. The end part
//! shows that the file is complete. Later versions have to keep this frame, since older clients check
//! their snapshots by it.
//!
//! A snapshot must never contain a key: the secrets of jobs are sealed in it, as they are in the
//! journal. No part may be used before its checksum is verified.

mod fault;
mod format;
mod incomplete;
mod parts;
mod read;
pub mod write;

#[cfg(test)]
mod tests;

pub use fault::Fault;
pub use format::Head;
pub use incomplete::Incomplete;
pub use read::{ContentSink, SnapshotContents, read};
pub use read::{SnapshotSummary, check};
pub use write::{Aborted, Sources, write};
