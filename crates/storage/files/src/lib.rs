//! Content that travels with jobs beside the journal: uploads, artifacts and [`lists`] of items. All
//! of it is in a [`Store`], under its hash.
//!
//! Each file is cut into chunks, and a [`Tree`] lists the files with the hashes of their chunks. The
//! tree is stored in chunks too, so a single hash names a directory, and a node that has a chunk
//! is never sent it again. Everything here blocks.
//!
//! This crate must never follow a symbolic link in a directory that it reads or writes, use a chunk
//! without checking its hash, or know how chunks get to another machine.

mod attributes;
mod beneath;
mod changes;
mod chunk;
mod error;
mod gather;
mod git;
mod hash_cache;
mod ignored;
mod left_out;
mod links;
pub mod lists;
mod matching;
mod originals;
mod parallel;
mod recent;
mod rules;
mod scan;
mod select;
mod store;
mod transfer;
mod tree;
mod unpack;

pub use changes::Stamps;
pub use chunk::{BATCH_BYTES, BATCH_CHUNKS_MAX, CHUNK_BYTES, Hash, Sink, Source, hash};
pub use error::Error;
pub use gather::{Gathered, Part};
pub use hash_cache::HashCache;
pub use ignored::Ignored;
pub use left_out::LeftOut;
pub use matching::matching;
pub use originals::{FileVersion, Original};
pub use recent::RecentTrees;
pub use scan::{Artifacts, Scan, pattern};
pub use store::{Held, Incoming, OwnerSink, Store, StoreLimits, Written};
pub use transfer::{ChunkReader, pull, push, push_chunks};
pub use tree::{Entry, StoredTree, Tree};
pub use unpack::{Modes, unpack};
