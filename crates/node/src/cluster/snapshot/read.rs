//! Reads and verifies snapshots.

use std::io::{self, Read};

use blobs::hex;
use machine::State;
use machine::snapshot::{SnapshotError, UnsuccessfulByTask};
use model::ItemsKind;
use sha2::{Digest, Sha256};

use super::fault::Fault;
use super::format::{End, Head, Kind, MAGIC, PART_HEAD, PartHead};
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
    /// Size in bytes.
    pub bytes: u64,
}

/// Receives the lists of a snapshot, one after the other.
pub(crate) trait ListSink {
    /// Starts a list of this kind.
    fn begin(&mut self, kind: ItemsKind) -> io::Result<()>;
    /// Receives the list's next bytes.
    fn take(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Completes the list. Its hash has been verified.
    fn end(&mut self) -> io::Result<()>;
}

/// Reads and verifies a whole snapshot. Blocks.
pub fn check(source: impl Read) -> Result<SnapshotSummary, Fault> {
    struct Nowhere;
    impl ListSink for Nowhere {
        fn begin(&mut self, _: ItemsKind) -> io::Result<()> {
            Ok(())
        }
        fn take(&mut self, _: &[u8]) -> io::Result<()> {
            Ok(())
        }
        fn end(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    Ok(read(source, &mut Nowhere)?.checked)
}

/// The content of a snapshot, without its lists.
#[derive(Debug)]
pub(crate) struct SnapshotContents {
    pub(crate) checked: SnapshotSummary,
    pub(crate) state: State,
    /// Elements that did not succeed, from history.
    pub(crate) ended: UnsuccessfulByTask,
}

/// Reads a whole snapshot. Blocks. After an error, what `lists` has received must be discarded.
pub(crate) fn read(source: impl Read, lists: &mut dyn ListSink) -> Result<SnapshotContents, Fault> {
    let mut parts = Parts::open(source)?;
    let head = head(&mut parts)?;
    let mut reader = machine::snapshot::Reader::new();
    let mut next = parts.next()?;
    while let (Kind::State, body) = &next {
        reader.push(body).map_err(|error| parts.fault(&head, error))?;
        next = parts.next()?;
    }
    let (state, ended) =
        reader.finish_with_unsuccessful().map_err(|error| parts.fault(&head, error))?;
    let cluster = state.cluster();
    let same = cluster.is_some_and(|cluster| {
        (cluster.id.0, cluster.incarnation) == (head.cluster_id, head.incarnation)
    });
    if !same || state.applied() != head.index {
        return Err(parts.damaged("its head is that of another state"));
    }
    let mut referenced_lists = referenced_lists(&state);
    let mut count = 0;
    while next.0 == Kind::List {
        let blob: [u8; 32] = next.1[..].try_into().map_err(|_| parts.damaged("no hash"))?;
        let kind = referenced_lists
            .remove(&blob)
            .ok_or_else(|| parts.damaged("a list that no run needs"))?;
        lists.begin(kind)?;
        let mut hash = Sha256::new();
        next = parts.next()?;
        while let (Kind::Bytes, body) = &next {
            hash.update(body);
            lists.take(body)?;
            next = parts.next()?;
        }
        if <[u8; 32]>::from(hash.finalize()) != blob {
            return Err(parts.damaged("a list that does not match its hash"));
        }
        lists.end()?;
        count += 1;
    }
    let (Kind::End, body) = next else { return Err(parts.damaged("a part in the wrong place")) };
    let end: End =
        serde_json::from_slice(&body).map_err(|error| parts.damaged(&error.to_string()))?;
    parts.expect_end()?;
    let missing: Vec<String> = referenced_lists.keys().map(|blob| hex(blob)).collect();
    if end.lists != count || end.missing != missing {
        return Err(parts.damaged("lists are missing"));
    }
    let checked = SnapshotSummary {
        head,
        runs: state.runs().len() as u64,
        nodes: state.nodes().len() as u64,
        tokens: state.tokens().len() as u64,
        lists: count,
        lists_missing: missing,
        bytes: parts.at,
    };
    Ok(SnapshotContents { checked, state, ended })
}

fn head(parts: &mut Parts<impl Read>) -> Result<Head, Fault> {
    let (Kind::Head, body) = parts.next()? else {
        return Err(parts.damaged("its first part is not a head"));
    };
    let head: Head = serde_json::from_slice(&body).map_err(|error| Fault::Other {
        found: format!("its head does not say what it is: {error}"),
    })?;
    if head.level > machine::LEVEL {
        return Err(Fault::TooNew { version: head.version, level: head.level });
    }
    parts.seed = parts.last_crc;
    Ok(head)
}

struct Parts<R> {
    source: R,
    /// Position and number of the next part.
    at: u64,
    number: u64,
    seed: u32,
    last_crc: u32,
}

impl<R: Read> Parts<R> {
    fn open(mut source: R) -> Result<Parts<R>, Fault> {
        let mut magic = [0; MAGIC.len()];
        let got = fill(&mut source, &mut magic)?;
        if &magic == MAGIC {
            return Ok(Parts { source, at: magic.len() as u64, number: 0, seed: 0, last_crc: 0 });
        }
        let found = match (got, magic[..6] == MAGIC[..6]) {
            (0, _) => "it is empty".to_owned(),
            (8, true) => "it has the format of another version".to_owned(),
            _ => "it begins with other bytes".to_owned(),
        };
        Err(Fault::Other { found })
    }

    /// Reads and verifies the next part.
    fn next(&mut self) -> Result<(Kind, Vec<u8>), Fault> {
        let mut fixed = [0; PART_HEAD];
        let got = fill(&mut self.source, &mut fixed)?;
        if got < PART_HEAD {
            return Err(Fault::Truncated { at: self.at + got as u64 });
        }
        let head = PartHead::decode(&fixed, self.number).map_err(|found| self.damaged(found))?;
        let mut body = vec![0; head.length];
        let got = fill(&mut self.source, &mut body)?;
        let crc = match head.verify(&fixed, &body, self.seed) {
            Some(crc) if got == head.length => crc,
            _ if got < head.length => {
                return Err(Fault::Truncated { at: self.at + (PART_HEAD + got) as u64 });
            }
            _ => return Err(self.damaged("a part with a wrong checksum")),
        };
        self.at += (PART_HEAD + head.length) as u64;
        self.number += 1;
        self.last_crc = crc;
        Ok((head.kind, body))
    }

    fn expect_end(&mut self) -> Result<(), Fault> {
        match fill(&mut self.source, &mut [0])? {
            0 => Ok(()),
            _ => Err(self.damaged("more bytes behind its end")),
        }
    }

    fn damaged(&self, found: &str) -> Fault {
        Fault::Damaged { at: self.at, found: found.to_owned() }
    }

    fn fault(&self, head: &Head, error: SnapshotError) -> Fault {
        match error {
            SnapshotError::TooNew { level } => {
                Fault::TooNew { version: head.version.clone(), level }
            }
            other => self.damaged(&other.to_string()),
        }
    }
}

/// Reads until `out` is full or the source ends. Returns the number of bytes.
fn fill(source: &mut impl Read, out: &mut [u8]) -> io::Result<usize> {
    let mut got = 0;
    while got < out.len() {
        match source.read(&mut out[got..]) {
            Ok(0) => break,
            Ok(count) => got += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(got)
}
