//! Where subscriptions read from: memory, the entries in etcd, or a snapshot if those are deleted.
//!
//! A read waits for as long as etcd is unreachable. It always reads the present, so no compaction can overtake it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use journal::implement::{EntrySource, LoadResult, Loading};
use journal::{CommittedEntry, Index};

use crate::config::Start;
use crate::error::Error;
use crate::format::{self, Condition, Entry, Head, PAGE_ENTRIES, Snapshots};
use crate::keys::{PART_BYTES, get, get_all};
use crate::shared::Shared;
use crate::snapshot;

/// One read ends with the record that reaches this size.
const READ_BYTES: usize = 4 << 20;
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

impl EntrySource for Shared {
    fn recent(&self, from: Index, to: Index) -> Option<Vec<CommittedEntry>> {
        self.known().recent(from, to)
    }

    fn load(self: Arc<Self>, from: Index, to: Index, prefer_snapshot: bool) -> Loading {
        background::Essential.spawn("journal read", async move {
            let loaded = tokio::select! {
                _ = self.dead() => return None,
                loaded = load(&self, from, to, prefer_snapshot) => loaded,
            };
            loaded.map_err(|error| self.kill(&error.to_string())).ok()
        })
    }
}

/// The result of one attempt.
enum Attempt {
    Loaded(LoadResult),
    /// Something is not there, while these were the snapshots.
    Missing(Snapshots),
    /// This is not the journal that was followed. The driver finds out why.
    OtherJournal,
}

async fn load(
    shared: &Shared,
    from: Index,
    to: Index,
    prefer_snapshot: bool,
) -> Result<LoadResult, Error> {
    let has_driver = shared.config.start != Start::Inspect;
    let mut missing_with = None;
    loop {
        match attempt(shared, from, to, prefer_snapshot).await {
            Ok(Attempt::Loaded(loaded)) => return Ok(loaded),
            // Only a compaction deletes, and it changes the snapshots.
            Ok(Attempt::Missing(snapshots)) if missing_with == Some(snapshots) => {
                return Err(Error::damaged(format!(
                    "entry {from}, or the snapshot that covers it, is missing or damaged"
                )));
            }
            Ok(Attempt::Missing(snapshots)) => missing_with = Some(snapshots),
            Ok(Attempt::OtherJournal) | Err(Error::Unavailable(_) | Error::Refused(_))
                if has_driver =>
            {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            Ok(Attempt::OtherJournal) => return Err(Error::Overtaken),
            Err(error) => return Err(error),
        }
    }
}

async fn attempt(
    shared: &Shared,
    from: Index,
    to: Index,
    prefer_snapshot: bool,
) -> Result<Attempt, Error> {
    let client = &shared.client;
    let keys = &shared.client.keys;
    let seen = shared.known().head;
    let page = keys.entries(from..(to + 1).min(from + PAGE_ENTRIES));
    let ranges = [get(keys.head()), get(keys.snapshots()), get_all(page)];
    let [head, snapshots, found] = client.read(ranges).await?;

    let is_same = |head: Head| {
        (head.cluster, head.incarnation) == (seen.cluster, seen.incarnation)
            && head.index >= seen.index
            && (head.condition == Condition::Open || head == seen)
    };
    if !Head::read(&head)?.is_some_and(is_same) {
        return Ok(Attempt::OtherJournal);
    }

    let snapshots: Snapshots = format::decode(&snapshots)?.unwrap_or_default();
    let has_first = found.first().is_some_and(|first| first.key == keys.entry(from));
    if let Some(newest) = snapshots.newest
        && newest.index >= from
        && (prefer_snapshot || !has_first)
    {
        let index = newest.index;
        let leader = newest.leader.into();
        return Ok(match snapshot::download(client, &newest).await? {
            Some(reader) => Attempt::Loaded(LoadResult::Snapshot { index, leader, reader }),
            None => Attempt::Missing(snapshots),
        });
    }

    let mut entries = Vec::new();
    let mut bytes = 0;
    for (found, index) in found.iter().zip(from..) {
        let entry = Entry::decode(found)?;
        if entry.index != index || bytes >= READ_BYTES {
            break;
        }
        let Some(record) = record(shared, &entry).await? else { break };
        bytes += record.len();
        entries.push(CommittedEntry { index, leader: entry.leader, record });
    }
    if entries.is_empty() {
        return Ok(Attempt::Missing(snapshots));
    }
    Ok(Attempt::Loaded(LoadResult::Entries(entries)))
}

/// The record of an entry; `None` if a part is missing or damaged.
async fn record(shared: &Shared, entry: &Entry) -> Result<Option<Bytes>, Error> {
    if entry.inline.is_some() {
        return Ok(entry.inline.clone());
    }
    let keys = &shared.client.keys;
    // An append that failed may have left further parts and pieces.
    let end = keys.record_part(entry.index, entry.record_bytes.div_ceil(PART_BYTES));
    let [parts] = shared.client.read([get_all(keys.record_part(entry.index, 0)..end)]).await?;
    let mut record = parts.into_iter().map(|part| part.value).collect::<Vec<_>>().concat();
    record.truncate(entry.record_bytes);
    Ok(entry.is_of(&record).then(|| record.into()))
}
