//! The stored lists, with a cache of those that are open.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model::{Items, ItemsKind};

use super::fault::Fault;
use super::list::List;
use crate::store::{Store, StoreLimits};

/// The largest size of one list, in bytes.
const LIST_BYTES_MAX: u64 = 256 << 20;
/// The largest size of all lists together, in bytes.
const TOTAL_BYTES_MAX: u64 = 4 << 30;
/// Lists that stay open. Each takes as much memory as its index, at most 1.2 MiB.
const OPEN_MAX: usize = 8;
/// How long an unused list is kept: long enough to repeat a run.
pub(super) const UNUSED_AGE_MAX: Duration = Duration::from_secs(7 * 86_400);

/// The item lists of a node.
pub struct Lists {
    /// Their bytes.
    pub store: Store,
    /// Each upload has a clone.
    pub(super) uploads: Arc<()>,
    /// Open lists, the most recently used last.
    open: Mutex<Vec<(Items, Arc<List>)>>,
    pub(super) list_bytes_max: u64,
}

impl Lists {
    /// Opens the directory, and removes what interrupted uploads have left.
    pub fn open(dir: &Path) -> io::Result<Lists> {
        Lists::with_limits(dir, LIST_BYTES_MAX, TOTAL_BYTES_MAX)
    }

    pub(super) fn with_limits(
        dir: &Path,
        list_bytes_max: u64,
        bytes_max: u64,
    ) -> io::Result<Lists> {
        let limits =
            StoreLimits { bytes_max, reserve_bytes: 0, keep: UNUSED_AGE_MAX, is_durable: true };
        let mut store = Store::open(dir, limits)?;
        let most = model::text::size(bytes_max);
        store.when_full = format!("the lists that are in use take {most}, which is the limit");
        Ok(Lists { store, uploads: Arc::default(), open: Mutex::default(), list_bytes_max })
    }

    /// Returns the number of items in a list, and renews the time it is kept for. This reads the
    /// whole list if it is not open, so the caller must be allowed to block.
    pub fn count(&self, items: Items) -> Result<u32, Fault> {
        // One that is open may have been removed since.
        if !self.store.touch(&items.blob_sha256) {
            return Err(Fault::Missing);
        }
        Ok(self.list(items)?.count())
    }

    /// Whether the file exists. Its content is verified when it is opened.
    pub fn exists(&self, items: Items) -> bool {
        self.store.has(&items.blob_sha256)
    }

    /// Verifies a list and returns a reader for its bytes.
    pub fn open_verified(&self, items: Items) -> Result<Box<dyn io::Read>, Fault> {
        List::open(self.open_unchecked(items)?, items)?;
        Ok(Box::new(self.open_unchecked(items)?))
    }

    /// Returns the content of a file for standard input.
    pub fn file(&self, blob_sha256: [u8; 32]) -> Result<Vec<u8>, Fault> {
        let items = Items { blob_sha256, kind: ItemsKind::File };
        let mut content = Vec::new();
        let read = self.open_verified(items)?.read_to_end(&mut content);
        read.map_err(|error| Fault::io("read", error))?;
        Ok(content)
    }

    /// Opens a list. It is read in full unless it is open already.
    pub fn list(&self, items: Items) -> Result<Arc<List>, Fault> {
        if let Some(list) = self.cached(items) {
            return Ok(list);
        }
        let list = Arc::new(List::open(self.open_unchecked(items)?, items)?);
        self.cache(items, list.clone());
        Ok(list)
    }

    pub(super) fn open_unchecked(&self, items: Items) -> Result<File, Fault> {
        self.store.open_unchecked(&items.blob_sha256).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Fault::Missing,
            _ => Fault::io("open", error),
        })
    }

    fn cached(&self, items: Items) -> Option<Arc<List>> {
        let mut open = self.lock();
        let at = open.iter().position(|(other, _)| *other == items)?;
        let entry = open.remove(at);
        let list = entry.1.clone();
        open.push(entry);
        Some(list)
    }

    pub(super) fn cache(&self, items: Items, list: Arc<List>) {
        let mut open = self.lock();
        open.retain(|(other, _)| *other != items);
        if open.len() >= OPEN_MAX {
            open.remove(0);
        }
        open.push((items, list));
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<(Items, Arc<List>)>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
