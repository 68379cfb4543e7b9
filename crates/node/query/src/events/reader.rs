//! A client's position in the ring.

use std::sync::Arc;
use std::time::Duration;

use model::Refused;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::event::EventBatch;
use super::filter::EventFilter;
use super::ring::{Backlog, Latest, Lookup, Ring, StoredBatch};

/// How often an idle stream sends an empty batch with the index to resume from.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The events that match a filter, in order.
///
/// The backlog, which existed when the stream was created, is guaranteed to be delivered however
/// fast new events arrive. After that the stream is only a position in the ring: unread events cost
/// nothing, and may be dropped before they are read.
pub struct EventStream {
    ring: Arc<Ring>,
    filter: EventFilter,
    backlog: Backlog,
    /// All events up to this index have been examined.
    resume_index: u64,
    /// The last index sent to the client.
    reported_index: u64,
    report_at: Instant,
    updates: watch::Receiver<Latest>,
}

impl EventStream {
    /// Starts after the index `after`, or at the latest entry if it is `None`.
    pub fn new(
        ring: Arc<Ring>,
        filter: EventFilter,
        after: Option<u64>,
    ) -> Result<EventStream, Refused> {
        let updates = ring.subscribe();
        let latest = updates.borrow().index;
        if let Some(after) = after.filter(|after| *after > latest) {
            return Err(Refused::invalid(format!(
                "after: index {after} does not exist yet, the latest is {latest}; is it from another cluster?"
            )));
        }
        let backlog = ring.backlog(after).map_err(|oldest| Refused::TooOld { oldest })?;
        let resume_index = backlog.after;
        Ok(EventStream {
            ring,
            filter,
            backlog,
            resume_index,
            reported_index: resume_index,
            report_at: Instant::now() + PROGRESS_INTERVAL,
            updates,
        })
    }

    /// Starts with the oldest event in the ring instead.
    #[must_use]
    pub fn from_oldest(mut self) -> EventStream {
        self.backlog = self.ring.all();
        self.resume_index = self.backlog.after;
        self.reported_index = self.backlog.after;
        self
    }

    /// The index to resume after: all events up to it have been examined.
    pub fn resume_index(&self) -> u64 {
        self.resume_index
    }

    /// The next batch of the backlog, or `None` at its end.
    pub fn next_backlog(&mut self) -> Option<EventBatch> {
        while let Some(stored) = self.backlog.batches.pop_front() {
            if let Some(batch) = self.filtered(&stored) {
                return Some(batch);
            }
        }
        self.resume_index = self.resume_index.max(self.backlog.until);
        None
    }

    /// The next batch that is available without waiting, or `None`. Fails if events were dropped
    /// before they were read.
    pub(super) fn try_next(&mut self) -> Result<Option<EventBatch>, Refused> {
        if let Some(batch) = self.next_backlog() {
            return Ok(Some(batch));
        }
        loop {
            // Read this first: events added later have a higher index.
            let Latest { index: latest, is_closed } = *self.updates.borrow_and_update();
            match self.ring.at(self.backlog.place) {
                Lookup::Batch(stored, behind) => {
                    self.backlog.place = behind;
                    if let Some(batch) = self.filtered(&stored) {
                        return Ok(Some(batch));
                    }
                }
                Lookup::NotYet => {
                    self.resume_index = self.resume_index.max(latest);
                    return if is_closed { Err(Refused::stopping()) } else { Ok(None) };
                }
                Lookup::Gone => {
                    return Err(Refused::TooOld { oldest: self.ring.begins_after() });
                }
            }
        }
    }

    /// Waits for the next batch. Empty batches are sent periodically to report the index to resume
    /// from.
    pub async fn next(&mut self) -> Result<EventBatch, Refused> {
        loop {
            if let Some(batch) = self.try_next()? {
                return Ok(batch);
            }
            let is_time = tokio::select! {
                changed = self.updates.changed() => changed.map(|()| false).map_err(|_| Refused::stopping())?,
                () = sleep_until(self.report_at) => true,
            };
            if is_time && self.resume_index > self.reported_index {
                return Ok(self.report(Vec::new()));
            }
            if is_time {
                self.report_at = Instant::now() + PROGRESS_INTERVAL;
            }
        }
    }

    /// The matching events of a batch, if there are any.
    fn filtered(&mut self, stored: &StoredBatch) -> Option<EventBatch> {
        let EventBatch { index, events } = stored.batch();
        self.resume_index = self.resume_index.max(index);
        let events: Vec<_> =
            events.into_iter().filter_map(|event| self.filter.select(event)).collect();
        (!events.is_empty()).then(|| self.report(events))
    }

    fn report(&mut self, events: Vec<super::event::Event>) -> EventBatch {
        self.reported_index = self.resume_index;
        self.report_at = Instant::now() + PROGRESS_INTERVAL;
        EventBatch { index: self.resume_index, events }
    }
}
