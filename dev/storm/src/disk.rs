//! The disk of a host, with random delays and power failures in the middle of any operation.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::{Context as _, Result};
use journal::simulated::{self, Durable, Operation};
use tempfile::{Builder, TempDir};

use crate::rng::Rng;

/// The files of a host, which survive its crashes.
#[derive(Debug)]
pub(crate) struct Storage {
    /// The directory of the host.
    root: PathBuf,
    /// The directory of the journal.
    dir: PathBuf,
    /// The directory of everything else, such as history, which is never damaged.
    data_dir: PathBuf,
    disk: Arc<Disk>,
    seed: u64,
    /// The number of power failures so far.
    lives: u64,
}

impl Storage {
    /// Creates the files in the working directory of the process. The relative paths appear in
    /// error messages, and must be the same in each run.
    pub(crate) fn new(host: &str, seed: u64) -> Result<Self> {
        let root = PathBuf::from(host);
        let (dir, data_dir) = (directory(root.join("journal-0"))?, directory(root.join("kept"))?);
        let disk = Disk::new(Durable::default(), Rng::new(seed, 0));
        Ok(Self { disk, root, dir, data_dir, seed, lives: 0 })
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    pub(crate) fn disk(&self) -> &Arc<Disk> {
        &self.disk
    }

    /// Simulates a power failure: each unsynced sector is either kept or lost.
    pub(crate) fn lose_power(&mut self, rng: &mut Rng) -> Result<()> {
        self.lives += 1;
        let left = directory(self.root.join(format!("journal-{}", self.lives)))?;
        // Usually nothing unsynced is kept, because no guarantee may depend on it.
        let percent = rng.pick(&[0, 0, 0, 50, 90]).unwrap_or_default();
        let inner = self.disk.inner();
        let lost = inner.durable.lose_power(&self.dir, &left, || rng.percent(percent));
        drop(inner);
        lost.context("writing the files that survived a power failure")?;
        let durable =
            Durable::read(&left).context("reading the files that survived a power failure")?;
        self.disk = Disk::new(durable, Rng::new(self.seed, self.lives));
        let gone = std::mem::replace(&mut self.dir, left);
        fs::remove_dir_all(gone).context("removing the files from before the power failure")
    }
}

fn directory(path: PathBuf) -> Result<PathBuf> {
    fs::create_dir_all(&path).with_context(|| format!("creating {} for a host", path.display()))?;
    Ok(path)
}

/// Makes the process work in a new temporary directory, which is deleted with the returned value.
/// It is in memory if possible, as nothing has to outlive the process.
pub(crate) fn enter_own_directory() -> Result<TempDir> {
    // Other processes with the same seed would draw the same name, so include the process id.
    let prefix = format!("storm-{}-", std::process::id());
    let made = Builder::new().prefix(&prefix).tempdir_in("/dev/shm");
    let made = made.or_else(|_| Builder::new().prefix(&prefix).tempdir());
    let made = made.context("creating a directory for the simulation")?;
    std::env::set_current_dir(made.path()).context("entering the directory of the simulation")?;
    Ok(made)
}

/// The disk, as the journal sees it.
#[derive(Debug)]
pub(crate) struct Disk(Mutex<Inner>);

#[derive(Debug)]
struct Inner {
    durable: Durable,
    rng: Rng,
    powered: bool,
    /// The power fails after this many further operations.
    cut_after: Option<u64>,
    operations: u64,
}

impl Disk {
    fn new(durable: Durable, rng: Rng) -> Arc<Self> {
        let inner = Inner { durable, rng, powered: true, cut_after: None, operations: 0 };
        Arc::new(Self(Mutex::new(inner)))
    }

    /// Schedules a power failure after this many further operations.
    pub(crate) fn cut_after(&self, operations: u64) {
        self.inner().cut_after = Some(operations);
    }

    /// Cuts the power: no operation reaches the disk any more.
    pub(crate) fn cut(&self) {
        self.inner().powered = false;
    }

    pub(crate) fn is_powered(&self) -> bool {
        self.inner().powered
    }

    pub(crate) fn operations(&self) -> u64 {
        self.inner().operations
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().expect("no holder of the lock panics")
    }
}

impl simulated::Disk for Disk {
    fn before(&self, operation: Operation<'_>) -> io::Result<()> {
        let mut inner = self.inner();
        inner.operations += 1;
        match &mut inner.cut_after {
            Some(0) => inner.powered = false,
            Some(left) => *left -= 1,
            None => {}
        }
        if !inner.powered {
            return Err(io::Error::other("the power is gone"));
        }
        inner.durable.note(operation)
    }

    /// Usually a few milliseconds, and rarely up to 300.
    fn delay(&self) -> Duration {
        let rng = &mut self.inner().rng;
        Duration::from_millis(match rng.below(100) {
            0..80 => rng.below(4),
            80..98 => rng.below(30),
            _ => rng.below(300),
        })
    }
}
