//! Openraft's log storage, on top of the journal's log.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};
use std::sync::Arc;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{
    AnyError, ErrorSubject, ErrorVerb, LogId, LogState, RaftLogReader, StorageError,
    StorageIOError, Vote,
};
use tokio::sync::oneshot;

use super::types::{Entry, Types, entry_id, log_id, vote_from_log, vote_to_log};
use crate::Index;
use crate::entry::ReadLimit;
use crate::log::{self, Log};
use crate::snapshot::Snapshots;

/// Openraft expects the complete range.
const UNLIMITED: ReadLimit = ReadLimit { entries: usize::MAX, bytes: usize::MAX };
/// The size of one message to another member. A larger record is sent alone.
const MESSAGE_LIMIT: ReadLimit = ReadLimit { entries: usize::MAX, bytes: 4 << 20 };

/// The log as openraft sees it. Clones share the same log.
#[derive(Clone)]
pub(crate) struct Store {
    log: Arc<Log>,
    snapshots: Arc<Snapshots>,
    node: u64,
}

impl Store {
    pub(crate) fn new(log: Arc<Log>, snapshots: Arc<Snapshots>, node: u64) -> Self {
        Self { log, snapshots, node }
    }

    /// Trims the log without checking that a snapshot covers the removed entries.
    pub(crate) async fn trim(&self, upto: LogId<u64>) -> Result<(), StorageError<u64>> {
        self.wait(ErrorSubject::Logs, |done| self.log.purge(entry_id(&upto), done)).await
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError<u64>> {
        self.entries(half_open(&range), UNLIMITED).await
    }

    /// Used to read entries for other members.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError<u64>> {
        self.entries(start..end, MESSAGE_LIMIT).await
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError<u64>> {
        let positions = self.log.positions();
        Ok(LogState {
            last_purged_log_id: positions.purged.map(log_id),
            last_log_id: positions.last.map(log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<(), StorageError<u64>> {
        let vote = vote_to_log(vote);
        self.wait(ErrorSubject::Vote, |done| self.log.save_vote(vote, done)).await
    }

    /// If this node won an election before a restart, the vote is returned as not won. Otherwise openraft
    /// would continue as the leader of the same term, but a [`crate::LeaderId`] must never be shared by two
    /// processes.
    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>, StorageError<u64>> {
        let vote = self.log.positions().vote;
        Ok(vote.map(|vote| {
            vote_from_log(log::Vote { won: vote.won && vote.leader.node != self.node, ..vote })
        }))
    }

    /// Kept in memory only; the next record carries it to disk.
    async fn save_committed(
        &mut self,
        committed: Option<LogId<u64>>,
    ) -> Result<(), StorageError<u64>> {
        if let Some(committed) = committed {
            self.log.note_committed(committed.index);
        }
        Ok(())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        flushed: LogFlushed<Types>,
    ) -> Result<(), StorageError<u64>>
    where
        I: IntoIterator<Item = Entry> + Send,
        I::IntoIter: Send,
    {
        let vote = self.log.positions().vote;
        let entries = entries.into_iter().map(|entry| entry.into_log(vote)).collect();
        let done = move |result: Result<(), Arc<str>>| {
            flushed.log_io_completed(result.map_err(|reason| io::Error::other(&*reason)));
        };
        self.log.append(entries, Box::new(done));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u64>) -> Result<(), StorageError<u64>> {
        self.wait(ErrorSubject::Logs, |done| self.log.truncate(from.index, done)).await
    }

    /// Openraft calls this while it is still installing a snapshot. The log must not be trimmed before the
    /// snapshot is stored, so in that case the installation trims it later.
    async fn purge(&mut self, upto: LogId<u64>) -> Result<(), StorageError<u64>> {
        if self.snapshots.newest_index() < upto.index { Ok(()) } else { self.trim(upto).await }
    }
}

impl Store {
    async fn entries(
        &self,
        range: Range<Index>,
        limit: ReadLimit,
    ) -> Result<Vec<Entry>, StorageError<u64>> {
        let entries = match self.log.recent(range.clone(), limit) {
            Some(entries) => entries,
            None => read(self.log.clone(), range, limit).await?,
        };
        entries
            .into_iter()
            .map(Entry::from_log)
            .collect::<Result<_, _>>()
            .map_err(|error| StorageIOError::read_logs(AnyError::new(&error)).into())
    }

    async fn wait(
        &self,
        subject: ErrorSubject<u64>,
        start: impl FnOnce(Box<dyn FnOnce(Result<(), Arc<str>>) + Send>),
    ) -> Result<(), StorageError<u64>> {
        let (sender, receiver) = oneshot::channel();
        // The receiver is gone only if the Raft core is.
        start(Box::new(move |result| drop(sender.send(result))));
        let ended = || "the journal's writer has ended".into();
        let result = receiver.await.unwrap_or_else(|_| Err(ended()));
        result.map_err(|reason| {
            let reason = AnyError::error(reason);
            StorageIOError::new(subject, ErrorVerb::Write, reason).into()
        })
    }
}

async fn read(
    log: Arc<Log>,
    range: Range<Index>,
    limit: ReadLimit,
) -> Result<Vec<log::Entry>, StorageError<u64>> {
    let read = log.blocking().run(move || log.read(range, limit));
    let lost = |error: &dyn std::error::Error| StorageIOError::read_logs(AnyError::error(error));
    match read.await {
        Ok(Ok(entries)) => Ok(entries),
        Ok(Err(error)) => Err(lost(&error).into()),
        Err(error) => Err(lost(&error).into()),
    }
}

fn half_open(range: &impl RangeBounds<u64>) -> Range<Index> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => Index::MAX,
    };
    start..end
}
