//! Chunks: the unit in which files are hashed, stored and sent.

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::error::Error;

/// The size of each chunk of a file but its last. It is part of the format.
pub const CHUNK_BYTES: usize = 2 << 20;

/// The SHA-256 of a chunk.
pub type Hash = [u8; 32];

/// The hash of a chunk.
pub fn hash(chunk: &[u8]) -> Hash {
    Sha256::digest(chunk).into()
}

/// The sizes of the chunks of a file.
pub(crate) fn sizes(file_bytes: u64) -> impl Iterator<Item = usize> {
    (0..file_bytes)
        .step_by(CHUNK_BYTES)
        .map(move |at| (file_bytes - at).min(CHUNK_BYTES as u64) as usize)
}

/// The most bytes of chunks in one request or response.
pub const BATCH_BYTES: usize = 4 << 20;
/// The most chunks or hashes in one.
pub const BATCH_CHUNKS_MAX: usize = 8192;

/// Something that takes chunks.
pub trait Sink: Sync {
    /// Those of these chunks that it lacks. It has the others on its disk, and keeps them for a while.
    fn missing(&self, hashes: &[Hash]) -> Result<Vec<Hash>, Error>;

    /// Stores chunks under their hashes.
    fn put(&self, chunks: Vec<Bytes>) -> Result<(), Error>;
}

/// Something that has chunks.
pub trait Source: Sync {
    /// All of these chunks, in order.
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, Error>;
}
