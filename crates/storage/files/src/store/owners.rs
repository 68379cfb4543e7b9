//! Whose content a store has.
//!
//! The owner is an extended attribute of the file, so it needs no index and no sync of its own.
//! Content without one has the empty name as its owner: that of older versions, and all content on
//! a file system without such attributes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use rustix::fs::{XattrFlags, getxattr, setxattr};

use super::{Store, on_disk};
use crate::chunk::{CHUNK_BYTES, Hash, Sink};
use crate::error::Error;

const ATTRIBUTE: &str = "user.windlass.owner";
/// Longer than any valid name.
const NAME_BYTES_MAX: usize = 256;

/// A store, as it takes the chunks of one owner.
pub struct OwnerSink<'a> {
    store: &'a Store,
    owner: &'a str,
    /// The chunks are new to the cluster, and not copies from another store.
    is_upload: bool,
}

/// The disk space of each owner's files, including those that are being written.
#[derive(Debug, Default)]
pub(super) struct Accounts(Mutex<BTreeMap<String, u64>>);

impl Store {
    /// A sink whose chunks count for this owner.
    pub fn sink_for<'a>(&'a self, owner: &'a str) -> OwnerSink<'a> {
        OwnerSink { store: self, owner, is_upload: false }
    }

    /// The same for an upload, whose new chunks are removed again if it is refused.
    pub fn upload_for<'a>(&'a self, owner: &'a str) -> OwnerSink<'a> {
        OwnerSink { store: self, owner, is_upload: true }
    }

    /// For whom this content counts; empty if that is unknown.
    pub fn owner_of(&self, hash: &Hash) -> String {
        read(&self.path_of(hash))
    }

    /// How many bytes the content of each owner takes.
    pub fn bytes_by_owner(&self) -> BTreeMap<String, u64> {
        self.accounts.lock().clone()
    }

    /// Whether content that `owner` needs too should count for them instead of `present`. It counts
    /// for the one who stores less, so that it is not evicted with the files of the other.
    pub(super) fn should_pass(&self, present: &str, owner: &str) -> bool {
        !owner.is_empty()
            && (present.is_empty() || self.accounts.of(owner) < self.accounts.of(present))
    }

    /// Notes that an owner needs content that may be there already.
    fn claim(&self, hash: &Hash, owner: &str) {
        let path = self.path_of(hash);
        let _files = self.arrivals();
        let present = read(&path);
        if self.should_pass(&present, owner)
            && let Ok(meta) = fs::metadata(&path)
            && write(&path, owner)
        {
            self.accounts.subtract(&present, on_disk(meta.len()));
            self.accounts.add(owner, on_disk(meta.len()));
        }
    }
}

impl Sink for OwnerSink<'_> {
    fn missing(&self, hashes: &[Hash]) -> Result<Vec<Hash>, Error> {
        let OwnerSink { store, owner, is_upload } = *self;
        // This comes first, or a repetition of the refused upload would confirm its chunks.
        if is_upload {
            store.discard_refused(owner);
        }

        // With a single owner, no attribute has to be read.
        let may_claim = !owner.is_empty()
            && store.bytes_by_owner().keys().any(|other| store.should_pass(other, owner));

        let mut missing = Vec::new();
        for (hash, is_there) in hashes.iter().zip(store.touch_all(hashes)?) {
            if !is_there {
                missing.push(*hash);
            } else if may_claim {
                store.claim(hash, owner);
            }
        }
        store.sync().map(|()| missing)
    }

    fn put(&self, chunks: Vec<Bytes>) -> Result<(), Error> {
        if chunks.iter().any(|chunk| chunk.len() > CHUNK_BYTES) {
            return Err(Error::Invalid("a chunk has more than 2 MiB".to_owned()));
        }
        let write = |chunk: &Bytes| {
            let mut incoming = self.store.begin_for(self.owner)?;
            self.store.append(&mut incoming, chunk)?;
            Ok(incoming.end())
        };
        let written: Result<Vec<_>, Error> = chunks.iter().map(write).collect();
        if self.is_upload && matches!(written, Err(Error::NoSpace(_))) {
            self.store.arrivals().refused.insert(self.owner.to_owned());
        }
        self.store.commit_from(self.is_upload.then_some(self.owner), written?)
    }
}

impl Accounts {
    pub(super) fn of(&self, owner: &str) -> u64 {
        self.lock().get(owner).copied().unwrap_or(0)
    }

    pub(super) fn add(&self, owner: &str, bytes: u64) {
        *self.lock().entry(owner.to_owned()).or_default() += bytes;
    }

    pub(super) fn subtract(&self, owner: &str, bytes: u64) {
        let mut all = self.lock();
        match all.get_mut(owner) {
            Some(stored) if *stored > bytes => *stored -= bytes,
            _ => _ = all.remove(owner),
        }
    }

    /// How many bytes each owner can keep if `excess` bytes have to go.
    pub(super) fn share(&self, excess: u64) -> u64 {
        let all = self.lock();
        let capacity = all.values().sum::<u64>().saturating_sub(excess);
        model::storage_share::bytes_max(all.values().copied(), capacity)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The owner of a file.
pub(super) fn read(path: &Path) -> String {
    let mut name = [0u8; NAME_BYTES_MAX];
    let length = getxattr(path, ATTRIBUTE, &mut name[..]).unwrap_or(0);
    String::from_utf8_lossy(&name[..length]).into_owned()
}

/// Gives a file an owner. Returns whether that was possible.
pub(super) fn write(path: &Path, owner: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&owner.len())
        && setxattr(path, ATTRIBUTE, owner.as_bytes(), XattrFlags::empty()).is_ok()
}
