//! An in-memory journal for the tests of other crates.
//!
//! It behaves like a real one, except that nothing is durable. Tests can depose the leader and stop the
//! journal.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use tokio::sync::watch;

use crate::follow::{CommitState, EntrySource, LoadResult, Loading, READ_LIMIT};
use crate::{
    BoxFuture, CommittedEntry, Index, Journal, JournalError, LeaderId, Leadership, ProposeError,
    RECORD_BYTES_MAX, Snapshot, SnapshotReader, Subscription,
};

/// A journal in memory. Clones are the same journal.
#[derive(Clone)]
pub struct MemoryJournal {
    shared: Arc<Shared>,
}

struct Shared {
    node: u64,
    log: Mutex<Log>,
    leadership: watch::Sender<Leadership>,
    commit_state: watch::Sender<CommitState>,
    /// Held while a compaction is running.
    compaction: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct Log {
    /// The index of the last trimmed entry.
    trimmed: Index,
    entries: Vec<CommittedEntry>,
    /// The two newest, oldest first.
    snapshots: Vec<(Index, LeaderId, Bytes)>,
}

impl MemoryJournal {
    /// Creates an empty journal that `node` leads immediately.
    pub fn new(node: u64) -> Self {
        let shared = Shared {
            node,
            log: Mutex::default(),
            leadership: watch::Sender::new(Leadership::Candidate),
            commit_state: watch::Sender::new(CommitState { committed: 0, open: true }),
            compaction: Arc::default(),
        };
        let mem = Self { shared: Arc::new(shared) };
        mem.elect();
        mem
    }

    /// Elects the node again, in a new term that begins with an internal entry, as with every leader.
    pub fn elect(&self) -> LeaderId {
        let mut log = self.shared.log();
        let term = log.entries.last().map_or(1, |last| last.leader.term + 1);
        let leader = LeaderId { term, node: self.shared.node };
        self.shared.push(&mut log, leader, Bytes::new());
        self.shared.set_leadership(Leadership::Leader(leader));
        leader
    }

    /// Deposes the leader; there is none until `elect` is called.
    pub fn depose(&self) {
        let _log = self.shared.log();
        self.shared.set_leadership(Leadership::Follower { leader: None });
    }

    /// Stops the journal, as a disk failure would.
    pub fn kill(&self, reason: &str) {
        let _log = self.shared.log();
        self.shared.set_leadership(Leadership::Dead(reason.into()));
        self.shared.commit_state.send_modify(|commit_state| commit_state.open = false);
    }
}

impl Log {
    fn last(&self) -> Index {
        self.trimmed + self.entries.len() as Index
    }

    fn newest(&self) -> Index {
        self.snapshots.last().map_or(0, |newest| newest.0)
    }

    fn entry(&self, index: Index) -> Option<&CommittedEntry> {
        self.entries.get(index.checked_sub(self.trimmed + 1)? as usize)
    }

    fn add_snapshot(&mut self, index: Index, content: Bytes) {
        let leader =
            self.entry(index).expect("the snapshot's last entry is still in the log").leader;
        self.snapshots.push((index, leader, content));
        if self.snapshots.len() > 2 {
            self.snapshots.remove(0);
        }
        if let [older, _] = &self.snapshots[..] {
            self.entries.drain(..(older.0 - self.trimmed) as usize);
            self.trimmed = older.0;
        }
    }
}

impl Shared {
    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().expect("no holder of the lock panics")
    }

    fn push(&self, log: &mut Log, leader: LeaderId, record: Bytes) -> Index {
        let index = log.last() + 1;
        log.entries.push(CommittedEntry { index, leader, record });
        self.commit_state.send_modify(|commit_state| commit_state.committed = index);
        index
    }

    /// A dead journal stays dead.
    fn set_leadership(&self, next: Leadership) {
        self.leadership.send_if_modified(|now| {
            let alive = now.dead().is_none();
            if alive {
                *now = next;
            }
            alive
        });
    }

    fn alive(&self) -> Result<(), JournalError> {
        match self.leadership.borrow().dead() {
            Some(reason) => Err(JournalError::Dead { reason }),
            None => Ok(()),
        }
    }

    fn admit(&self, requested: Index) -> Result<(), JournalError> {
        self.alive()?;
        let log = self.log();
        let newest = log.newest();
        let committed = log.last();
        if newest < requested && requested <= committed {
            Ok(())
        } else {
            Err(JournalError::CompactionOutside { requested, newest, committed })
        }
    }
}

impl EntrySource for Shared {
    fn recent(&self, from: Index, to: Index) -> Option<Vec<CommittedEntry>> {
        let log = self.log();
        let skip = from.checked_sub(log.trimmed + 1)? as usize;
        let end = (to - log.trimmed) as usize;
        Some(log.entries[skip..end].iter().take(READ_LIMIT.entries).cloned().collect())
    }

    fn load(self: Arc<Self>, from: Index, to: Index, prefer_snapshot: bool) -> Loading {
        background::Essential.spawn("journal read", async move {
            let entries = self.recent(from, to).map(LoadResult::Entries);
            let snapshot = self.log().snapshots.last().cloned().map(|(index, leader, content)| {
                let reader = SnapshotReader::new(io::Cursor::new(content));
                LoadResult::Snapshot { index, leader, reader }
            });
            if prefer_snapshot { snapshot.or(entries) } else { entries.or(snapshot) }
        })
    }
}

impl Journal for MemoryJournal {
    fn propose(
        &self,
        leader: LeaderId,
        record: Bytes,
    ) -> BoxFuture<'_, Result<Index, ProposeError>> {
        Box::pin(async move {
            if record.len() > RECORD_BYTES_MAX {
                return Err(ProposeError::TooLarge { bytes: record.len() });
            }
            let mut log = self.shared.log();
            self.shared.leadership.borrow().admit(leader)?;
            Ok(self.shared.push(&mut log, leader, record))
        })
    }

    fn follow(&self, after: Index) -> Subscription {
        Subscription::new(self.shared.clone(), self.shared.commit_state.subscribe(), after)
    }

    fn follow_from_snapshot(&self) -> Subscription {
        Subscription::from_snapshot(self.shared.clone(), self.shared.commit_state.subscribe())
    }

    fn newest_snapshot_index(&self) -> Index {
        self.shared.log().newest()
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.subscribe()
    }

    fn barrier(&self) -> BoxFuture<'_, Result<Index, JournalError>> {
        Box::pin(async move {
            let log = self.shared.log();
            match &*self.shared.leadership.borrow() {
                Leadership::Leader(_) => Ok(log.last()),
                Leadership::Dead(reason) => Err(JournalError::Dead { reason: reason.clone() }),
                other => Err(JournalError::NotLeader { current: other.leader() }),
            }
        })
    }

    fn compact(&self, upto: Index, snapshot: Snapshot) -> BoxFuture<'_, Result<(), JournalError>> {
        Box::pin(async move {
            self.shared.alive()?;
            let in_progress = self.shared.compaction.clone().try_lock_owned();
            let in_progress = in_progress.map_err(|_| JournalError::CompactionUnderWay)?;
            self.shared.admit(upto)?;
            let shared = self.shared.clone();
            let write = move || {
                let _guard = in_progress;
                let mut content = Vec::new();
                snapshot(&mut content).map_err(|error| error.to_string())?;
                shared.log().add_snapshot(upto, content.into());
                Ok(())
            };
            let written = tokio::task::spawn_blocking(write).await;
            self.shared.alive()?;
            let failed = |reason: String| JournalError::Compaction {
                requested: upto,
                reason: reason.into(),
            };
            written.map_err(|error| failed(error.to_string()))?.map_err(failed)
        })
    }

    fn log_bytes(&self) -> u64 {
        let log = self.shared.log();
        let after_snapshot = (log.newest() - log.trimmed) as usize;
        log.entries[after_snapshot..].iter().map(|entry| entry.record.len() as u64).sum()
    }

    fn free_bytes(&self) -> u64 {
        u64::MAX
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.kill("the journal was shut down");
        })
    }
}
