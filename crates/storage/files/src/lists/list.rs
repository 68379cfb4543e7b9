//! An item list on disk, with an index that makes each item cheap to read.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use model::job::limits::{ELEMENTS_MAX, STDIN_BYTES_MAX};
use model::{Items, ItemsKind};
use sha2::{Digest, Sha256};

use super::fault::Fault;
use super::split::{SplitError, Splitter};

/// The index has the position of every 64th item: 1.2 MiB for 10 million items.
const STRIDE: u32 = 64;
/// Bytes that are read at once.
const PIECE_BYTES: usize = 64 << 10;

/// Builds the index of a list while its bytes arrive.
pub(crate) struct Indexer {
    kind: ItemsKind,
    splitter: Splitter,
    starts: Vec<u64>,
    count: u32,
    bytes: u64,
}

/// The index of a list.
pub(crate) struct Index {
    kind: ItemsKind,
    starts: Vec<u64>,
    pub(crate) count: u32,
    pub(crate) bytes: u64,
}

impl Indexer {
    pub(crate) fn new(kind: ItemsKind) -> Indexer {
        Indexer { kind, splitter: Splitter::new(kind), starts: Vec::new(), count: 0, bytes: 0 }
    }

    /// The number of bytes so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn take(&mut self, mut bytes: &[u8]) -> Result<(), Fault> {
        self.bytes += bytes.len() as u64;
        if self.kind == ItemsKind::File && self.bytes > STDIN_BYTES_MAX {
            let most = model::text::size(STDIN_BYTES_MAX);
            return Err(Fault::Invalid(format!("a file for standard input has at most {most}")));
        }
        while self.splitter.take(&mut bytes).map_err(|problem| self.fault(problem))? {
            self.item()?;
        }
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<Index, Fault> {
        if self.splitter.finish().map_err(|problem| self.fault(problem))? {
            self.item()?;
        }
        let Indexer { kind, starts, count, bytes, .. } = self;
        Ok(Index { kind, starts, count, bytes })
    }

    fn item(&mut self) -> Result<(), Fault> {
        self.splitter.value().map_err(|problem| self.fault(problem))?;
        if self.count.is_multiple_of(STRIDE) {
            self.starts.push(self.splitter.start());
        }
        self.count += 1;
        match self.count {
            ..=ELEMENTS_MAX => Ok(()),
            _ => Err(Fault::Invalid(format!("it has more than {ELEMENTS_MAX} items"))),
        }
    }

    fn fault(&self, problem: SplitError) -> Fault {
        Fault::Invalid(match problem {
            SplitError::NotAList(_) => format!("{problem}, behind {} items", self.count),
            _ => format!("item {} {problem}", u64::from(self.count) + 1),
        })
    }
}

/// An open list, whose bytes are stored as they were uploaded.
pub struct List {
    file: File,
    index: Index,
}

impl List {
    /// Reads the whole list once to build its index and check its hash.
    pub(crate) fn open(mut file: File, items: Items) -> Result<List, Fault> {
        let mut indexer = Indexer::new(items.kind);
        let mut hash = Sha256::new();
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            match file.read(&mut piece) {
                Ok(0) => break,
                Ok(length) => {
                    hash.update(&piece[..length]);
                    indexer.take(&piece[..length])?;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(Fault::io("read", error)),
            }
        }
        let index = indexer.finish()?;
        if hash.finalize()[..] == items.blob_sha256 {
            Ok(List::new(file, index))
        } else {
            Err(Fault::Changed)
        }
    }

    pub(crate) fn new(file: File, index: Index) -> List {
        List { file, index }
    }

    /// The number of items.
    pub(crate) fn count(&self) -> u32 {
        self.index.count
    }

    /// Returns the items with these numbers, counted from 1, in the given order. Consecutive items
    /// are read in one pass.
    pub fn items(&self, numbers: &[u32]) -> Result<Vec<Vec<u8>>, Fault> {
        let mut items = Vec::with_capacity(numbers.len());
        let mut cursor: Option<Cursor<'_>> = None;
        for number in numbers {
            let ordinal = number.checked_sub(1).filter(|ordinal| *ordinal < self.index.count);
            let ordinal =
                ordinal.ok_or_else(|| Fault::Invalid(format!("it has no item {number}")))?;
            let near = |cursor: &Cursor<'_>| {
                (cursor.next..cursor.next.saturating_add(STRIDE)).contains(&ordinal)
            };
            let mut reader = match cursor.take().filter(near) {
                Some(cursor) => cursor,
                None => Cursor::new(self, ordinal / STRIDE),
            };
            items.push(reader.value(ordinal)?);
            cursor = Some(reader);
        }
        Ok(items)
    }
}

/// Reads consecutive items.
struct Cursor<'a> {
    list: &'a List,
    splitter: Splitter,
    /// The next item.
    next: u32,
    piece: Vec<u8>,
    /// How much of `piece` has been consumed, and the position of the next piece in the file.
    taken: usize,
    at: u64,
}

impl<'a> Cursor<'a> {
    fn new(list: &'a List, stride: u32) -> Cursor<'a> {
        let at = list.index.starts[stride as usize];
        let splitter = Splitter::at(list.index.kind, at);
        Cursor { list, splitter, next: stride * STRIDE, piece: Vec::new(), taken: 0, at }
    }

    fn value(&mut self, ordinal: u32) -> Result<Vec<u8>, Fault> {
        let damaged = |_| Fault::Changed;
        loop {
            let mut rest = &self.piece[self.taken..];
            let mut whole = self.splitter.take(&mut rest).map_err(damaged)?;
            self.taken = self.piece.len() - rest.len();
            if !whole && !self.more()? {
                whole = self.splitter.finish().map_err(damaged)?;
                if !whole {
                    return Err(Fault::Changed);
                }
            }
            if whole {
                self.next += 1;
                if self.next > ordinal {
                    return self.splitter.value().map_err(damaged);
                }
            }
        }
    }

    /// Reads the next piece. Returns whether there is one.
    fn more(&mut self) -> Result<bool, Fault> {
        self.taken = 0;
        self.piece.resize(PIECE_BYTES, 0);
        let length = loop {
            match self.list.file.read_at(&mut self.piece, self.at) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => break read.map_err(|error| Fault::io("read", error))?,
            }
        };
        self.piece.truncate(length);
        self.at += length as u64;
        Ok(length > 0)
    }
}
