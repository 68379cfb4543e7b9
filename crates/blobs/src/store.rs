//! The directory of item lists, with a cache of those that are open.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use model::{Items, ItemsKind};
use tokio::sync::Semaphore;

use crate::fault::Fault;
use crate::list::List;

/// The largest size of one list, in bytes.
const LIST_BYTES_MAX: u64 = 256 << 20;
/// The largest size of all lists together, in bytes.
const TOTAL_BYTES_MAX: u64 = 4 << 30;
/// Concurrent uploads.
pub(crate) const UPLOADS_MAX: usize = 4;
/// Lists that stay open. Each takes as much memory as its index, at most 1.2 MiB.
const OPEN_MAX: usize = 8;
/// How long an unused list is kept: long enough to repeat a run.
pub(crate) const UNUSED_AGE_MAX: Duration = Duration::from_secs(7 * 86_400);
/// Lists that one sweep checks.
const SWEEP_MAX: usize = 1_000;

/// The item lists of a node.
pub struct Blobs {
    pub(crate) dir: PathBuf,
    pub(crate) uploads: Arc<Semaphore>,
    /// Open lists, the most recently used last.
    open: Mutex<Vec<(Items, Arc<List>)>>,
    pub(crate) list_bytes_max: u64,
    pub(crate) total_bytes_max: u64,
}

impl Blobs {
    /// Opens the directory, and removes what interrupted uploads have left.
    pub fn open(dir: &Path) -> io::Result<Blobs> {
        fs::create_dir_all(dir)?;
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "new") {
                fs::remove_file(path)?;
            }
        }
        Ok(Blobs {
            dir: dir.to_owned(),
            uploads: Arc::new(Semaphore::new(UPLOADS_MAX)),
            open: Mutex::default(),
            list_bytes_max: LIST_BYTES_MAX,
            total_bytes_max: TOTAL_BYTES_MAX,
        })
    }

    /// Returns the number of items in a list, and renews the time it is kept for. This reads the
    /// whole list if it is not open, so the caller must be allowed to block.
    pub fn count(&self, items: Items) -> Result<u32, Fault> {
        let list = self.list(items)?;
        // If this fails, the list is kept as long as it would have been.
        let _ = File::open(self.path(&items.blob_sha256))
            .and_then(|file| file.set_modified(SystemTime::now()));
        Ok(list.count())
    }

    /// Whether the file exists. Its content is verified when it is opened.
    pub fn exists(&self, items: Items) -> bool {
        self.path(&items.blob_sha256).exists()
    }

    /// Verifies a list and returns a reader for its bytes.
    pub fn open_verified(&self, items: Items) -> Result<Box<dyn io::Read>, Fault> {
        let open = || {
            File::open(self.path(&items.blob_sha256)).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => Fault::Missing,
                _ => Fault::io("open", error),
            })
        };
        match List::open(open()?, items.kind)?.hash() {
            hash if *hash == items.blob_sha256 => Ok(Box::new(open()?)),
            _ => Err(Fault::Changed),
        }
    }

    /// Returns the content of a file for standard input.
    pub fn file(&self, blob_sha256: [u8; 32]) -> Result<Vec<u8>, Fault> {
        let items = Items { blob_sha256, kind: ItemsKind::File };
        let mut content = Vec::new();
        let read = self.open_verified(items)?.read_to_end(&mut content);
        read.map_err(|error| Fault::io("read", error))?;
        Ok(content)
    }

    /// Removes old lists for which `live` is false.
    pub fn sweep(&self, now: SystemTime, live: &dyn Fn(&[u8; 32]) -> bool) -> io::Result<()> {
        for (path, meta) in self.files()?.into_iter().take(SWEEP_MAX) {
            let age = meta.modified().ok().and_then(|then| now.duration_since(then).ok());
            let Some(blob) = name(&path).filter(|_| age.is_some_and(|age| age > UNUSED_AGE_MAX))
            else {
                continue;
            };
            if !live(&blob) {
                fs::remove_file(&path)?;
                self.lock().retain(|(items, _)| items.blob_sha256 != blob);
            }
        }
        Ok(())
    }

    /// Whether any list is old enough to be removed. Only then is it worth finding out which are
    /// live.
    pub fn has_expired(&self, now: SystemTime) -> io::Result<bool> {
        let old = |meta: &fs::Metadata| {
            let age = meta.modified().ok().and_then(|then| now.duration_since(then).ok());
            age.is_some_and(|age| age > UNUSED_AGE_MAX)
        };
        Ok(self.files()?.iter().any(|(_, meta)| old(meta)))
    }

    /// Opens a list. It is read in full unless it is open already.
    pub fn list(&self, items: Items) -> Result<Arc<List>, Fault> {
        if let Some(list) = self.cached(items) {
            return Ok(list);
        }
        let file =
            File::open(self.path(&items.blob_sha256)).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => Fault::Missing,
                _ => Fault::io("open", error),
            })?;
        let list = match List::open(file, items.kind) {
            Ok(list) if *list.hash() == items.blob_sha256 => Arc::new(list),
            // The content has changed, or the list is of another kind.
            Ok(_) => return Err(Fault::Changed),
            Err(fault) => return Err(fault),
        };
        self.cache(items, list.clone());
        Ok(list)
    }

    fn cached(&self, items: Items) -> Option<Arc<List>> {
        let mut open = self.lock();
        let at = open.iter().position(|(other, _)| *other == items)?;
        let entry = open.remove(at);
        let list = entry.1.clone();
        open.push(entry);
        Some(list)
    }

    pub(crate) fn cache(&self, items: Items, list: Arc<List>) {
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

    pub(crate) fn path(&self, blob: &[u8; 32]) -> PathBuf {
        self.dir.join(hex(blob))
    }

    pub(crate) fn files(&self) -> io::Result<Vec<(PathBuf, fs::Metadata)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            match entry.metadata() {
                Ok(meta) => files.push((entry.path(), meta)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(files)
    }
}

/// Hexadecimal digits of a hash.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The hash that a file is named after.
fn name(path: &Path) -> Option<[u8; 32]> {
    let name = path.file_name()?.to_str()?.as_bytes();
    let mut blob = [0; 32];
    if name.len() != 64 || !name.is_ascii() {
        return None;
    }
    for (byte, pair) in blob.iter_mut().zip(name.chunks(2)) {
        *byte = u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok()?;
    }
    Some(blob)
}
