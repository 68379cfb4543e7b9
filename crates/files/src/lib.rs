//! Directories that travel with jobs: what a client uploads, and the artifacts of attempts.
//!
//! Each file is cut into chunks, and a [`Tree`] lists the files with the hashes of their chunks. The
//! tree is stored in chunks too, so a single hash names a directory, and a node that has a chunk
//! is never sent it again. Everything here blocks.
//!
//! This crate must never follow a symbolic link in a directory that it reads or writes, use a chunk
//! without checking its hash, or know how chunks get to another machine.

mod beneath;
mod chunk;
mod error;
mod parallel;
mod scan;
mod store;
mod transfer;
mod tree;
mod unpack;

pub use chunk::{BATCH_BYTES, BATCH_CHUNKS_MAX, CHUNK_BYTES, Hash, Sink, Source, hash};
pub use error::Error;
pub use scan::{Scan, pattern};
pub use store::{Store, StoreLimits};
pub use transfer::{ChunkReader, pull, push};
pub use tree::{Entry, StoredTree, Tree};
pub use unpack::unpack;
