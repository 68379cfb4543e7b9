//! A stream of audit changes: who changed what, as it happens.
//!
//! The event ring only signals that there is something new; the changes themselves are read from
//! history, which retains them for long. A slow client, or one that reconnects after days,
//! therefore misses nothing.

use std::time::Duration;

use history::{Change, ChangeFilter, History};
use model::Refused;
use query::HistoryReader;
use query::events::Latest;
use tokio::sync::watch;
use tokio::time::timeout;

/// How often an idle stream sends an empty batch with the index to resume from.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of changes in a batch. The journal entry that reaches the limit is still included
/// completely.
const CHANGES_MAX: usize = 200;

/// Changes of one or more complete journal entries, oldest first.
#[derive(Clone, Debug, Default)]
pub struct ChangeBatch {
    /// All changes up to this index have been delivered.
    pub index: u64,
    /// Each change with the index of its journal entry.
    pub changes: Vec<(u64, Change)>,
    /// Number of damaged sections in the files that may have contained further changes.
    pub damaged: u64,
}

/// The changes that match a filter, in order.
pub struct ChangeStream {
    history: HistoryReader,
    filter: ChangeFilter,
    resume_index: u64,
    updates: watch::Receiver<Latest>,
}

impl ChangeStream {
    /// Starts after the index `after`, or at the latest entry if it is `None`.
    pub(crate) async fn new(
        history: HistoryReader,
        updates: watch::Receiver<Latest>,
        filter: ChangeFilter,
        after: Option<u64>,
    ) -> Result<ChangeStream, Refused> {
        let latest = updates.borrow().index;
        if let Some(after) = after.filter(|after| *after > latest) {
            return Err(Refused::invalid(format!(
                "after: index {after} does not exist yet, the latest is {latest}; is it from another cluster?"
            )));
        }
        let stream =
            ChangeStream { history, filter, resume_index: after.unwrap_or(latest), updates };
        // Fails if changes after the index are no longer retained.
        stream.read_history(0).await?;
        Ok(stream)
    }

    /// The index to resume after: everything up to it has been read.
    pub fn resume_index(&self) -> u64 {
        self.resume_index
    }

    /// The next batch that is available without waiting, or `None`.
    pub async fn try_next(&mut self) -> Result<Option<ChangeBatch>, Refused> {
        loop {
            // Read this before history: entries added later have a higher index.
            let latest = *self.updates.borrow_and_update();
            if self.resume_index >= latest.index {
                return if latest.is_closed { Err(Refused::stopping()) } else { Ok(None) };
            }
            let found = self.read_history(CHANGES_MAX).await?;
            // No further audit entries: skip the other entries up to the latest one as well.
            self.resume_index =
                if found.index > self.resume_index { found.index } else { latest.index };
            if !found.records.is_empty() || found.damaged > 0 {
                let history::RecordsAfter { records: changes, damaged, .. } = found;
                return Ok(Some(ChangeBatch { index: self.resume_index, changes, damaged }));
            }
        }
    }

    /// Waits for the next batch. Empty batches are sent periodically to report the index to resume
    /// from.
    pub async fn next(&mut self) -> Result<ChangeBatch, Refused> {
        loop {
            if let Some(batch) = self.try_next().await? {
                return Ok(batch);
            }
            match timeout(PROGRESS_INTERVAL, self.updates.changed()).await {
                Ok(changed) => changed.map_err(|_| Refused::stopping())?,
                Err(_) => {
                    return Ok(ChangeBatch { index: self.resume_index, ..ChangeBatch::default() });
                }
            }
        }
    }

    async fn read_history(&self, limit: usize) -> Result<history::RecordsAfter<Change>, Refused> {
        let read =
            |history: &History| history.changes_after(&self.filter, self.resume_index, limit);
        let found = self.history.read(read).await;
        found.map_err(|oldest| Refused::TooOld { oldest })
    }
}
