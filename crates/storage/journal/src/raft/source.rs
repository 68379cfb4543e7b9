//! Where subscriptions read from: the log, or a snapshot if the log does not reach back far enough.

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use crate::follow::{EntrySource, LoadResult, Loading, READ_LIMIT};
use crate::log::{self, Kind, Log};
use crate::snapshot::Snapshots;
use crate::{CommittedEntry, Index, SnapshotReader};

/// The journal's files, for reading.
pub(crate) struct JournalFiles {
    pub(crate) log: Arc<Log>,
    pub(crate) snapshots: Arc<Snapshots>,
}

impl EntrySource for JournalFiles {
    fn recent(&self, from: Index, to: Index) -> Option<Vec<CommittedEntry>> {
        committed_entries(self.log.recent(from..to + 1, READ_LIMIT)?, from)
    }

    fn load(self: Arc<Self>, from: Index, to: Index, prefer_snapshot: bool) -> Loading {
        self.log.blocking().run(move || {
            let loaded = if prefer_snapshot && self.snapshots.newest_index() > 0 {
                self.snapshot(0).map_err(|error| error.to_string())
            } else {
                self.entries(from, to)
            };
            loaded.map_err(|reason| self.log.fail(reason.into())).ok()
        })
    }
}

impl JournalFiles {
    /// Reads entries from disk, or opens the snapshot that has replaced them.
    fn entries(&self, from: Index, to: Index) -> Result<LoadResult, String> {
        let entries = self.log.read(from..to + 1, READ_LIMIT).map_err(|error| error.to_string())?;
        match committed_entries(entries, from) {
            Some(entries) => Ok(LoadResult::Entries(entries)),
            None => self.snapshot(from).map_err(|error| error.to_string()),
        }
    }

    /// Opens the newest snapshot, which must cover the trimmed entry `gone`.
    fn snapshot(&self, gone: Index) -> io::Result<LoadResult> {
        let newest = self.snapshots.open_newest()?;
        let Some(content) = newest.filter(|content| content.head().id.index >= gone) else {
            let text = format!("entry {gone} is not in the journal's log, and no snapshot has it");
            return Err(io::Error::new(io::ErrorKind::NotFound, text));
        };
        let id = content.head().id;
        let reader = SnapshotReader::new(content);
        Ok(LoadResult::Snapshot { index: id.index, leader: id.leader, reader })
    }
}

/// Converts the entries for subscriptions. Returns `None` if the first one is not `from`.
fn committed_entries(entries: Vec<log::Entry>, from: Index) -> Option<Vec<CommittedEntry>> {
    let is_complete = entries.first().is_some_and(|entry| entry.id.index == from);
    is_complete.then(|| entries.into_iter().map(committed_entry).collect())
}

fn committed_entry(entry: log::Entry) -> CommittedEntry {
    let record = match entry.kind {
        Kind::Record => entry.body,
        Kind::Blank | Kind::Membership => Bytes::new(),
    };
    CommittedEntry { index: entry.id.index, leader: entry.id.leader, record }
}
