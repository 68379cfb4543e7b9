//! Runs openraft's test suite for log stores and state machines.
//!
//! Some of its tests append with gaps, or before the purge point. The contract they test forbids that, and
//! our log rejects it. So [`Bridged`] fills the gaps, and it also trims without a snapshot. [`Machine`] makes
//! snapshots without a compaction.

use std::fmt::Debug;
use std::ops::RangeBounds;

use openraft::entry::RaftEntry;
use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::testing::{StoreBuilder, Suite};
use openraft::{
    BasicNode, LogId, LogState, RaftLogId, RaftLogReader, RaftSnapshotBuilder, SnapshotMeta,
    StorageError, Vote,
};

use tokio::sync::oneshot;

use super::*;
use crate::log::{Log, Options};
use crate::raft::shared::Shared;
use crate::raft::snapshot_file::SnapshotFile;
use crate::raft::state_machine::StateMachine;
use crate::raft::store::Store;
use crate::raft::types::{Entry, StoredMembership, Types};
use crate::snapshot::{LogBounds, Pace, SnapshotHeader, Snapshots};

type Snapshot = openraft::Snapshot<Types>;

struct Builder;

impl StoreBuilder<Types, Bridged, Machine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, Bridged, Machine), StorageError<u64>> {
        let dir = TempDir::new().unwrap();
        let options = Options {
            dir: dir.path().to_owned(),
            life: 0,
            node: 0,
            segment_bytes: 16 << 10,
            // Keep nothing in memory, so that everything is read from disk.
            cache_bytes: 0,
            disk: Disk::default(),
            sync_observer: Default::default(),
        };
        let (disk, path) = (options.disk.clone(), options.dir.clone());
        let log = Arc::new(Log::open(options).unwrap());
        let bounds = LogBounds::default();
        let snapshots = Snapshots::open(disk, path, Pace::default(), bounds, |_| Ok(None)).unwrap();
        let snapshots = Arc::new(snapshots);
        let store = Store::new(log.clone(), snapshots.clone(), 0);
        let shared = Arc::new(Shared::new(0, Vec::new()));
        let (alive, receiver) = oneshot::channel();
        let applied = StateMachine::new(shared, log, snapshots.clone(), store.clone(), None, alive);
        Ok((dir, Bridged(store), Machine { applied, snapshots, _receiver: receiver }))
    }
}

#[test]
fn store_passes_the_openraft_suite() {
    Suite::test_all(Builder).unwrap();
}

/// The store under test, with a filter that fills gaps between appended entries.
struct Bridged(Store);

impl RaftLogReader<Types> for Bridged {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError<u64>> {
        self.0.try_get_log_entries(range).await
    }
}

impl RaftLogStorage<Types> for Bridged {
    type LogReader = Store;

    async fn append<I>(
        &mut self,
        entries: I,
        flushed: LogFlushed<Types>,
    ) -> Result<(), StorageError<u64>>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let last = self.0.get_log_state().await?.last_log_id;
        let mut next = last.map(|last| last.index + 1);
        let mut bridged = Vec::new();
        for entry in entries {
            let id = *entry.get_log_id();
            let missing = next.unwrap_or(id.index)..id.index;
            bridged.extend(missing.map(|at| Entry::new_blank(LogId::new(id.leader_id, at))));
            if next.is_none_or(|next| next <= id.index) {
                next = Some(id.index + 1);
                bridged.push(entry);
            }
        }
        self.0.append(bridged, flushed).await
    }

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError<u64>> {
        self.0.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> Store {
        self.0.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<(), StorageError<u64>> {
        self.0.save_vote(vote).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>, StorageError<u64>> {
        self.0.read_vote().await
    }

    async fn truncate(&mut self, from: LogId<u64>) -> Result<(), StorageError<u64>> {
        self.0.truncate(from).await
    }

    async fn purge(&mut self, upto: LogId<u64>) -> Result<(), StorageError<u64>> {
        self.0.trim(upto).await
    }
}

/// The state machine under test. The real one gets its snapshots from compactions; this one writes them on
/// demand.
struct Machine {
    applied: StateMachine,
    snapshots: Arc<Snapshots>,
    _receiver: oneshot::Receiver<()>,
}

/// Writes a snapshot of the applied state, which the real builder then finds.
struct Build<B> {
    /// `None` if nothing has been applied yet.
    head: Option<SnapshotHeader>,
    snapshots: Arc<Snapshots>,
    builder: B,
}

impl<B: RaftSnapshotBuilder<Types>> RaftSnapshotBuilder<Types> for Build<B> {
    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError<u64>> {
        let Some(head) = self.head.clone() else {
            let file = self.snapshots.create_unnamed().unwrap();
            let snapshot = Box::new(SnapshotFile::from(file));
            return Ok(Snapshot { meta: SnapshotMeta::default(), snapshot });
        };
        let content: crate::Snapshot = Box::new(|out| out.write_all(b"all that was applied"));
        self.snapshots.write(head, content).unwrap();
        self.builder.build_snapshot().await
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Build<<StateMachine as RaftStateMachine<Types>>::SnapshotBuilder>;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId<u64>>, StoredMembership), StorageError<u64>> {
        self.applied.applied_state().await
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<()>, StorageError<u64>>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        self.applied.apply(entries).await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let (last, membership) = self.applied_state().await.unwrap();
        let membership = types::encode_membership(&membership);
        let head = last.map(|last| {
            let id = types::entry_id(&last);
            SnapshotHeader { id, membership: membership.clone(), installed: false }
        });
        let builder = self.applied.get_snapshot_builder().await;
        Build { head, snapshots: self.snapshots.clone(), builder }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotFile>, StorageError<u64>> {
        self.applied.begin_receiving_snapshot().await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, BasicNode>,
        snapshot: Box<SnapshotFile>,
    ) -> Result<(), StorageError<u64>> {
        self.applied.install_snapshot(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError<u64>> {
        self.applied.get_current_snapshot().await
    }
}
