//! The content that a node has, each piece in a file that is named by its hash.
//!
//! The time of a file says when it was last needed, and those that were not needed for longest are
//! removed first, from the owners who store most. What must stay is touched again and again by the
//! node.

mod incoming;
mod inventory;
mod owners;
mod references;
mod refused;
mod removal;

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Acquire, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
pub use incoming::{Incoming, Written};
use inventory::Arrivals;
pub use inventory::Held;
use owners::Accounts;
pub use owners::OwnerSink;
use references::References;
use removal::Removal;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_NOW, utimensat};

use crate::chunk::{self, BATCH_BYTES, Hash, Sink, Source};
use crate::error::Error;

/// How much a store keeps.
#[derive(Clone, Copy, Debug)]
pub struct StoreLimits {
    /// The most bytes of all content.
    pub bytes_max: u64,
    /// How many bytes have to stay free on the disk.
    pub reserve_bytes: u64,
    /// How long content is kept after it was last needed, unless a run refers to it.
    pub keep: Duration,
    /// Whether content has to survive a loss of power. That of a cache need not.
    pub is_durable: bool,
}

/// A directory of content: the chunks of trees, or lists.
#[derive(Debug)]
pub struct Store {
    path: PathBuf,
    limits: StoreLimits,
    /// The refusal when what is in use has reached the limit.
    pub(crate) when_full: String,
    bytes: AtomicU64,
    /// The size of the files that are being written.
    arriving: Arc<AtomicU64>,
    accounts: Arc<Accounts>,
    /// Names the files that are being written.
    written: AtomicU64,
    /// Also locked while a file is named, touched, removed or given another owner.
    arrivals: Mutex<Arrivals>,
    /// How many files have got their names. It is counted while `arrivals` is locked.
    named: AtomicU64,
    /// What `named` was before the last sync; `None` before the first. Locked during a sync.
    synced: Mutex<Option<u64>>,
    removal: Removal,
    references: Mutex<References>,
}

impl Store {
    /// Content that was needed within this time stays, unless its upload was refused.
    pub const IN_USE: Duration = Duration::from_secs(15 * 60);

    /// Opens the directory, and removes what was not written completely.
    pub fn open(path: &Path, limits: StoreLimits) -> io::Result<Store> {
        fs::create_dir_all(path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
        let mut bytes = 0;
        let accounts = Accounts::default();
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            if entry.path().extension().is_some() {
                fs::remove_file(entry.path())?;
                continue;
            }
            let size = on_disk(entry.metadata()?.len());
            bytes += size;
            accounts.add(&owners::read(&entry.path()), size);
        }

        let most = model::text::size(limits.bytes_max);
        Ok(Store {
            path: path.to_owned(),
            limits,
            when_full: format!(
                "files that are in use have reached the limit of {most} set by `up --files-disk`"
            ),
            bytes: bytes.into(),
            arriving: Arc::default(),
            accounts: Arc::new(accounts),
            written: 0.into(),
            arrivals: Mutex::default(),
            named: 0.into(),
            synced: Mutex::default(),
            removal: Removal::default(),
            references: Mutex::default(),
        })
    }

    /// How many bytes its content takes.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Whether it has a file for this hash.
    pub fn has(&self, hash: &Hash) -> bool {
        self.path_of(hash).exists()
    }

    /// Marks content as needed. Returns whether it is there.
    pub fn touch(&self, hash: &Hash) -> bool {
        self.touch_at(CWD, &self.path_of(hash), hash)
    }

    /// The same for much content, with one lookup of the directory. Returns whether each is there.
    fn touch_all(&self, hashes: &[Hash]) -> Result<Vec<bool>, Error> {
        let dir = File::open(&self.path).map_err(|error| self.failed("read", error))?;
        let touch = |hash: &Hash| self.touch_at(dir.as_fd(), hex::encode(hash).as_ref(), hash);
        Ok(hashes.iter().map(touch).collect())
    }

    fn touch_at(&self, dir: BorrowedFd<'_>, path: &Path, hash: &Hash) -> bool {
        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
        let times = Timestamps { last_access: now, last_modification: now };
        let mut arrivals = self.arrivals();
        arrivals.confirm(hash);
        utimensat(dir, path, &times, AtFlags::empty()).is_ok()
    }

    /// Reads a chunk. One that is damaged is removed, so that it can be fetched again.
    pub fn read(&self, hash: &Hash) -> Result<Bytes, Error> {
        let path = self.path_of(hash);
        match fs::read(&path) {
            Ok(chunk) if chunk::hash(&chunk) == *hash => Ok(chunk.into()),
            Ok(chunk) => {
                self.remove(&path, chunk.len() as u64);
                Err(Error::Missing)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Error::Missing),
            Err(error) => Err(self.failed("read in", error)),
        }
    }

    /// Opens content of any size. Whoever uses it has to check its hash.
    pub fn open_unchecked(&self, hash: &Hash) -> io::Result<File> {
        File::open(self.path_of(hash))
    }

    /// Makes the names of its files durable. That costs nothing if they are.
    pub fn sync(&self) -> Result<(), Error> {
        if !self.limits.is_durable {
            return Ok(());
        }
        self.sync_with(system::durable::sync_directory)
            .map_err(|error| self.failed("write in", error))
    }

    fn sync_with(&self, sync_directory: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        // The lock waits for a file that has its name, but is not counted yet.
        let needed = {
            let _naming = self.arrivals();
            self.named.load(Relaxed)
        };
        let mut synced = self.synced.lock().unwrap_or_else(PoisonError::into_inner);
        if synced.is_some_and(|synced| synced >= needed) {
            return Ok(());
        }

        let named = self.named.load(Acquire);
        sync_directory(&self.path)?;
        *synced = Some(named);
        Ok(())
    }

    pub(crate) fn path_of(&self, hash: &Hash) -> PathBuf {
        self.path.join(hex::encode(hash))
    }

    fn failed(&self, what: &str, error: io::Error) -> Error {
        Error::io(what, self.path.as_os_str().as_bytes(), error)
    }
}

/// For chunks whose owner is unknown.
impl Sink for Store {
    fn missing(&self, hashes: &[Hash]) -> Result<Vec<Hash>, Error> {
        self.sink_for("").missing(hashes)
    }

    fn put(&self, chunks: Vec<Bytes>) -> Result<(), Error> {
        self.sink_for("").put(chunks)
    }
}

impl Source for Store {
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, Error> {
        let mut chunks = Vec::new();
        let mut bytes = 0;
        for hash in hashes {
            let chunk = self.read(hash)?;
            bytes += chunk.len();
            if bytes > BATCH_BYTES {
                return Err(Error::Invalid("more than 4 MiB were asked for at once".to_owned()));
            }
            self.touch(hash);
            chunks.push(chunk);
        }
        Ok(chunks)
    }
}

/// A file takes whole blocks.
fn on_disk(bytes: u64) -> u64 {
    bytes.next_multiple_of(4096)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_directory_is_synced_once_after_new_names() {
        let dir = tempfile::TempDir::new().unwrap();
        let keep = Duration::from_secs(60);
        let limits = StoreLimits { bytes_max: 1 << 30, reserve_bytes: 0, keep, is_durable: true };
        let store = Store::open(dir.path(), limits).unwrap();
        let has_synced = || {
            let mut has_synced = false;
            let sync = |_: &Path| {
                has_synced = true;
                Ok(())
            };
            store.sync_with(sync).unwrap();
            has_synced
        };
        assert!(has_synced(), "the previous process may not have synced");
        assert!(!has_synced());

        store.put(vec![Bytes::from_static(b"new")]).unwrap();
        assert!(store.sync_with(|_| Err(io::ErrorKind::StorageFull.into())).is_err());
        assert!(has_synced());
        assert!(!has_synced());
    }
}
