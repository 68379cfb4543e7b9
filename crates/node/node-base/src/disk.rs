//! Free disk space of a node, and whether it suffices for more work.
//!
//! It must never refuse work that is under way: part of the disk is reserved for that.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use history::{History, Lookup, Settings};
use model::{Attempt, FaultKind, NodeFault};
use segments::{DiskSpace, Limits, SpaceShortage, Store};

/// Journal segments take this fraction of the disk, within the bounds below.
const SEGMENT_FRACTION: u64 = 32;
const SEGMENT_BYTES: (u64, u64) = (8 << 20, 64 << 20);

/// Frees space if the disk is full, so that the node can start and clean up properly. The data
/// directory must be held, and nothing else in it may be open.
pub(crate) fn make_room(data_dir: &Path) {
    let is_full = || {
        DiskSpace::of(data_dir)
            .is_some_and(|space| matches!(space.shortage(), SpaceShortage::Critical(_)))
    };
    let journal = data_dir.join("journal");
    if !is_full() || !journal.exists() {
        return;
    }
    tracing::warn!(dir = %data_dir.display(), "the disk is full: old output is deleted, so that the node can start");
    if let Err(error) = remove_old_output(data_dir) {
        tracing::warn!(%error, "old output could not be removed");
    }
    if is_full() {
        // The spare segment may not exist any more.
        let _ = journal::release_spare(&journal);
    }
}

/// Removes the oldest output of runs that are known to have ended. Which other runs are live is not
/// known yet.
fn remove_old_output(data_dir: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let history = History::open(&data_dir.join("history"), Settings::default())?;
    let may_live =
        |attempt: Attempt| !matches!(history.head(attempt.element.run), Lookup::Found(_));
    let no_limit = Limits { bytes_max: u64::MAX, oldest_us: 0 };
    Store::open(data_dir.join("output")).prune(&no_limit, &may_live)?;
    Ok(())
}

/// Size of the journal's segments. Several exist at a time and one more is preallocated, so on a
/// small disk they must not crowd out everything else.
pub fn segment_bytes(data_dir: &Path) -> u64 {
    let (least, most) = SEGMENT_BYTES;
    let part =
        |space: DiskSpace| (space.size / SEGMENT_FRACTION).next_power_of_two().clamp(least, most);
    DiskSpace::of(data_dir).map_or(most, part)
}

/// The disk of the data directory.
#[derive(Debug)]
pub struct Disk {
    dir: PathBuf,
    /// Whether the log already says that space is low.
    is_low_logged: AtomicBool,
}

impl Disk {
    pub fn new(dir: PathBuf) -> Disk {
        Disk { dir, is_low_logged: AtomicBool::new(false) }
    }

    /// Whether the remaining space is reserved for work that is under way.
    pub fn is_low(&self) -> bool {
        self.free_and_reserve().is_some_and(|(free, reserve)| free < reserve)
    }

    /// Whether not even a task that frees the disk can start.
    pub fn is_full(&self) -> bool {
        DiskSpace::of(&self.dir).is_some_and(|space| space.is_full())
    }

    /// Whether space is so low that only tasks are started which may use the reserve.
    pub fn is_critical(&self) -> bool {
        self.free_and_reserve().is_some_and(|(free, reserve)| free < reserve / 2)
    }

    /// Why the disk takes no writes, if it is read-only or broken. A full one is neither, since
    /// a start makes room. Blocks.
    pub fn write_fault(&self) -> Option<NodeFault> {
        let probe = self.dir.join("probe");
        let written =
            system::durable::write(&probe, &[0]).and_then(|()| std::fs::remove_file(&probe));
        let error = written.err()?;
        match error.raw_os_error()? {
            libc::EROFS => Some(FaultKind::DiskReadOnly.into()),
            libc::EIO | libc::EUCLEAN | libc::ESTALE | libc::ENOTCONN => {
                Some(NodeFault::new(FaultKind::DiskFails, error.to_string()))
            }
            _ => None,
        }
    }

    /// The data directory, for messages.
    pub fn path(&self) -> std::path::Display<'_> {
        self.dir.display()
    }

    /// Free and reserved bytes; `None` if they cannot be determined.
    fn free_and_reserve(&self) -> Option<(u64, u64)> {
        DiskSpace::of(&self.dir).map(|space| (space.free, space.reserve()))
    }

    /// Whether old output should be removed to make room for new output.
    pub fn needs_output_cleanup(&self) -> bool {
        DiskSpace::of(&self.dir).is_some_and(|space| space.shortage() != SpaceShortage::None)
    }

    /// Logs when space runs low and when it recovers. Returns [`Disk::is_critical`].
    pub fn watch(&self) -> bool {
        let Some((free, reserve)) = self.free_and_reserve() else { return false };
        let low = free < reserve;
        if low != self.is_low_logged.swap(low, Ordering::Relaxed) {
            let free = model::text::size(free);
            let reserve = model::text::size(reserve);
            let dir = self.path();
            if low {
                tracing::warn!(
                    %dir, free, reserve,
                    "the disk is nearly full: new jobs are refused until some space is freed; accepted jobs continue"
                )
            } else {
                tracing::info!(%dir, free, "there is space on the disk again")
            }
        }
        free < reserve / 2
    }
}
