//! Brings what was written to the disk soon afterwards, on a thread of its own.
//!
//! Neither tasks nor the writer wait for it, so a loss of power can take the output of the last second.
//! Left to the kernel, that would be half a minute.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::frame::FileId;

/// How long writes are collected for one sync.
const INTERVAL: Duration = Duration::from_millis(500);

type Unsynced = Arc<Mutex<BTreeSet<PathBuf>>>;

pub(super) struct Syncer {
    dir: PathBuf,
    unsynced: Unsynced,
    wake: SyncSender<()>,
    thread: JoinHandle<()>,
}

impl Syncer {
    pub(super) fn start(dir: PathBuf) -> io::Result<Syncer> {
        let unsynced = Unsynced::default();
        let (wake, woken) = sync_channel(1);
        let of_thread = unsynced.clone();
        let top = dir.clone();
        let thread = std::thread::Builder::new().name("syncer".to_owned());
        let thread = thread.spawn(move || run(&top, &of_thread, &woken))?;
        Ok(Syncer { dir, unsynced, wake, thread })
    }

    /// Notes files that were written to. Never blocks.
    pub(super) fn add(&self, files: impl Iterator<Item = FileId>) {
        let mut unsynced = self.unsynced.lock().unwrap_or_else(PoisonError::into_inner);
        let was_empty = unsynced.is_empty();
        unsynced.extend(files.map(|file| file.path(&self.dir)));
        if was_empty && !unsynced.is_empty() {
            let _ = self.wake.try_send(());
        }
    }

    /// Syncs what is left, and waits for that.
    pub(super) fn finish(self) {
        drop(self.wake);
        // A panic of the thread has already been printed.
        let _ = self.thread.join();
    }
}

fn run(top: &Path, unsynced: &Unsynced, woken: &Receiver<()>) {
    while woken.recv().is_ok() {
        let until = Instant::now() + INTERVAL;
        let left = || until.saturating_duration_since(Instant::now());
        // The wait ends early only if the writer has.
        while woken.recv_timeout(left()).is_ok() {}
        let files = std::mem::take(&mut *unsynced.lock().unwrap_or_else(PoisonError::into_inner));
        let parents = files.iter().flat_map(|file| file.ancestors().skip(1));
        let dirs: BTreeSet<&Path> = parents.filter(|dir| dir.starts_with(top)).collect();
        for path in files.iter().map(PathBuf::as_path).chain(dirs) {
            // A file may have been removed since. A disk that fails is noticed by the next write or read.
            let _ = File::open(path).and_then(|file| file.sync_data());
        }
    }
}
