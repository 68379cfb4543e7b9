//! Writes a snapshot from a view of the state, from history and from the stored files.

use std::collections::{BTreeMap, HashSet};
use std::io::Read;

use files::lists::Fault;
use files::{ChunkReader, Hash, Source, StoredTree};
use model::{Items, ItemsKind};
use prost::Message;
use proto::record::SnapshotHistory;
use state_machine::State;
use state_machine::snapshot::UnsuccessfulLookup;

use super::format::{self, End, Head, Kind, MAGIC, PART_MAX};
use super::incomplete::trees_of_attempts;

/// Writing has stopped because the receiver is gone or a list could not be read to its end.
#[derive(Debug, PartialEq, Eq)]
pub struct Aborted;

/// Receives the snapshot in chunks of any size.
pub(crate) type Sink<'a> = &'a mut dyn FnMut(Vec<u8>) -> Result<(), Aborted>;

/// Opens a list after verifying its hash.
pub(crate) type OpenList<'a> = &'a dyn Fn(Items) -> Result<Box<dyn Read>, Fault>;

/// Where a snapshot gets what is not in the state.
pub struct Sources<'a> {
    pub unsuccessful: UnsuccessfulLookup<'a>,
    pub history: &'a mut dyn Iterator<Item = SnapshotHistory>,
    pub lists: OpenList<'a>,
    /// `None` leaves uploads and artifacts out.
    pub chunks: Option<&'a dyn Source>,
}

/// Writes a snapshot. Blocks.
pub fn write(
    head: &Head,
    state: &State,
    sources: Sources<'_>,
    sink: Sink<'_>,
) -> Result<(), Aborted> {
    let Sources { unsuccessful, history, lists, chunks } = sources;

    sink(MAGIC.to_vec())?;
    let mut parts = Parts { sink, number: 0, seed: 0 };
    parts.seed =
        parts.put(Kind::Head, &serde_json::to_vec(head).expect("a head can be serialized"))?;

    for piece in state_machine::snapshot::encode_with_unsuccessful(state, unsuccessful) {
        for piece in piece.chunks(PART_MAX) {
            parts.put(Kind::State, piece)?;
        }
    }

    let mut trees = state.trees();
    let history =
        history.inspect(|part| trees.extend(trees_of_attempts(part).map(|(_, tree)| tree)));
    parts.history(history)?;

    let mut end = End::default();
    for (blob, kind) in referenced_lists(state) {
        match parts.list(lists, Items { blob_sha256: blob, kind })? {
            Ok(()) => end.lists += 1,
            Err(fault) => {
                let list = hex::encode(blob);
                tracing::error!(%list, %fault, "a list of items that a run names is not in the snapshot");
                end.missing.push(list);
            }
        }
    }

    if let Some(chunks) = chunks {
        let mut written = HashSet::new();
        for tree in trees {
            if let Err(error) = parts.tree(chunks, tree, &mut written)? {
                let tree = hex::encode(tree);
                tracing::error!(%tree, %error, "files that a job needs are not in the snapshot");
            }
        }
    }

    parts.put(Kind::End, &serde_json::to_vec(&end).expect("an end can be serialized"))?;
    Ok(())
}

/// The lists that live runs and registered jobs need.
pub(super) fn referenced_lists(state: &State) -> BTreeMap<[u8; 32], ItemsKind> {
    state.uploads().into_iter().map(|items| (items.blob_sha256, items.kind)).collect()
}

struct Parts<'a> {
    sink: Sink<'a>,
    number: u64,
    seed: u32,
}

impl Parts<'_> {
    /// Writes a part and returns its checksum.
    fn put(&mut self, kind: Kind, body: &[u8]) -> Result<u32, Aborted> {
        let (bytes, crc) = format::part(kind, self.number, body, self.seed);
        self.number += 1;
        (self.sink)(bytes)?;
        Ok(crc)
    }

    fn history(&mut self, pieces: impl Iterator<Item = SnapshotHistory>) -> Result<(), Aborted> {
        let mut pieces = pieces.peekable();
        let mut bytes = Vec::new();
        while let Some(piece) = pieces.next() {
            bytes.extend(piece.encode_to_vec());
            if bytes.len() >= PART_MAX || pieces.peek().is_none() {
                bytes
                    .chunks(PART_MAX)
                    .try_for_each(|part| self.put(Kind::History, part).map(drop))?;
                bytes.clear();
            }
        }
        Ok(())
    }

    /// Writes a tree as far as it can be read, without the chunks of files that are `written`.
    fn tree(
        &mut self,
        source: &dyn Source,
        id: Hash,
        written: &mut HashSet<Hash>,
    ) -> Result<Result<(), files::Error>, Aborted> {
        let mut own = Vec::new();
        let read = |hash: &Hash| ChunkReader::one(source, hash);
        let loaded =
            StoredTree::load(id, |hash| read(hash).inspect(|chunk| own.push(chunk.clone())));
        let stored = match loaded {
            Ok(stored) => stored,
            Err(error) => return Ok(Err(error)),
        };
        self.put(Kind::Tree, &id)?;
        own.iter().try_for_each(|chunk| self.put(Kind::Chunk, chunk).map(drop))?;
        for (hash, _) in stored.tree.chunks() {
            if !written.contains(&hash) {
                match read(&hash) {
                    Ok(chunk) => self.put(Kind::Chunk, &chunk)?,
                    Err(error) => return Ok(Err(error)),
                };
                written.insert(hash);
            }
        }
        Ok(Ok(()))
    }

    fn list(&mut self, lists: OpenList<'_>, items: Items) -> Result<Result<(), Fault>, Aborted> {
        let mut bytes = match lists(items) {
            Ok(bytes) => bytes,
            Err(fault) => return Ok(Err(fault)),
        };
        self.put(Kind::List, &items.blob_sha256)?;
        let mut piece = vec![0; PART_MAX];
        loop {
            let count = match bytes.read(&mut piece) {
                Ok(0) => return Ok(Ok(())),
                Ok(count) => count,
                Err(error) => {
                    // Part of the list has been written already, so the snapshot ends here.
                    tracing::error!(list = %hex::encode(items.blob_sha256), %error, "cannot read the rest of a list");
                    return Err(Aborted);
                }
            };
            self.put(Kind::Bytes, &piece[..count])?;
        }
    }
}
