//! How a log is kept.

use std::path::PathBuf;

use super::disk::Disk;
use super::sync_observer::SyncObserver;

/// The settings of a log.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    pub(crate) dir: PathBuf,
    pub(crate) node: u64,
    /// Identifies the directory if it is a new one; see [`Member::life`](crate::Member::life).
    pub(crate) life: u64,
    /// The size of a segment. A record that does not fit gets a segment of its own size.
    pub(crate) segment_bytes: u64,
    /// How much of the end of the log is kept in memory.
    pub(crate) cache_bytes: usize,
    pub(crate) disk: Disk,
    /// Notified of the duration of each sync that proposals wait for.
    pub(crate) sync_observer: SyncObserver,
}
