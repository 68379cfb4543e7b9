//! Openraft's state machine. It tracks only how far the log is committed, the memberships and the snapshots.
//!
//! The cluster's real state is built by the code that follows the journal, and so are its snapshots: a
//! compaction writes one and then informs openraft. When openraft asks for a snapshot to be built, it gets
//! the newest existing one, and it never asks before there is one.

use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;
use std::sync::Arc;

use openraft::entry::RaftPayload;
use openraft::storage::RaftStateMachine;
use openraft::{AnyError, LogId, RaftLogId, RaftSnapshotBuilder, StorageError, StorageIOError};
use tokio::sync::oneshot;

use super::shared::Shared;
use super::snapshot_file::SnapshotFile;
use super::store::Store;
use super::types::{
    self, Entry, SnapshotMeta, StoredMembership, Types, decode_membership, encode_membership,
};
use crate::log::Log;
use crate::snapshot::{ContentReader, SnapshotHeader, Snapshots};

type Snapshot = openraft::Snapshot<Types>;

/// Publishes how far the log is committed.
pub(crate) struct StateMachine {
    shared: Arc<Shared>,
    log: Arc<Log>,
    snapshots: Arc<Snapshots>,
    store: Store,
    last: Option<LogId<u64>>,
    /// Dropped together with this. Openraft's core does not notice by itself that its worker has ended.
    _alive: oneshot::Sender<()>,
}

impl StateMachine {
    pub(crate) fn new(
        shared: Arc<Shared>,
        log: Arc<Log>,
        snapshots: Arc<Snapshots>,
        store: Store,
        committed: Option<LogId<u64>>,
        alive: oneshot::Sender<()>,
    ) -> Self {
        Self { shared, log, snapshots, store, last: committed, _alive: alive }
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = NewestSnapshot;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<u64>>, StoredMembership), StorageError<u64>> {
        Ok((self.last, self.shared.membership_at(u64::MAX)))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<()>, StorageError<u64>>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let mut answers = Vec::new();
        for entry in entries {
            let id = *entry.get_log_id();
            if let Some(membership) = entry.get_membership() {
                self.shared.note_membership(StoredMembership::new(Some(id), membership.clone()));
            }
            self.last = Some(id);
            answers.push(());
        }
        if let Some(last) = self.last {
            self.shared.committed(last.index);
        }
        Ok(answers)
    }

    async fn get_snapshot_builder(&mut self) -> NewestSnapshot {
        NewestSnapshot(self.snapshots.clone())
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError<u64>> {
        let file = self.snapshots.create_unnamed().map_err(|error| failed(&error))?;
        Ok(Box::new(file.into()))
    }

    /// First store the snapshot, then trim the log up to it, and only then inform subscribers: local log
    /// entries up to that point may never have been committed.
    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), StorageError<u64>> {
        let Some(last) = meta.last_log_id else { return Ok(()) };
        let membership = encode_membership(&meta.last_membership);
        let snapshots = self.snapshots.clone();
        let store_received = move || store_received(&snapshots, last, membership, *snapshot);
        let stored =
            self.log.blocking().run(store_received).await.map_err(|error| failed(&error))?;
        stored.map_err(|error| failed(&error))?;
        self.store.trim(last).await?;
        if self.log.positions().purged.is_none_or(|purged| purged.index < last.index) {
            return Err(failed(&io::Error::from(io::ErrorKind::StorageFull)));
        }
        self.shared.note_membership(meta.last_membership.clone());
        self.last = Some(last);
        self.shared.committed(last.index);
        let log = self.log.clone();
        let snapshots = self.snapshots.clone();
        let remove_purged_files = move || {
            snapshots.remove_old();
            log.remove_purged_files();
        };
        self.log.blocking().run(remove_purged_files).await.map_err(|error| failed(&error))
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError<u64>> {
        newest(&self.snapshots).map_err(|error| failed(&error))
    }
}

/// Returns the newest existing snapshot instead of building one.
pub(crate) struct NewestSnapshot(Arc<Snapshots>);

impl RaftSnapshotBuilder<Types> for NewestSnapshot {
    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError<u64>> {
        let none = || io::Error::other("the journal has no snapshot yet");
        let newest = newest(&self.0).and_then(|newest| newest.ok_or_else(none));
        newest.map_err(|error| failed(&error))
    }
}

fn newest(snapshots: &Snapshots) -> io::Result<Option<Snapshot>> {
    let Some(kept) = snapshots.newest() else { return Ok(None) };
    let file = File::open(&kept.path)?;
    let id = kept.head.id;
    let last_membership = decode_membership(&kept.head)?;
    let meta = SnapshotMeta {
        last_log_id: Some(types::log_id(id)),
        last_membership,
        snapshot_id: format!("{}-{}", id.leader.term, id.index),
    };
    let snapshot = Box::new(SnapshotFile::stored(file, kept));
    Ok(Some(Snapshot { meta, snapshot }))
}

/// Stores a snapshot received from another node. Blocks.
fn store_received(
    snapshots: &Snapshots,
    last: LogId<u64>,
    membership: Vec<u8>,
    snapshot: SnapshotFile,
) -> io::Result<()> {
    let mut file = snapshot.file;
    file.rewind()?;
    let mut content = ContentReader::from_file(file, Path::new("(received)"), None)?;
    let id = content.head().id;
    if types::log_id(id) != last {
        return Err(io::Error::other(format!(
            "a snapshot of entry {last} was announced, and one of entry {} came",
            id.index
        )));
    }
    let head = SnapshotHeader { id, membership, installed: true };
    let copy = Box::new(move |out: &mut dyn io::Write| io::copy(&mut content, out).map(drop));
    snapshots.write(head, copy).map_err(io::Error::other)
}

fn failed(error: &dyn std::error::Error) -> StorageError<u64> {
    StorageIOError::read_snapshot(None, AnyError::error(error)).into()
}
