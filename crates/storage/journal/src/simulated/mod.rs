//! A journal for deterministic simulations: without threads, and on a disk that can lose power.
//!
//! Used only by tests of whole clusters that can be repeated from a seed. Above the disk it is the real
//! journal, and it writes real files; the simulation only decides whether and when they are synced.

mod durable;

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

pub use durable::Durable;

/// A file operation that is about to be performed.
#[derive(Debug, Clone, Copy)]
pub enum Operation<'a> {
    /// Create or truncate a file.
    Create,
    /// Write to a file, rename it or change its length.
    Write,
    /// Delete a file.
    Remove,
    /// Sync a file's content.
    Sync(&'a File),
    /// Sync a directory's entries.
    SyncDir(&'a Path),
    /// Allocate space for a file.
    Allocate,
}

/// The disk under a journal. Files are not really synced; the disk is notified instead.
pub trait Disk: Debug + Send + Sync {
    /// Called before each operation. If it returns an error, the operation fails with it.
    fn before(&self, operation: Operation<'_>) -> io::Result<()>;

    /// How long the journal waits before it writes the next batch.
    fn delay(&self) -> Duration;
}
