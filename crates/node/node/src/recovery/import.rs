//! Stores the item lists, uploads and artifacts of a snapshot in a data directory.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use files::lists::{Lists, Upload};
use files::{BATCH_BYTES, BATCH_CHUNKS_MAX, Sink, Store, StoreLimits};
use model::ItemsKind;

use super::error::{Error, failed};
use node_cluster::snapshot;
use node_cluster::snapshot::{ContentSink, Fault, SnapshotContents};

/// Nothing is removed here: the node applies its own limits when it starts.
const LIMITS: StoreLimits =
    StoreLimits { bytes_max: u64::MAX, reserve_bytes: 0, keep: Duration::MAX, is_durable: true };

/// Reads a snapshot, and returns once its lists and files are on disk.
pub(super) fn import(source: impl Read, dir: &Path) -> Result<SnapshotContents, Error> {
    let stored_lists = dir.join("blobs");
    let files = dir.join("files");
    let mut importer = Importer {
        stored_lists: Arc::new(Lists::open(&stored_lists).map_err(failed("open", &stored_lists))?),
        upload: None,
        store: Store::open(&files, LIMITS).map_err(failed("open", &files))?,
        chunks: Vec::new(),
        chunk_bytes: 0,
    };
    let contents = snapshot::read(source, &mut importer)?;
    importer.put_chunks().map_err(Fault::Unstored)?;
    super::notes::sync(&files)?;
    Ok(contents)
}

struct Importer {
    stored_lists: Arc<Lists>,
    upload: Option<Upload>,
    store: Store,
    /// Chunks are stored in batches, because each batch is synced.
    chunks: Vec<Bytes>,
    chunk_bytes: usize,
}

impl Importer {
    fn upload(&mut self) -> io::Result<&mut Upload> {
        self.upload.as_mut().ok_or_else(|| io::Error::other("no list has begun"))
    }

    fn put_chunks(&mut self) -> io::Result<()> {
        self.chunk_bytes = 0;
        self.store.put(std::mem::take(&mut self.chunks)).map_err(io::Error::other)
    }
}

impl ContentSink for Importer {
    fn begin(&mut self, kind: ItemsKind) -> io::Result<()> {
        self.upload = Upload::begin(self.stored_lists.clone(), kind).map_err(io::Error::other)?;
        Ok(())
    }

    fn take(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.upload()?.write(bytes).map_err(io::Error::other)
    }

    fn end(&mut self) -> io::Result<()> {
        let upload = self.upload.take().ok_or_else(|| io::Error::other("no list has begun"))?;
        upload.finish().map(drop).map_err(io::Error::other)
    }

    fn chunk(&mut self, chunk: Bytes) -> io::Result<()> {
        self.chunk_bytes += chunk.len();
        self.chunks.push(chunk);
        let is_full = self.chunk_bytes >= BATCH_BYTES || self.chunks.len() >= BATCH_CHUNKS_MAX;
        if is_full { self.put_chunks() } else { Ok(()) }
    }
}
