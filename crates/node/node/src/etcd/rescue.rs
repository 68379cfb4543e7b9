//! Saves the state of a node whose etcd has lost entries.
//!
//! Such a node has its state only in memory, and that may be the last copy of every job.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use journal::Index;
use node_cluster::store::JournalStore;
use node_services::Handle;
use system::blocking::in_place;
use system::durable::{NewFile, PRIVATE};

/// The snapshot in the data directory.
pub(crate) const FILE: &str = "rescued.snap";
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The pause before a failed attempt is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long the entries that this node has seen may take to be applied.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs for ever.
pub(crate) async fn run(store: Arc<dyn JournalStore>, handle: Handle, dir: PathBuf) {
    let path = dir.join(FILE);
    loop {
        // The journal is open, so it has all that an earlier rescue has.
        let _ = in_place(|| fs::remove_file(&path));
        store.set_rescue(None);
        while store.lost_entry().is_none() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        while let Some(entry) = store.lost_entry()
            && !rescue(&*store, &handle, entry, &path).await
        {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        while store.lost_entry().is_some() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Returns whether the snapshot is on disk.
async fn rescue(store: &dyn JournalStore, handle: &Handle, entry: Index, path: &Path) -> bool {
    let mut views = handle.state().views();
    let applied = views.wait_for(|view| view.state.applied() >= entry);
    drop(tokio::time::timeout(APPLY_TIMEOUT, applied).await);
    let saved = save(handle, path).await;
    let note = match &saved {
        Ok(index) => format!(
            "this node has saved its state up to entry {index} in `{}`; of several nodes, take the one with the highest",
            path.display()
        ),
        Err(error) => format!(
            "this node has newer state, but cannot save it ({error}): before you stop it, run `windlass cluster snapshot save --stale FILE`, and later restore that with `--replace --journal {}`",
            store.address()
        ),
    };
    tracing::warn!("{note}");
    store.set_rescue(Some(note));
    saved.is_ok()
}

/// Uploads and artifacts are left out: they are in this directory already.
async fn save(handle: &Handle, path: &Path) -> io::Result<Index> {
    let mut snapshot = handle.stale().snapshots().take(false).await.map_err(io::Error::other)?;
    let new = path.with_extension("new");
    let mut written = in_place(|| NewFile::create(new.clone(), PRIVATE))?;
    while let Some(piece) = snapshot.next().await {
        in_place(|| written.file().write_all(&piece))?;
    }
    in_place(|| {
        let content = io::BufReader::new(File::open(&new)?);
        node_cluster::snapshot::check(content).map_err(io::Error::other)?;
        written.rename_to(path)
    })?;
    Ok(snapshot.head.index)
}
