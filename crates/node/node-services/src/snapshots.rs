//! Takes a snapshot of the cluster while the node is running.
//!
//! It includes everything that was acknowledged before the request. Other work continues: a view of
//! the state costs nothing, and a separate thread writes it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use files::{Hash, Source};
use model::Refused;
use proto::record::SnapshotHistory;
use query::HistoryReader;
use tokio::sync::{Semaphore, mpsc};

use node_cluster::files::{Files, ItemLists};
use node_cluster::read::StateReader;
use node_cluster::snapshot::{Aborted, Head, Incomplete, Sources, write};
use node_cluster::store::JournalStore;

/// Snapshots that may be taken at the same time.
static PERMITS: Semaphore = Semaphore::const_new(2);
/// When to retry while others are being taken.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// Chunks that are buffered for a slow reader.
const WAITING_MAX: usize = 4;

/// A snapshot that is being taken.
pub struct SnapshotStream {
    /// The snapshot's description.
    pub head: Head,
    /// Names the jobs and runs whose files are left out, if there are any.
    pub warning: Option<String>,
    pieces: mpsc::Receiver<Vec<u8>>,
}

impl SnapshotStream {
    /// Returns the next chunk; `None` at the end. If the node stops, the stream ends early, which
    /// the reader detects by the missing end part.
    pub async fn next(&mut self) -> Option<Vec<u8>> {
        self.pieces.recv().await
    }
}

/// Takes snapshots of the cluster.
#[derive(Clone, Copy)]
pub struct Snapshots<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) history: &'a HistoryReader,
    pub(crate) lists: &'a ItemLists,
    pub(crate) files: &'a Arc<Files>,
    pub(crate) version: &'a str,
    pub(crate) store: Option<&'a dyn JournalStore>,
}

impl Snapshots<'_> {
    /// Takes a snapshot of the cluster, with or without uploads and artifacts.
    pub async fn take(&self, with_files: bool) -> Result<SnapshotStream, Refused> {
        let Ok(permit) = PERMITS.try_acquire() else {
            return Err(Refused::Overloaded {
                why: "too many snapshots are being taken".to_owned(),
                retry_after: RETRY_AFTER,
            });
        };

        let view = self.state.view().await?;
        self.history.require_complete()?;
        for list in view.state.uploads() {
            // If the list cannot be found, the snapshot is taken without it and says so.
            let _ = self.lists.count(list).await;
        }

        let founded = || Refused::unavailable("the cluster is not founded yet");
        let cluster = view.state.cluster().ok_or_else(founded)?;
        let head = Head {
            cluster_id: cluster.id.0,
            incarnation: cluster.incarnation,
            index: view.state.applied(),
            taken_ms: system::now_ms(),
            version: self.version.to_owned(),
            level: view.state.level(),
            journal: self.store.map(JournalStore::address),
        };

        let mut chunks = None;
        let mut warning = None;
        if with_files {
            chunks = Some(Chunks { files: self.files.clone(), is_alone: false.into() });
        } else {
            let incomplete = system::blocking::in_place(|| {
                Incomplete::new(&view.state, &SnapshotHistory::default(), &view.state.trees())
            });
            if !incomplete.is_empty() {
                warning = Some(incomplete.to_string());
            }
        }

        let (sender, pieces) = mpsc::channel(WAITING_MAX);
        let stored_lists = self.lists.local.clone();
        let written_head = head.clone();
        let state = view.state.clone();
        let history = self.history.unlimited();
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let mut sink = |piece| sender.blocking_send(piece).map_err(|_| Aborted);
            let sources = Sources {
                unsuccessful: &|run, task| {
                    query::snapshot::unsuccessful(&history, &state, run, task)
                },
                history: &mut query::snapshot::history(&history, &state),
                lists: &|items| stored_lists.open_verified(items),
                chunks: chunks.as_ref().map(|chunks| chunks as &dyn Source),
            };
            if write(&written_head, &state, sources, &mut sink).is_err() {
                tracing::debug!("a snapshot was broken off");
            }
        });
        Ok(SnapshotStream { head, warning, pieces })
    }
}

/// The chunks of this node, and those of the others until they could not be had for lack of an
/// answer. Each further request would wait for the same node.
struct Chunks {
    files: Arc<Files>,
    is_alone: AtomicBool,
}

impl Source for Chunks {
    fn get(&self, hashes: &[Hash]) -> Result<Vec<Bytes>, files::Error> {
        if self.is_alone.load(Relaxed) {
            return self.files.store.get(hashes);
        }
        let got = self.files.get(hashes);
        self.is_alone.store(matches!(got, Err(files::Error::Unavailable(_))), Relaxed);
        got
    }
}
