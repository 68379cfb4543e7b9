//! Writes a list to disk, chunk by chunk.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;

use model::{Items, ItemsKind};
use tokio::sync::OwnedSemaphorePermit;
use uuid::Uuid;

use crate::fault::Fault;
use crate::list::{Indexer, List};
use crate::store::Blobs;

/// A list that is being written. Dropping it discards the list.
pub struct Upload {
    blobs: Arc<Blobs>,
    kind: ItemsKind,
    room: u64,
    file: File,
    path: PathBuf,
    indexer: Indexer,
    _permit: Option<OwnedSemaphorePermit>,
}

/// A list that is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredList {
    /// The reference to the list for use in a job.
    pub items: Items,
    /// Size in bytes.
    pub bytes: u64,
    /// Number of items.
    pub count: u32,
}

impl Upload {
    /// Starts an upload from a client; `None` if too many are running. This and the other methods
    /// block on the disk.
    pub fn begin(blobs: Arc<Blobs>, kind: ItemsKind) -> Result<Option<Upload>, Fault> {
        let Ok(permit) = blobs.uploads.clone().try_acquire_owned() else { return Ok(None) };
        Upload::new(blobs, kind, Some(permit)).map(Some)
    }

    /// Starts a transfer from another node, which does not count as an upload.
    pub fn fetch(blobs: Arc<Blobs>, kind: ItemsKind) -> Result<Upload, Fault> {
        Upload::new(blobs, kind, None)
    }

    fn new(
        blobs: Arc<Blobs>,
        kind: ItemsKind,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<Upload, Fault> {
        let files = blobs.files().map_err(|error| Fault::io("find room for", error))?;
        let taken: u64 = files.iter().map(|(_, meta)| meta.len()).sum();
        let room = blobs.total_bytes_max.saturating_sub(taken);
        let path = blobs.dir.join(format!("{}.new", Uuid::new_v4()));
        let mut options = OpenOptions::new();
        let options = options.read(true).write(true).create_new(true).mode(0o600);
        let file = options.open(&path).map_err(|error| Fault::io("create", error))?;
        let indexer = Indexer::new(kind);
        Ok(Upload { blobs, kind, room, file, path, indexer, _permit: permit })
    }

    /// Writes the next chunk.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let total = self.indexer.bytes() + bytes.len() as u64;
        let size = model::text::size;
        if total > self.blobs.list_bytes_max {
            let most = size(self.blobs.list_bytes_max);
            return Err(Fault::Invalid(format!(
                "it is larger than {most}: split it into several runs"
            )));
        }
        if total > self.room {
            let most = size(self.blobs.total_bytes_max);
            return Err(Fault::NoSpace(format!(
                "the stored lists take nearly {most}, which is the limit; unused lists are removed after a week"
            )));
        }
        self.indexer.take(bytes)?;
        self.file.write_all(bytes).map_err(|error| Fault::io("write", error))
    }

    /// Moves the complete list to its final place, durably.
    pub fn finish(mut self) -> Result<StoredList, Fault> {
        let io = |error| Fault::io("keep", error);
        let indexer = std::mem::replace(&mut self.indexer, Indexer::new(self.kind));
        let index = indexer.finish()?;
        let (items, bytes) = (Items { blob_sha256: index.hash, kind: self.kind }, index.bytes);
        self.file.sync_all().map_err(io)?;
        // An existing file with this name has the same content, or is damaged and gets replaced.
        fs::rename(&self.path, self.blobs.path(&items.blob_sha256)).map_err(io)?;
        File::open(&self.blobs.dir).and_then(|dir| dir.sync_all()).map_err(io)?;
        let count = index.count;
        let file = self.file.try_clone().map_err(io)?;
        self.blobs.cache(items, Arc::new(List::new(file, index)));
        Ok(StoredList { items, bytes, count })
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        // After [`Upload::finish`] the file has another name.
        let _ = fs::remove_file(&self.path);
    }
}
