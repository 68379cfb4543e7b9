//! Writes a list to disk, chunk by chunk.

use std::sync::Arc;

use model::{Items, ItemsKind};

use super::fault::Fault;
use super::list::{Indexer, List};
use super::store::Lists;
use crate::store::Incoming;

/// Concurrent uploads.
pub(super) const UPLOADS_MAX: usize = 4;

/// A list that is being written. Dropping it discards the list.
pub struct Upload {
    lists: Arc<Lists>,
    kind: ItemsKind,
    incoming: Incoming,
    indexer: Indexer,
    /// Counts it among the uploads of clients.
    _counted: Option<Arc<()>>,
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
    pub fn begin(lists: Arc<Lists>, kind: ItemsKind) -> Result<Option<Upload>, Fault> {
        let counted = lists.uploads.clone();
        if Arc::strong_count(&counted) > 1 + UPLOADS_MAX {
            return Ok(None);
        }
        Ok(Some(Upload { _counted: Some(counted), ..Upload::fetch(lists, kind)? }))
    }

    /// Starts a transfer from another node, which does not count as an upload.
    pub fn fetch(lists: Arc<Lists>, kind: ItemsKind) -> Result<Upload, Fault> {
        let incoming = lists.store.begin()?;
        Ok(Upload { lists, kind, incoming, indexer: Indexer::new(kind), _counted: None })
    }

    /// Writes the next chunk.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        if self.indexer.bytes() + bytes.len() as u64 > self.lists.list_bytes_max {
            let most = model::text::size(self.lists.list_bytes_max);
            return Err(Fault::Invalid(format!(
                "it is larger than {most}: split it into several runs"
            )));
        }
        self.indexer.take(bytes)?;
        Ok(self.lists.store.append(&mut self.incoming, bytes)?)
    }

    /// Moves the complete list to its final place, durably.
    pub fn finish(self) -> Result<StoredList, Fault> {
        let Upload { lists, kind, incoming, indexer, .. } = self;
        let index = indexer.finish()?;
        let written = incoming.end();
        let items = Items { blob_sha256: written.hash, kind };
        lists.store.commit(vec![written])?;
        lists.store.sync()?;
        let stored = StoredList { items, bytes: index.bytes, count: index.count };
        lists.cache(items, Arc::new(List::new(lists.open_unchecked(items)?, index)));
        Ok(stored)
    }
}
