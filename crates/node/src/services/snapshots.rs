//! Takes a snapshot of the cluster while the node is running.
//!
//! It includes everything that was acknowledged before the request. Other work continues: a view of
//! the state costs nothing, and a separate thread writes it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use model::Refused;
use query::HistoryReader;
use tokio::sync::{Semaphore, mpsc};

use crate::cluster::copies::ItemLists;
use crate::cluster::read::StateReader;
use crate::cluster::snapshot::{Aborted, Head, write};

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
    pub(crate) version: &'a str,
}

impl Snapshots<'_> {
    /// Takes a snapshot of the cluster.
    pub async fn take(&self) -> Result<SnapshotStream, Refused> {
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
        let founded = || Refused::Unavailable("the cluster is not founded yet".to_owned());
        let cluster = view.state.cluster().ok_or_else(founded)?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let head = Head {
            cluster_id: cluster.id.0,
            incarnation: cluster.incarnation,
            index: view.state.applied(),
            taken_ms: now.as_millis() as u64,
            version: self.version.to_owned(),
            level: view.state.level(),
        };
        let (sender, pieces) = mpsc::channel(WAITING_MAX);
        let (blobs, written_head) = (self.lists.blobs.clone(), head.clone());
        let (state, history) = (view.state.clone(), self.history.unlimited());
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let mut sink = |piece| sender.blocking_send(piece).map_err(|_| Aborted);
            let lists = |items| blobs.open_verified(items);
            let ended = |run, task| query::unsuccessful::of_task(&history, &state, run, task);
            if write(&written_head, &state, &ended, &lists, &mut sink).is_err() {
                tracing::debug!("a snapshot was broken off");
            }
        });
        Ok(SnapshotStream { head, pieces })
    }
}
