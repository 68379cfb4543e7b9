//! Writing a snapshot without delaying the log's syncs.
//!
//! Both share a disk, and on most file systems also its transactions. A commit may have to wait for
//! everything that was handed to the disk before it. So the writer syncs after small amounts of data, and
//! then pauses for several times the duration of the sync. That leaves the disk to the log most of the time.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::format::{self, CHUNK_BYTES_MAX, CHUNK_HEADER_BYTES, SnapshotHeader};
use crate::log::{Disk, DiskError};

/// A function that writes a snapshot's content. It runs where it may block.
///
/// It must write the state exactly as of the entry that the compaction names.
pub type Snapshot = Box<dyn FnOnce(&mut dyn io::Write) -> io::Result<()> + Send>;

/// The pause after a sync, as a multiple of the sync's duration.
///
/// Measured with a 200 MiB snapshot on a disk that was also busy with other work: syncing every 8 MiB with a
/// factor of 1, the median commit often took 4 to 7 ms; syncing every 1 MiB with a factor of 3, it took 0.15
/// to 1.8 ms. Writing the snapshot then takes 0.6 to 2.8 s instead of 0.4 s.
const PAUSE_FACTOR: u32 = 3;
/// The longest pause, so that a disk that hangs does not delay the snapshot twice.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// How a snapshot is written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pace {
    /// The size of a chunk, in bytes.
    pub(crate) chunk: usize,
    /// How many bytes are written between two syncs.
    pub(crate) sync: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Self { chunk: CHUNK_BYTES_MAX, sync: 1 << 20 }
    }
}

/// Why a snapshot was not written. The log is not affected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    #[error("{_0}: {}", source_of(_0))]
    Disk(DiskError),
    #[error("cannot produce the data to write: {0}")]
    Content(io::Error),
    #[error("the journal ends")]
    Cancelled,
    #[error("there is a newer snapshot")]
    Outdated,
}

/// Writes the snapshot to a new file, and returns once it is on disk.
pub(crate) fn write(
    disk: &Disk,
    path: &Path,
    head: &SnapshotHeader,
    snapshot: Snapshot,
    pace: Pace,
    cancel: &AtomicBool,
) -> Result<(), WriteError> {
    let file = disk.create(path).map_err(WriteError::Disk)?;
    let (header, seed) = head.encode();
    let mut writer = SnapshotWriter {
        disk,
        file,
        path,
        pace,
        cancel,
        seed,
        chunk: vec![0; CHUNK_HEADER_BYTES],
        chunks: 0,
        bytes: 0,
        end: 0,
        unsynced: 0,
        failed: None,
    };

    writer.put(&header)?;
    let written = snapshot(&mut writer);
    // Report a disk error first: the error of the snapshot function may only be its consequence.
    if let Some(error) = writer.failed.take() {
        return Err(error);
    }
    written.map_err(WriteError::Content)?;
    writer.finish()
}

/// Splits the content into chunks and writes them to the file.
struct SnapshotWriter<'a> {
    disk: &'a Disk,
    file: File,
    path: &'a Path,
    pace: Pace,
    cancel: &'a AtomicBool,
    seed: u32,
    /// Begins with the space for the chunk header.
    chunk: Vec<u8>,
    chunks: u64,
    bytes: u64,
    /// The current end of the file.
    end: u64,
    unsynced: usize,
    failed: Option<WriteError>,
}

impl SnapshotWriter<'_> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), WriteError> {
        if self.cancel.load(Ordering::SeqCst) {
            return Err(WriteError::Cancelled);
        }
        self.disk.write(&self.file, self.path, bytes, self.end).map_err(WriteError::Disk)?;
        self.end += bytes.len() as u64;
        self.unsynced += bytes.len();
        if self.unsynced < self.pace.sync {
            return Ok(());
        }
        let start = Instant::now();
        self.sync()?;
        std::thread::sleep((start.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX));
        Ok(())
    }

    fn sync(&mut self) -> Result<(), WriteError> {
        self.unsynced = 0;
        self.disk.sync(&self.file, self.path).map_err(WriteError::Disk)
    }

    fn put_chunk(&mut self) -> Result<(), WriteError> {
        let mut chunk = std::mem::take(&mut self.chunk);
        self.bytes += (chunk.len() - CHUNK_HEADER_BYTES) as u64;
        format::seal_chunk(&mut chunk, self.chunks, self.seed);
        self.chunks += 1;
        self.put(&chunk)?;
        chunk.truncate(CHUNK_HEADER_BYTES);
        self.chunk = chunk;
        Ok(())
    }

    fn finish(mut self) -> Result<(), WriteError> {
        if self.chunk.len() > CHUNK_HEADER_BYTES {
            self.put_chunk()?;
        }
        let footer = format::footer(self.chunks, self.bytes, self.seed);
        self.put(&footer)?;
        self.sync()
    }
}

impl Write for SnapshotWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.failed.is_none() && self.chunk.len() == CHUNK_HEADER_BYTES + self.pace.chunk {
            self.failed = self.put_chunk().err();
        }
        if let Some(error) = &self.failed {
            return Err(io::Error::other(error.to_string()));
        }
        let room = CHUNK_HEADER_BYTES + self.pace.chunk - self.chunk.len();
        let len = bytes.len().min(room);
        self.chunk.extend_from_slice(&bytes[..len]);
        Ok(len)
    }

    /// Does nothing: the file is synced at intervals and at the end.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl WriteError {
    /// The full message, with a hint on what to do.
    pub(crate) fn reason(&self, dir: &Path) -> String {
        match self {
            Self::Disk(error) if error.is_full() => {
                let dir = dir.display();
                format!("the disk is full: {self}; free space on the file system of `{dir}`")
            }
            Self::Disk(_) => format!("{self}; check the disk and the kernel log"),
            Self::Content(_) | Self::Cancelled | Self::Outdated => self.to_string(),
        }
    }
}

fn source_of(error: &DiskError) -> String {
    std::error::Error::source(error).map_or_else(String::new, ToString::to_string)
}
