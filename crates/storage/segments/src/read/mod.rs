//! The daemon's side: finds output, returns it in order, and marks what is missing.
//!
//! It reads while the supervisor writes, and after crashes and damage. It trusts only data with a
//! valid checksum, and must never show a byte that the attempt did not write at that place.

mod blocks;
mod cursor;
mod ends;
mod error;
mod evict;
mod feed;
mod file_groups;
pub(super) mod fuzz;
mod lost;
mod merge;
mod missing_end;
mod owners;
mod prune;
mod reader;
mod recover;
mod removed;
mod scan;
mod skip;
mod store;
mod tail;

pub use cursor::Cursor;
pub use ends::FoundEnd;
pub use error::{ReadError, SaveError};
pub use evict::ByOwner;
pub use feed::{Entry, Portion, PortionLimit};
pub use file_groups::{FileGroup, FileGroupKind};
pub use merge::Merge;
pub use owners::FindOwners;
pub use prune::{Limits, PruneResult};
pub use reader::{AttemptReader, Chunk, ReadPosition};
pub use skip::Skipped;
pub use store::{Recovered, Store};
pub use tail::Tail;
