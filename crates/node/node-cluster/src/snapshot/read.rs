//! Reads and verifies snapshots.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Read};

use bytes::Bytes;
use files::{Hash, StoredTree};
use model::{ItemsKind, level};
use prost::Message;
use proto::record::SnapshotHistory;
use sha2::{Digest, Sha256};
use state_machine::State;
use state_machine::snapshot::UnsuccessfulByTask;

use super::fault::Fault;
use super::format::{End, Head, Kind};
use super::incomplete::{Incomplete, needed_trees};
use super::parts::Parts;
use super::write::referenced_lists;

/// The content of a snapshot, in numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// The snapshot's description.
    pub head: Head,
    /// Live runs.
    pub runs: u64,
    /// Nodes.
    pub nodes: u64,
    /// API tokens.
    pub tokens: u64,
    /// Item lists.
    pub lists: u64,
    /// The hashes of lists that runs need but that are missing.
    pub lists_missing: Vec<String>,
    /// The size of its uploads and artifacts, in bytes. Equal content counts once.
    pub file_bytes: u64,
    /// The jobs and runs whose files or lists are missing.
    pub incomplete: Incomplete,
    /// Size in bytes.
    pub bytes: u64,
}

/// Receives the lists and the chunks of a snapshot, one after the other.
pub trait ContentSink {
    /// Starts a list of this kind.
    fn begin(&mut self, kind: ItemsKind) -> io::Result<()>;
    /// Receives the list's next bytes.
    fn take(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Completes the list. Its hash has been verified.
    fn end(&mut self) -> io::Result<()>;
    /// Receives a chunk of uploads or artifacts.
    fn chunk(&mut self, chunk: Bytes) -> io::Result<()>;
}

/// Reads and verifies a whole snapshot. Blocks.
pub fn check(source: impl Read) -> Result<SnapshotSummary, Fault> {
    struct Nowhere;
    impl ContentSink for Nowhere {
        fn begin(&mut self, _: ItemsKind) -> io::Result<()> {
            Ok(())
        }
        fn take(&mut self, _: &[u8]) -> io::Result<()> {
            Ok(())
        }
        fn end(&mut self) -> io::Result<()> {
            Ok(())
        }
        fn chunk(&mut self, _: Bytes) -> io::Result<()> {
            Ok(())
        }
    }
    Ok(read(source, &mut Nowhere)?.checked)
}

/// The content of a snapshot, without its lists and files.
#[derive(Debug)]
pub struct SnapshotContents {
    pub checked: SnapshotSummary,
    pub state: State,
    /// Elements that did not succeed, from history.
    pub ended: UnsuccessfulByTask,
    /// What else the runs need from history.
    pub history: SnapshotHistory,
}

/// Reads a whole snapshot. Blocks. After an error, what `sink` has received must be discarded.
pub fn read(source: impl Read, sink: &mut dyn ContentSink) -> Result<SnapshotContents, Fault> {
    let mut parts = Parts::open(source)?;
    let head = parts.head()?;
    if head.level > level::HIGHEST {
        // A client can still save what it cannot read, once it knows that it is whole.
        while parts.next()?.0 != Kind::End {}
        parts.expect_end()?;
        return Err(Fault::TooNew { version: head.version, level: head.level, is_whole: true });
    }

    let mut reader = Reader { next: parts.next()?, parts, sink };
    let (state, ended) = reader.state(&head)?;
    let history = reader.history()?;
    let mut lists_missing = referenced_lists(&state);
    let lists = reader.lists(&mut lists_missing)?;
    let mut missing = needed_trees(&state, &history);
    let file_bytes = reader.trees(|tree| _ = missing.remove(&tree))?;

    let Reader { mut parts, next, .. } = reader;
    let (Kind::End, body) = next else { return Err(parts.damaged("a part in the wrong place")) };
    let end: End =
        serde_json::from_slice(&body).map_err(|error| parts.damaged(&error.to_string()))?;
    parts.expect_end()?;

    missing.extend(lists_missing.keys());
    let lists_missing: Vec<String> = lists_missing.keys().map(hex::encode).collect();
    if end.lists != lists || end.missing != lists_missing {
        return Err(parts.damaged("lists are missing"));
    }

    let checked = SnapshotSummary {
        head,
        runs: state.runs().len() as u64,
        nodes: state.nodes().len() as u64,
        tokens: state.tokens().len() as u64,
        lists,
        lists_missing,
        file_bytes,
        incomplete: Incomplete::new(&state, &history, &missing),
        bytes: parts.at,
    };
    Ok(SnapshotContents { checked, state, ended, history })
}

/// Reads the sections of a snapshot, in their order.
struct Reader<'a, R> {
    parts: Parts<R>,
    next: (Kind, Vec<u8>),
    sink: &'a mut dyn ContentSink,
}

impl<R: Read> Reader<'_, R> {
    /// The body of the next part, if that is of this kind.
    fn take(&mut self, kind: Kind) -> Result<Option<Vec<u8>>, Fault> {
        if self.next.0 != kind {
            return Ok(None);
        }
        Ok(Some(std::mem::replace(&mut self.next, self.parts.next()?).1))
    }

    fn take_hash(&mut self, kind: Kind) -> Result<Option<Hash>, Fault> {
        let hash = self.take(kind)?.map(Hash::try_from);
        hash.transpose().map_err(|_| self.parts.damaged("no hash"))
    }

    fn state(&mut self, head: &Head) -> Result<(State, UnsuccessfulByTask), Fault> {
        let mut reader = state_machine::snapshot::Reader::new();
        while let Some(body) = self.take(Kind::State)? {
            reader.push(&body).map_err(|error| self.parts.fault(head, error))?;
        }
        let (state, ended) =
            reader.finish_with_unsuccessful().map_err(|error| self.parts.fault(head, error))?;
        let same = state.cluster().is_some_and(|cluster| {
            (cluster.id.0, cluster.incarnation) == (head.cluster_id, head.incarnation)
        });
        if !same || state.applied() != head.index {
            return Err(self.parts.damaged("its header does not match its state"));
        }
        Ok((state, ended))
    }

    fn history(&mut self) -> Result<SnapshotHistory, Fault> {
        let mut bytes = Vec::new();
        while let Some(body) = self.take(Kind::History)? {
            bytes.extend(body);
        }
        SnapshotHistory::decode(&bytes[..]).map_err(|error| self.parts.damaged(&error.to_string()))
    }

    /// Removes the lists that it finds from those that are `needed`, and returns their number.
    fn lists(&mut self, needed: &mut BTreeMap<Hash, ItemsKind>) -> Result<u64, Fault> {
        let mut count = 0;
        while let Some(blob) = self.take_hash(Kind::List)? {
            let kind = needed.remove(&blob);
            let kind = kind.ok_or_else(|| self.parts.damaged("a list that no run needs"))?;
            self.sink.begin(kind).map_err(Fault::Unstored)?;
            let mut hash = Sha256::new();
            while let Some(body) = self.take(Kind::Bytes)? {
                hash.update(&body);
                self.sink.take(&body).map_err(Fault::Unstored)?;
            }
            if Hash::from(hash.finalize()) != blob {
                return Err(self.parts.damaged("a list that does not match its hash"));
            }
            self.sink.end().map_err(Fault::Unstored)?;
            count += 1;
        }
        Ok(count)
    }

    /// Calls `found` with each tree that is complete. Returns the size of the chunks of files.
    fn trees(&mut self, mut found: impl FnMut(Hash)) -> Result<u64, Fault> {
        let mut chunks = HashSet::new();
        let mut bytes = 0;
        while let Some(id) = self.take_hash(Kind::Tree)? {
            let stored = self.tree(id)?;
            while let Some((hash, chunk)) = self.chunk()? {
                chunks.insert(hash);
                bytes += chunk.len() as u64;
            }
            if stored.tree.chunks().all(|(hash, _)| chunks.contains(&hash)) {
                found(id);
            }
        }
        Ok(bytes)
    }

    /// Reads the root and the list of a tree.
    fn tree(&mut self, id: Hash) -> Result<StoredTree, Fault> {
        let mut fault = None;
        let loaded = StoredTree::load(id, |wanted| {
            let chunk = self.chunk().map_err(|found| fault = Some(found)).ok().flatten();
            let chunk = chunk.filter(|(hash, _)| hash == wanted);
            chunk.map(|(_, chunk)| chunk).ok_or(files::Error::Missing)
        });
        let damaged = || self.parts.damaged("a list of files that does not match its hash");
        loaded.map_err(|_| fault.unwrap_or_else(damaged))
    }

    fn chunk(&mut self) -> Result<Option<(Hash, Bytes)>, Fault> {
        let Some(chunk) = self.take(Kind::Chunk)?.map(Bytes::from) else { return Ok(None) };
        self.sink.chunk(chunk.clone()).map_err(Fault::Unstored)?;
        Ok(Some((files::hash(&chunk), chunk)))
    }
}
