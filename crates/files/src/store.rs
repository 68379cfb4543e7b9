//! The chunks that a node has, each in a file that is named by its hash.
//!
//! The time of a file says when the chunk was last needed, and those that were not needed for
//! longest are removed first. What must stay is touched again and again by the node.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use rustix::fs::{AtFlags, Timespec, Timestamps, UTIME_NOW, utimensat};

use crate::chunk::{self, BATCH_BYTES, CHUNK_BYTES, Hash, Sink, Source};
use crate::error::Error;

/// Up to this many new chunks are synced one by one, and more with their whole file system.
const SYNCED_FEW_MAX: usize = 16;
/// A file takes whole blocks.
const BLOCK_BYTES: u64 = 4096;

/// How much a store keeps.
#[derive(Clone, Copy, Debug)]
pub struct StoreLimits {
    /// The most bytes of all chunks.
    pub bytes_max: u64,
    /// How many bytes have to stay free on the disk.
    pub reserve_bytes: u64,
    /// How long a chunk is kept after it was last needed.
    pub keep: Duration,
    /// Whether a chunk has to survive a loss of power. Those of a cache need not.
    pub is_durable: bool,
}

/// The chunks of a node.
#[derive(Debug)]
pub struct Store {
    path: PathBuf,
    dir: File,
    limits: StoreLimits,
    bytes: AtomicU64,
    /// The size of the chunks that are being written.
    arriving: AtomicU64,
    /// Names the files that are being written.
    written: AtomicU64,
    /// Nothing is removed before the node has touched what it needs.
    was_swept: AtomicBool,
    removing: Mutex<()>,
}

impl Store {
    /// A chunk that was needed within this time is never removed to make room.
    pub const IN_USE: Duration = Duration::from_secs(15 * 60);

    /// Opens the directory, and removes what was not written completely.
    pub fn open(path: &Path, limits: StoreLimits) -> io::Result<Store> {
        fs::create_dir_all(path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
        let mut bytes = 0;
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            match entry.path().extension() {
                Some(_) => fs::remove_file(entry.path())?,
                None => bytes += entry.metadata()?.len().next_multiple_of(BLOCK_BYTES),
            }
        }
        Ok(Store {
            path: path.to_owned(),
            dir: File::open(path)?,
            limits,
            bytes: bytes.into(),
            arriving: 0.into(),
            written: 0.into(),
            was_swept: false.into(),
            removing: Mutex::default(),
        })
    }

    /// How many bytes its chunks take.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Marks a chunk as needed. Returns whether it is there.
    pub fn touch(&self, hash: &Hash) -> bool {
        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
        let times = Timestamps { last_access: now, last_modification: now };
        utimensat(&self.dir, name(hash), &times, AtFlags::empty()).is_ok()
    }

    /// Reads a chunk. One that is damaged is removed, so that it can be fetched again.
    pub fn read(&self, hash: &Hash) -> Result<Bytes, Error> {
        let path = self.path.join(name(hash));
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

    /// Removes what was not needed for too long, and more if the store is too large.
    pub fn sweep(&self, now: SystemTime) -> Result<(), Error> {
        self.was_swept.store(true, Relaxed);
        self.remove_oldest(now, self.bytes().saturating_sub(self.limits.bytes_max))
    }

    /// Removes what has expired, and the oldest chunks until `bytes` are gone.
    fn remove_oldest(&self, now: SystemTime, bytes: u64) -> Result<(), Error> {
        let _one = self.removing.lock().unwrap_or_else(PoisonError::into_inner);
        let age = |path: &Path| {
            let meta = fs::metadata(path).ok()?;
            Some((
                now.duration_since(meta.modified().ok()?)
                    .ok()
                    .filter(|age| *age > Store::IN_USE)?,
                meta.len(),
            ))
        };
        let all = fs::read_dir(&self.path).map_err(|error| self.failed("read", error))?;
        let paths =
            all.flatten().map(|entry| entry.path()).filter(|path| path.extension().is_none());
        let mut unused: Vec<_> = paths.filter_map(|path| Some((age(&path)?.0, path))).collect();
        unused.sort_unstable();
        let target = self.bytes().saturating_sub(bytes);
        for (listed, path) in unused.iter().rev() {
            if *listed <= self.limits.keep && self.bytes() <= target {
                break;
            }
            // It may have been needed since it was listed.
            age(path).into_iter().for_each(|(_, bytes)| self.remove(path, bytes));
        }
        Ok(())
    }

    fn remove(&self, path: &Path, bytes: u64) {
        if fs::remove_file(path).is_ok() {
            let less = |all: u64| Some(all.saturating_sub(bytes.next_multiple_of(BLOCK_BYTES)));
            let _ = self.bytes.fetch_update(Relaxed, Relaxed, less);
        }
    }

    fn make_room(&self, bytes: u64) -> Result<(), Error> {
        let StoreLimits { bytes_max, reserve_bytes, .. } = self.limits;
        let lacking = || {
            let free = rustix::fs::fstatvfs(&self.dir)
                .map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
            (
                (self.bytes() + bytes).saturating_sub(bytes_max),
                (reserve_bytes + bytes).saturating_sub(free),
            )
        };
        let (of_limit, of_disk) = lacking();
        if of_limit + of_disk > 0 && self.was_swept.load(Relaxed) {
            // More than is needed now, because each time all chunks are listed.
            self.remove_oldest(SystemTime::now(), of_limit.max(of_disk) + bytes_max / 20)?;
        }
        match lacking() {
            (0, 0) => Ok(()),
            (0, _) => Err(Error::NoSpace(
                "the disk of the node is nearly full; free some space".to_owned(),
            )),
            _ => Err(Error::NoSpace(format!(
                "files that are in use take the {} that `up --files-disk` allows",
                model::text::size(bytes_max)
            ))),
        }
    }

    /// A chunk gets its name only once it is on disk: whether it is there is judged by that alone.
    fn write(&self, chunks: &[(Hash, &Bytes)], new: &mut Vec<PathBuf>) -> io::Result<()> {
        let is_few = chunks.len() <= SYNCED_FEW_MAX;
        for (_, chunk) in chunks {
            new.push(self.path.join(format!("{}.new", self.written.fetch_add(1, Relaxed))));
            let mut file = File::create(&new[new.len() - 1])?;
            file.write_all(chunk)?;
            if self.limits.is_durable && is_few {
                file.sync_data()?;
            }
        }
        if self.limits.is_durable && !is_few {
            rustix::fs::syncfs(&self.dir)?;
        }
        for (hash, chunk) in chunks.iter().rev() {
            let is_new = !self.touch(hash);
            fs::rename(&new[new.len() - 1], self.path.join(name(hash)))?;
            new.pop();
            self.bytes.fetch_add(
                u64::from(is_new) * (chunk.len() as u64).next_multiple_of(BLOCK_BYTES),
                Relaxed,
            );
        }
        Ok(())
    }

    fn failed(&self, what: &str, error: io::Error) -> Error {
        Error::io(what, self.path.as_os_str().as_bytes(), error)
    }
}

impl Sink for Store {
    fn missing(&self, hashes: &[Hash]) -> Result<Vec<Hash>, Error> {
        let missing = hashes.iter().filter(|hash| !self.touch(hash)).copied().collect();
        if self.limits.is_durable {
            self.dir.sync_all().map_err(|error| self.failed("write in", error))?;
        }
        Ok(missing)
    }

    fn put(&self, chunks: Vec<Bytes>) -> Result<(), Error> {
        if chunks.iter().any(|chunk| chunk.len() > CHUNK_BYTES) {
            return Err(Error::Invalid("a chunk has more than 2 MiB".to_owned()));
        }
        let bytes =
            chunks.iter().map(|chunk| (chunk.len() as u64).next_multiple_of(BLOCK_BYTES)).sum();
        // Those of other threads need room as well.
        let stored =
            self.make_room(self.arriving.fetch_add(bytes, Relaxed) + bytes).and_then(|()| {
                let chunks: Vec<_> =
                    chunks.iter().map(|chunk| (chunk::hash(chunk), chunk)).collect();
                let mut new = Vec::new();
                let written = self.write(&chunks, &mut new);
                new.iter().for_each(|path| _ = fs::remove_file(path));
                written.map_err(|error| self.failed("write in", error))
            });
        self.arriving.fetch_sub(bytes, Relaxed);
        stored
    }
}

impl Source for Store {
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, Error> {
        let (mut chunks, mut bytes) = (Vec::new(), 0);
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

fn name(hash: &Hash) -> String {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    hash.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}
