//! A snapshot of the whole cluster in one file, from which it can continue elsewhere.
//!
//! ```text
//! magic    8 bytes, which name the format and its version
//! part     crc, length, number, kind, bytes       the head, the state, the lists, the end
//! ```
//!
//! The head is JSON and describes the snapshot. The state has the format of [`machine::snapshot`],
//! with the failures in live runs from history. It is followed by the item lists that live runs
//! need, each with its hash. Parts are numbered, and all checksums but the first are seeded with
//! that of the head, so a part from another snapshot or a missing part is detected. The end part
//! shows that the file is complete.
//!
//! A snapshot must never contain a key: the secrets of jobs are sealed in it, as they are in the
//! journal. No part may be used before its checksum is verified.

mod fault;
mod format;
mod read;
mod write;

#[cfg(test)]
pub(crate) mod tests;

pub use fault::Fault;
pub use format::Head;
pub(crate) use read::{ListSink, SnapshotContents, read};
pub use read::{SnapshotSummary, check};
pub(crate) use write::{Aborted, write};
