//! Snapshots, which replace the beginning of the log so that it can be trimmed.
//!
//! ```text
//! dir/00000000000000018310.snapshot       what all entries up to 18310 have made
//! dir/00000000000000024775.snapshot       the newest
//! dir/00000000000000024991.snapshot.new   one that is being written
//! ```
//!
//! The two newest snapshots are kept, and the log from the older one on. If the newest is damaged or missing,
//! the journal starts from the older one and replays more of the log.
//!
//! A snapshot's content is opaque to this module, which never returns data before verifying its checksum.
//! Failing to write a snapshot does not stop the journal, because the log is still complete.

mod choose;
pub(crate) mod format;
mod read;
mod write;

#[cfg(test)]
mod tests;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) use choose::LogBounds;
pub(crate) use format::SnapshotHeader;
pub use read::SnapshotReader;
pub(crate) use read::{ChunkReader, ContentReader, StoredSnapshot, verify};
pub use write::Snapshot;
pub(crate) use write::{Pace, WriteError};

use crate::Index;
use crate::log::{Disk, EntryId, OpenError};

/// How many snapshots are kept.
const SNAPSHOTS_KEPT: usize = 2;

/// The snapshots of one journal.
pub(crate) struct Snapshots {
    dir: PathBuf,
    disk: Disk,
    pace: Pace,
    /// Oldest first; at most `SNAPSHOTS_KEPT`, except between `write` and `remove_old`.
    kept: Mutex<Vec<Arc<StoredSnapshot>>>,
    /// Held while a snapshot is being written.
    writing: Mutex<()>,
    cancelled: AtomicBool,
}

impl Snapshots {
    /// Examines the snapshots in the directory of an open log. `entry` returns the id of an entry in the log.
    pub(crate) fn open(
        disk: Disk,
        dir: PathBuf,
        pace: Pace,
        bounds: LogBounds,
        entry: impl Fn(Index) -> Result<Option<EntryId>, OpenError>,
    ) -> Result<Self, OpenError> {
        let kept = choose::choose(&dir, bounds, entry)?;
        choose::remove_unfinished(&disk, &dir)?;
        Ok(Self {
            dir,
            disk,
            pace,
            kept: Mutex::new(kept.into_iter().map(Arc::new).collect()),
            writing: Mutex::new(()),
            cancelled: false.into(),
        })
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The newest one.
    pub(crate) fn newest(&self) -> Option<Arc<StoredSnapshot>> {
        self.kept().last().cloned()
    }

    /// The index of the newest snapshot; 0 if there is none.
    pub(crate) fn newest_index(&self) -> Index {
        self.kept().last().map_or(0, |kept| kept.head.id.index)
    }

    /// The last entry that can be trimmed from the log, once there are two snapshots.
    pub(crate) fn trim_index(&self) -> Option<Index> {
        let kept = self.kept();
        let before = kept.len().checked_sub(SNAPSHOTS_KEPT)?;
        Some(kept[before].head.id.index)
    }

    /// Writes a snapshot, which is the newest one when this returns. Blocks, and runs one at a time.
    pub(crate) fn write(&self, head: SnapshotHeader, snapshot: Snapshot) -> Result<(), WriteError> {
        // The snapshot function may panic, but the lock guards no data that this could corrupt.
        let _one = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        if self.newest().is_some_and(|newest| head.id.index <= newest.head.id.index) {
            return Err(WriteError::Outdated);
        }
        let path = self.dir.join(format::name(head.id.index));
        let new = path.with_extension("snapshot.new");
        let written = write::write(&self.disk, &new, &head, snapshot, self.pace, &self.cancelled);
        if let Err(error) = written {
            self.remove_unfinished(&new);
            return Err(error);
        }
        if let Err(error) = self.publish(&new, &path) {
            self.remove_unfinished(&new);
            self.remove_unfinished(&path);
            return Err(error);
        }
        self.kept().push(Arc::new(StoredSnapshot { head, path }));
        Ok(())
    }

    fn publish(&self, new: &Path, path: &Path) -> Result<(), WriteError> {
        if self.cancelled.load(Ordering::SeqCst) {
            return Err(WriteError::Cancelled);
        }
        self.disk.rename(new, path).map_err(WriteError::Disk)?;
        self.disk.sync_dir(&self.dir).map_err(WriteError::Disk)
    }

    /// Deletes a file that could not be made durable. If that fails, the next opening finds and checks it.
    fn remove_unfinished(&self, path: &Path) {
        if path.exists()
            && let Err(error) = self.disk.remove(path)
        {
            tracing::debug!(%error, "a snapshot that was not finished stays until the next opening");
        }
    }

    /// Deletes all but the newest snapshots. Blocks.
    pub(crate) fn remove_old(&self) {
        let mut retired = Vec::new();
        {
            let mut kept = self.kept();
            let before = kept.len().saturating_sub(SNAPSHOTS_KEPT);
            retired.extend(kept.drain(..before));
        }
        let kept: Vec<_> = self.kept().iter().map(|kept| kept.path.clone()).collect();
        let Ok(found) = choose::indices(&self.dir) else { return };
        for index in found {
            let path = self.dir.join(format::name(index));
            if kept.contains(&path) {
                continue;
            }
            let read = retired.iter().any(|kept| kept.path == path && Arc::strong_count(kept) > 1);
            if let Err(error) = self.disk.discard(&path, !read) {
                tracing::warn!(%error, "an old snapshot could not be removed; it will be tried again");
            }
        }
    }

    /// Opens the newest snapshot for reading.
    pub(crate) fn open_newest(&self) -> io::Result<Option<ContentReader>> {
        let Some(kept) = self.newest() else { return Ok(None) };
        let path = kept.path.clone();
        ContentReader::open(&path, Some(kept)).map(Some)
    }

    /// A file for a snapshot received from another node. It has no name, so nothing is left behind after a
    /// crash.
    pub(crate) fn create_unnamed(&self) -> io::Result<fs::File> {
        let path = self.dir.join(format!("{}.new", format::name(0)));
        let file = self.disk.create(&path).map_err(io::Error::other)?;
        fs::remove_file(&path)?;
        Ok(file)
    }

    /// Aborts the snapshot that is being written, and all later ones.
    pub(crate) fn cancel(&self) {
        self.cancelled.store(true, Ordering::SeqCst);
    }

    fn kept(&self) -> MutexGuard<'_, Vec<Arc<StoredSnapshot>>> {
        self.kept.lock().expect("no holder of the lock panics")
    }
}
