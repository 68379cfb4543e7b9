//! Reading snapshots. Data is returned only after its checksum has been verified.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::format::{
    self, CHUNK_HEADER_BYTES, FOOTER_BODY_BYTES, HEADER_BYTES, Part, SnapshotHeader,
};
use crate::log::record::read_u64;

/// A snapshot on disk.
#[derive(Debug)]
pub(crate) struct StoredSnapshot {
    pub(crate) head: SnapshotHeader,
    pub(crate) path: PathBuf,
}

/// The content of a snapshot, verified while it is read.
///
/// An error names the file and says what to do. The data read before the error was valid but is incomplete.
pub struct SnapshotReader {
    source: Box<dyn Read + Send>,
}

impl SnapshotReader {
    /// Wraps content that is verified already, or whose reader verifies it.
    pub fn new(source: impl Read + Send + 'static) -> Self {
        Self { source: Box::new(source) }
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.source.read(out)
    }
}

impl fmt::Debug for SnapshotReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SnapshotReader")
    }
}

/// Why reading a snapshot failed.
#[derive(Debug)]
pub(crate) enum ReadFault {
    /// What was found at this offset.
    Damaged {
        at: u64,
        found: &'static str,
    },
    Io(io::Error),
}

/// A snapshot was found to be damaged while reading it.
#[derive(Debug, thiserror::Error)]
#[error(
    "the snapshot `{}` is damaged at byte {at}: {found}; nothing was cut or changed. \
     Start again: the node then goes back to the snapshot before this one and the log behind it, \
     or says what it needs; and check the disk",
    path.display()
)]
pub(crate) struct Damaged {
    path: PathBuf,
    at: u64,
    found: &'static str,
}

/// Reads the chunks of a snapshot in order.
pub(crate) struct ChunkReader<R> {
    source: R,
    pub(crate) head: SnapshotHeader,
    seed: u32,
    /// The offset of the next chunk.
    at: u64,
    number: u64,
    bytes: u64,
    chunk: Vec<u8>,
}

impl<R: Read> ChunkReader<R> {
    /// Reads the header.
    pub(crate) fn new(mut source: R) -> Result<Self, ReadFault> {
        let damaged = |found| ReadFault::Damaged { at: 0, found };
        let mut fixed = [0; HEADER_BYTES];
        fill(&mut source, &mut fixed, 0)?;
        let mut membership = vec![0; SnapshotHeader::membership_len(&fixed).map_err(damaged)?];
        fill(&mut source, &mut membership, 0)?;
        let at = (HEADER_BYTES + membership.len()) as u64;
        let (head, seed) = SnapshotHeader::decode(&fixed, membership).map_err(damaged)?;
        Ok(Self { source, head, seed, at, number: 0, bytes: 0, chunk: Vec::new() })
    }

    /// Returns the next chunk; `None` after the last one, once the footer has been verified.
    pub(crate) fn next(&mut self) -> Result<Option<&[u8]>, ReadFault> {
        let at = self.at;
        let damaged = |found| ReadFault::Damaged { at, found };
        let mut head = [0; CHUNK_HEADER_BYTES];
        fill(&mut self.source, &mut head, at)?;
        let next = Part::decode(&head, self.number).map_err(damaged)?;
        let len = match next {
            Part::Chunk { len } => len,
            Part::Footer => FOOTER_BODY_BYTES,
        };
        self.chunk.resize(len, 0);
        fill(&mut self.source, &mut self.chunk, at)?;
        if !format::checksum_matches(&head, &self.chunk, self.seed) {
            return Err(damaged("a chunk whose checksum does not match"));
        }
        if next == Part::Footer {
            if read_u64(&self.chunk, 0) != self.bytes {
                return Err(damaged("a footer that counts other bytes"));
            }
            if self.source.read(&mut [0]).map_err(ReadFault::Io)? != 0 {
                return Err(damaged("extra bytes after the footer"));
            }
            return Ok(None);
        }
        self.at += (CHUNK_HEADER_BYTES + len) as u64;
        self.number += 1;
        self.bytes += len as u64;
        Ok(Some(&self.chunk))
    }

    /// Verifies the rest of the snapshot.
    pub(crate) fn verify(&mut self) -> Result<(), ReadFault> {
        while self.next()?.is_some() {}
        Ok(())
    }
}

/// Checks that the file is a complete snapshot, and rewinds it. Blocks.
pub(crate) fn verify(mut file: File) -> io::Result<File> {
    file.rewind()?;
    let checked = ChunkReader::new(&mut file).and_then(|mut chunks| chunks.verify());
    checked.map_err(|fault| fault.into_io(Path::new("(received)")))?;
    file.rewind()?;
    Ok(file)
}

/// Reads a snapshot file as the stream of bytes that was written into it.
pub(crate) struct ContentReader {
    path: PathBuf,
    chunks: ChunkReader<File>,
    /// How much of the current chunk has been read.
    consumed: usize,
    ended: bool,
    /// An error has occurred; nothing more is read from the file.
    broken: bool,
    /// Keeps the file from being truncated while it is read.
    _kept: Option<Arc<StoredSnapshot>>,
}

impl ContentReader {
    /// Opens the file and reads its header.
    pub(crate) fn open(path: &Path, kept: Option<Arc<StoredSnapshot>>) -> io::Result<Self> {
        Self::from_file(File::open(path)?, path, kept)
    }

    /// Like `open`, for a file that is already open; `path` is used in error messages.
    pub(crate) fn from_file(
        file: File,
        path: &Path,
        kept: Option<Arc<StoredSnapshot>>,
    ) -> io::Result<Self> {
        let chunks = ChunkReader::new(file).map_err(|fault| fault.into_io(path))?;
        Ok(Self {
            path: path.to_owned(),
            chunks,
            consumed: 0,
            ended: false,
            broken: false,
            _kept: kept,
        })
    }

    pub(crate) fn head(&self) -> &SnapshotHeader {
        &self.chunks.head
    }
}

impl Read for ContentReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.broken {
            let text = format!("the snapshot `{}` could not be read before", self.path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        if self.consumed == self.chunks.chunk.len() && !self.ended && !out.is_empty() {
            self.consumed = 0;
            match self.chunks.next() {
                Ok(Some(_)) => {}
                Ok(None) => {
                    self.ended = true;
                    self.chunks.chunk.clear();
                }
                Err(fault) => {
                    self.broken = true;
                    return Err(fault.into_io(&self.path));
                }
            }
        }
        let rest = &self.chunks.chunk[self.consumed..];
        let len = rest.len().min(out.len());
        out[..len].copy_from_slice(&rest[..len]);
        self.consumed += len;
        Ok(len)
    }
}

impl ReadFault {
    pub(crate) fn into_io(self, path: &Path) -> io::Error {
        match self {
            Self::Damaged { at, found } => {
                let damaged = Damaged { path: path.to_owned(), at, found };
                io::Error::new(io::ErrorKind::InvalidData, damaged)
            }
            Self::Io(error) => {
                let text = format!("cannot read the snapshot `{}`: {error}", path.display());
                io::Error::new(error.kind(), text)
            }
        }
    }
}

/// Fills `out`, which belongs to the part of the file that starts at `at`.
fn fill(source: &mut impl Read, out: &mut [u8], at: u64) -> Result<(), ReadFault> {
    source.read_exact(out).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => {
            ReadFault::Damaged { at, found: "the file ends inside this part of it" }
        }
        _ => ReadFault::Io(error),
    })
}
