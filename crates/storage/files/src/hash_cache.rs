//! Remembers the hashes of uploaded files, so that the next upload reads only those that have changed.
//!
//! As in git's index, a file counts as unchanged while its inode, size and both of its times are the same. No program
//! can set the change time back. A cache that cannot be read or written must never fail an upload.
//!
//! ```text
//! file   "windlass hashes" 1 | rows | the hash of all that
//! row    stamp 64 | the hash of each chunk
//! ```

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, Metadata};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Buf;

use crate::chunk::{self, Hash};
use crate::error::Error;

const MAGIC: &[u8] = b"windlass hashes\x01";
/// A file that has changed within this time is not remembered: it could change again and keep its times, which some
/// file systems round to two seconds.
const RECENT_SECONDS: i64 = 3;
/// Smaller uploads are hashed in a few milliseconds, and leave no file behind.
const UPLOAD_BYTES_MIN: u64 = 1 << 20;
/// How long the hashes of an upload are kept after they were written.
const KEEP: Duration = Duration::from_secs(30 * 24 * 3600);

/// The size, device and inode of a file, the seconds and nanoseconds of its modification and change times, and a hash
/// of its path, since not every file system has unique inodes.
type Stamp = [u64; 8];
type Rows = BTreeMap<Stamp, Vec<Hash>>;

/// The hashes of the files of one upload.
#[derive(Debug)]
pub struct HashCache {
    dir: PathBuf,
    path: PathBuf,
    /// Only files whose times are before this Unix second are remembered.
    settled_before: i64,
    loaded: Rows,
    /// The files of this scan, which replace the loaded ones.
    seen: Mutex<Rows>,
}

impl HashCache {
    /// Loads from `dir` what is known about the files at `upload`. `now` must be before any of them is read.
    pub fn open(dir: &Path, upload: &Path, now: SystemTime) -> HashCache {
        let upload = upload.canonicalize().unwrap_or_else(|_| upload.to_owned());
        let path = dir.join(hex::encode(chunk::hash(upload.as_os_str().as_bytes())));
        let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as i64;
        HashCache {
            dir: dir.to_owned(),
            settled_before: seconds - RECENT_SECONDS,
            loaded: load(&path).unwrap_or_default(),
            seen: Mutex::default(),
            path,
        }
    }

    /// The hashes of a file's chunks. `compute` is called if they are not known.
    pub(crate) fn chunks(
        &self,
        path: &[u8],
        meta: &Metadata,
        compute: impl FnOnce() -> Result<Vec<Hash>, Error>,
    ) -> Result<Vec<Hash>, Error> {
        // File systems without real times, such as reproducible images, report 0 or 1.
        if meta.ctime() <= 1 || meta.ctime().max(meta.mtime()) >= self.settled_before {
            return compute();
        }

        let stamp = stamp(path, meta);
        let chunks = match self.loaded.get(&stamp) {
            Some(known) => known.clone(),
            None => compute()?,
        };
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).insert(stamp, chunks.clone());
        Ok(chunks)
    }

    /// Stores the hashes of the scan for the next upload, if it can.
    pub fn save(&self) {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes: u64 = seen.keys().map(|[size, ..]| *size).sum();
        if bytes >= UPLOAD_BYTES_MIN && *seen != self.loaded {
            let _ = self.remove_old();
            let _ = self.write(&seen);
        }
    }

    /// Makes the next upload read all files.
    pub fn discard(&self) {
        let _ = fs::remove_file(&self.path);
    }

    /// A crash or a second writer can leave a damaged file, which its checksum reveals.
    fn write(&self, rows: &Rows) -> io::Result<()> {
        let mut content = MAGIC.to_vec();
        for (stamp, chunks) in rows {
            content.extend(stamp.iter().flat_map(|number| number.to_le_bytes()));
            content.extend_from_slice(chunks.as_flattened());
        }
        let checksum = chunk::hash(&content);
        content.extend(checksum);

        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        self.discard();
        File::create_new(&self.path)?.write_all(&content)
    }

    fn remove_old(&self) -> io::Result<()> {
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            let is_cache = hex::decode(entry.file_name().as_bytes()).is_ok_and(|id| id.len() == 32);
            if is_cache && entry.metadata()?.modified()?.elapsed().is_ok_and(|age| age > KEEP) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

fn stamp(path: &[u8], meta: &Metadata) -> Stamp {
    [
        meta.len(),
        meta.dev(),
        meta.ino(),
        meta.mtime() as u64,
        meta.mtime_nsec() as u64,
        meta.ctime() as u64,
        meta.ctime_nsec() as u64,
        chunk::hash(path).as_slice().get_u64_le(),
    ]
}

/// Returns `None` if the file is missing, damaged, or another user's, who could choose what is uploaded.
fn load(path: &Path) -> Option<Rows> {
    let mut file = File::open(path).ok()?;
    if file.metadata().ok()?.uid() != rustix::process::geteuid().as_raw() {
        return None;
    }
    let mut content = Vec::new();
    file.read_to_end(&mut content).ok()?;
    let (content, checksum) = content.split_last_chunk::<32>()?;
    if chunk::hash(content) != *checksum {
        return None;
    }

    let mut rest = content.strip_prefix(MAGIC)?;
    let mut rows = Rows::new();
    while !rest.is_empty() {
        let mut numbers = rest.split_off(..size_of::<Stamp>())?;
        let stamp: Stamp = std::array::from_fn(|_| numbers.get_u64_le());
        let [size, ..] = stamp;
        let mut chunks = Vec::new();
        for _ in chunk::sizes(size) {
            chunks.push(Hash::try_from(rest.split_off(..size_of::<Hash>())?).ok()?);
        }
        rows.insert(stamp, chunks);
    }
    Some(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A directory with a file `data` of two chunks.
    fn upload() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        File::create(dir.path().join("data")).unwrap().set_len(3 << 20).unwrap();
        dir
    }

    /// Whether an upload reads the file, this many seconds after its modification time.
    fn is_read(dir: &Path, seconds: u64) -> bool {
        let meta = fs::metadata(dir.join("data")).unwrap();
        let now = meta.modified().unwrap() + Duration::from_secs(seconds);
        let cache = HashCache::open(&dir.join("cache"), dir, now);
        let mut is_read = false;
        let chunks = cache.chunks(b"data", &meta, || {
            is_read = true;
            Ok(vec![[1; 32], [2; 32]])
        });
        assert_eq!(chunks.unwrap(), [[1; 32], [2; 32]]);
        cache.save();
        is_read
    }

    #[test]
    fn a_file_is_remembered_only_if_it_had_not_just_changed() {
        let dir = upload();
        assert_eq!([2, 600, 600].map(|after| is_read(dir.path(), after)), [true, true, false]);
    }

    #[test]
    fn a_change_is_noticed_although_size_and_modification_time_are_the_same() {
        let dir = upload();
        is_read(dir.path(), 600);
        let file = File::open(dir.path().join("data")).unwrap();
        let before = file.metadata().unwrap();
        testkit::until("another change time", || {
            file.set_modified(before.modified().unwrap()).unwrap();
            let after = file.metadata().unwrap();
            (after.ctime(), after.ctime_nsec()) != (before.ctime(), before.ctime_nsec())
        });
        assert!(is_read(dir.path(), 600));
    }

    #[test]
    fn a_damaged_cache_is_ignored() {
        let dir = upload();
        is_read(dir.path(), 600);
        let path = HashCache::open(&dir.path().join("cache"), dir.path(), UNIX_EPOCH).path;
        let content = fs::read(&path).unwrap();
        for at in 0..content.len() {
            let mut damaged = content.clone();
            damaged[at] ^= 1;
            fs::write(&path, damaged).unwrap();
            assert!(is_read(dir.path(), 600), "{at}");
        }
    }
}
