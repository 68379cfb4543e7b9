//! Following a journal: reading committed entries in order, as they are committed.
//!
//! A subscription has no task and no channel. It holds a small buffer and refills it when it is empty, so a
//! slow reader costs nothing and never delays a commit.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::entry::ReadLimit;
use crate::{CommittedEntry, Index, LeaderId, SnapshotReader};

/// How much one refill may read.
pub(crate) const READ_LIMIT: ReadLimit = ReadLimit { entries: 1024, bytes: 4 << 20 };

/// How far a journal can be followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommitState {
    /// The last committed entry.
    pub committed: Index,
    /// False once the journal is closed or dead; then nothing more is delivered.
    pub open: bool,
}

/// What a subscription delivers.
#[derive(Debug)]
pub enum Delivery {
    /// The state after all entries up to `index`. It replaces everything delivered before.
    ///
    /// Delivered first if the log does not reach back far enough. Later it is delivered only to a reader that
    /// fell behind the trimmed log: because two more compactions were made meanwhile, or because the leader
    /// sent this node a snapshot.
    Snapshot {
        /// The last entry it covers; the next delivery is the entry after it.
        index: Index,
        /// The leader that wrote that entry.
        leader: LeaderId,
        /// The content. Reading it blocks.
        reader: SnapshotReader,
    },
    /// The next entry.
    Entry(CommittedEntry),
}

impl Delivery {
    /// Returns the entry, or `None` for a snapshot.
    pub fn entry(self) -> Option<CommittedEntry> {
        match self {
            Self::Entry(delivery) => Some(delivery),
            Self::Snapshot { .. } => None,
        }
    }
}

/// The result of reading committed entries.
pub enum LoadResult {
    /// At least the first of the entries that were asked for.
    Entries(Vec<CommittedEntry>),
    /// The newest snapshot.
    Snapshot {
        /// The last entry it covers.
        index: Index,
        /// The leader that wrote that entry.
        leader: LeaderId,
        /// The content.
        reader: SnapshotReader,
    },
}

/// A read that is under way. It ends with `None` if the journal cannot be read; the source has then reported
/// the failure itself.
pub type Loading = JoinHandle<Option<LoadResult>>;

/// Where a subscription reads committed entries from.
pub trait EntrySource: Send + Sync {
    /// The entries `from..=to`, or as many of the first as the source reads at once, if they are in memory.
    fn recent(&self, from: Index, to: Index) -> Option<Vec<CommittedEntry>>;
    /// Reads the same entries from where they are stored. The result is the newest snapshot instead if they
    /// have been trimmed, or if there is one and `prefer_snapshot` is set.
    fn load(self: Arc<Self>, from: Index, to: Index, prefer_snapshot: bool) -> Loading;
}

/// A position in a journal that advances as entries are read.
pub struct Subscription {
    source: Arc<dyn EntrySource>,
    commit_state: watch::Receiver<CommitState>,
    next: Index,
    buffer: VecDeque<CommittedEntry>,
    /// Start with the newest snapshot, even if the log reaches further back.
    from_snapshot: bool,
    /// Kept here, so that a slow read is not begun again whenever a caller stops waiting.
    loading: Option<Loading>,
}

impl Subscription {
    /// Delivers what follows the entry `after`.
    pub fn new(
        source: Arc<dyn EntrySource>,
        commit_state: watch::Receiver<CommitState>,
        after: Index,
    ) -> Self {
        let next = after.saturating_add(1);
        Self {
            source,
            commit_state,
            next,
            buffer: VecDeque::new(),
            from_snapshot: false,
            loading: None,
        }
    }

    /// Delivers the newest snapshot, if there is one, and what follows it.
    pub fn from_snapshot(
        source: Arc<dyn EntrySource>,
        commit_state: watch::Receiver<CommitState>,
    ) -> Self {
        Self { from_snapshot: true, ..Self::new(source, commit_state, 0) }
    }

    /// Waits for the next committed entry, or for a snapshot if that entry has been trimmed. Returns `None`
    /// once the journal is closed or dead.
    ///
    /// Cancel safe: dropping the future loses nothing.
    pub async fn next(&mut self) -> Option<Delivery> {
        if self.buffer.is_empty()
            && let Some((index, leader, reader)) = self.refill().await?
        {
            if !self.commit_state.borrow().open {
                return None;
            }
            self.next = index + 1;
            return Some(Delivery::Snapshot { index, leader, reader });
        }
        if !self.commit_state.borrow().open {
            return None;
        }
        self.pop().map(Delivery::Entry)
    }

    /// The next entry, if it can be returned without waiting: from the last read, or from the entries still
    /// in memory. Never returns a snapshot.
    pub fn try_next(&mut self) -> Option<CommittedEntry> {
        let commit_state = *self.commit_state.borrow();
        if !commit_state.open {
            return None;
        }
        if self.buffer.is_empty() && self.next <= commit_state.committed {
            self.buffer = self.recent(commit_state.committed)?.into();
        }
        self.pop()
    }

    fn recent(&self, committed: Index) -> Option<Vec<CommittedEntry>> {
        let waits_for_load = self.from_snapshot || self.loading.is_some();
        if waits_for_load { None } else { self.source.recent(self.next, committed) }
    }

    fn pop(&mut self) -> Option<CommittedEntry> {
        let delivery = self.buffer.pop_front()?;
        assert_eq!(delivery.index, self.next, "entries are delivered without gaps");
        self.next += 1;
        Some(delivery)
    }

    /// Fills the buffer, or returns a snapshot instead.
    async fn refill(&mut self) -> Option<Option<(Index, LeaderId, SnapshotReader)>> {
        let next = self.next;
        let ready = self
            .commit_state
            .wait_for(|commit_state| !commit_state.open || commit_state.committed >= next);
        let CommitState { committed, open } = *ready.await.ok()?;
        if !open {
            return None;
        }
        let loaded = match self.recent(committed) {
            Some(entries) => LoadResult::Entries(entries),
            None => {
                let load = || self.source.clone().load(next, committed, self.from_snapshot);
                let loaded = self.loading.get_or_insert_with(load).await;
                self.loading = None;
                self.from_snapshot = false;
                loaded.ok()??
            }
        };
        match loaded {
            LoadResult::Entries(entries) => self.buffer = entries.into(),
            LoadResult::Snapshot { index, leader, reader } => {
                assert!(index >= next, "trimmed entries are covered by a snapshot");
                return Some(Some((index, leader, reader)));
            }
        }
        Some(None)
    }
}
