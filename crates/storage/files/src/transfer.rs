//! Brings the chunks of a tree to where they are missing, in batches.
//!
//! Each batch stands for itself, so a transfer that was interrupted goes on where it has stopped.

use std::collections::{HashSet, VecDeque};

use bytes::Bytes;

use crate::chunk::{self, BATCH_BYTES, BATCH_CHUNKS_MAX, Hash, Sink, Source};
use crate::error::Error;
use crate::parallel;
use crate::store::Store;
use crate::tree::{StoredTree, Tree};

/// How often a chunk is sent. A store may drop it when it refuses another upload of the same owner.
const ROUNDS_MAX: usize = 4;

/// Sends `sink` what it lacks of a tree, and returns how many bytes that were.
pub fn push(
    stored: &StoredTree,
    read: impl Fn(&Hash, usize) -> Result<Bytes, Error> + Sync,
    sink: &dyn Sink,
) -> Result<u64, Error> {
    push_chunks(stored.all_chunks(), read, sink)
}

/// The same for any chunks, each with its size.
pub fn push_chunks(
    chunks: Vec<(Hash, usize)>,
    read: impl Fn(&Hash, usize) -> Result<Bytes, Error> + Sync,
    sink: &dyn Sink,
) -> Result<u64, Error> {
    let mut lacking = lacks(sink, chunks)?;
    let bytes: u64 = lacking.iter().map(|(_, size)| *size as u64).sum();

    for round in 0..ROUNDS_MAX {
        let read_unchanged = |(hash, size): &(Hash, usize)| -> Result<Bytes, Error> {
            let content = read(hash, *size)?;
            // The sink hashes all that it gets, so only what did not arrive is checked here.
            if round > 0 && chunk::hash(&content) != *hash {
                return Err(Error::Invalid("a file has changed while it was read".to_owned()));
            }
            Ok(content)
        };
        parallel::map(&batches(&lacking), |batch| {
            sink.put(batch.iter().map(read_unchanged).collect::<Result<_, _>>()?)
        })?;

        lacking = lacks(sink, lacking)?;
        if lacking.is_empty() {
            return Ok(bytes);
        }
    }
    Err(Error::NoSpace("other uploads of the same owner keep taking all room for files".to_owned()))
}

/// Fetches what `store` lacks of a tree. That counts for the same owner as the chunk `id`.
pub fn pull(id: Hash, source: &dyn Source, store: &Store) -> Result<StoredTree, Error> {
    let stored = StoredTree::load(id, |hash| match store.read(hash) {
        Err(Error::Missing) => ChunkReader::one(source, hash),
        read => read,
    })?;
    let lacking = lacks(store, stored.all_chunks())?;
    let owner = store.owner_of(&id);
    let sink = store.sink_for(&owner);
    parallel::map(&batches(&lacking), |batch| {
        sink.put(source.get(&batch.iter().map(|(hash, _)| *hash).collect::<Vec<_>>())?)
    })?;
    if lacks(store, lacking)?.is_empty() { Ok(stored) } else { Err(Error::Missing) }
}

fn lacks(sink: &dyn Sink, mut chunks: Vec<(Hash, usize)>) -> Result<Vec<(Hash, usize)>, Error> {
    let mut missing = HashSet::new();
    for some in chunks.chunks(BATCH_CHUNKS_MAX) {
        missing.extend(sink.missing(&some.iter().map(|(hash, _)| *hash).collect::<Vec<_>>())?);
    }
    chunks.retain(|(hash, _)| missing.contains(hash));
    Ok(chunks)
}

fn batches(mut rest: &[(Hash, usize)]) -> Vec<&[(Hash, usize)]> {
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let mut bytes = 0;
        let fits = |(_, size): &&(Hash, usize)| {
            bytes += size;
            bytes <= BATCH_BYTES
        };
        let batch;
        (batch, rest) =
            rest.split_at(rest.iter().take(BATCH_CHUNKS_MAX).take_while(fits).count().max(1));
        batches.push(batch);
    }
    batches
}

/// Reads the chunks of a tree in their order from a source, without storing them.
pub struct ChunkReader<'a> {
    source: &'a dyn Source,
    batches: VecDeque<Vec<Hash>>,
    received: VecDeque<Bytes>,
}

impl<'a> ChunkReader<'a> {
    /// A reader for [`Tree::chunks`].
    pub fn new(tree: &Tree, source: &'a dyn Source) -> ChunkReader<'a> {
        let chunks: Vec<_> = tree.chunks().collect();
        let hashes = |batch: &[(Hash, usize)]| batch.iter().map(|(hash, _)| *hash).collect();
        ChunkReader {
            source,
            batches: batches(&chunks).into_iter().map(hashes).collect(),
            received: VecDeque::new(),
        }
    }

    /// Fetches a single chunk.
    pub fn one(source: &dyn Source, hash: &Hash) -> Result<Bytes, Error> {
        checked(source.get(&[*hash])?.pop(), hash)
    }

    /// The next chunk, which has this hash.
    pub fn read(&mut self, hash: &Hash) -> Result<Bytes, Error> {
        if self.received.is_empty() {
            self.received = self.source.get(&self.batches.pop_front().unwrap_or_default())?.into();
        }
        checked(self.received.pop_front(), hash)
    }
}

fn checked(chunk: Option<Bytes>, hash: &Hash) -> Result<Bytes, Error> {
    chunk.filter(|chunk| chunk::hash(chunk) == *hash).ok_or(Error::Missing)
}
