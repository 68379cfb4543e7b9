//! The ring buffer, bounded in number of events and bytes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::event::{Event, EventBatch};
use super::packed::{pack, unpack};

/// Maximum number of events. The latest batch is kept regardless of its size.
const EVENTS_MAX: usize = 32_768;
/// Maximum size in bytes.
const BYTES_MAX: usize = 3 << 20;

/// Approximate overhead of an allocation.
const ALLOCATION_BYTES: usize = 16;

/// The latest batches of events.
#[derive(Debug)]
pub struct Ring {
    inner: Mutex<Inner>,
    latest: watch::Sender<Latest>,
    events_max: usize,
    bytes_max: usize,
}

/// The latest index in the ring.
#[derive(Clone, Copy, Debug, Default)]
pub struct Latest {
    /// All events up to this index have been added.
    pub index: u64,
    /// No more events follow.
    pub is_closed: bool,
}

#[derive(Debug, Default)]
struct Inner {
    batches: VecDeque<Arc<StoredBatch>>,
    /// The position of the first batch. Positions count all batches ever added.
    first_place: u64,
    events: usize,
    bytes: usize,
    /// The ring contains all events of entries after this index.
    after: u64,
    has_begun: bool,
}

/// All events of one index.
#[derive(Debug)]
pub(super) struct StoredBatch {
    index: u64,
    events: u32,
    /// Whether it contains events of the journal. A client that resumes after the index has seen
    /// those.
    is_journaled: bool,
    packed: Box<[u8]>,
}

impl StoredBatch {
    /// The memory it occupies.
    fn bytes(&self) -> usize {
        size_of::<StoredBatch>() + 2 * ALLOCATION_BYTES + self.packed.len()
    }

    pub(super) fn batch(&self) -> EventBatch {
        EventBatch { index: self.index, events: unpack(&self.packed) }
    }
}

/// The batches that existed when a client subscribed, and the position after them.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) batches: VecDeque<Arc<StoredBatch>>,
    pub(super) place: u64,
    /// The index just before the backlog.
    pub(super) after: u64,
    /// The last index covered by the backlog.
    pub(super) until: u64,
}

/// The result of a lookup by position.
pub(super) enum Lookup {
    /// The batch, and the next position.
    Batch(Arc<StoredBatch>, u64),
    /// The batch has not been added yet.
    NotYet,
    /// The batch has been dropped.
    Gone,
}

impl Default for Ring {
    fn default() -> Ring {
        Ring::bounded(EVENTS_MAX, BYTES_MAX)
    }
}

impl Ring {
    pub(super) fn bounded(events_max: usize, bytes_max: usize) -> Ring {
        let inner = Mutex::new(Inner::default());
        Ring { inner, latest: watch::Sender::new(Latest::default()), events_max, bytes_max }
    }

    /// Adds the events of `index`. The first call determines where the ring starts: after a
    /// snapshot, or with an entry.
    pub fn add(&self, index: u64, events: Vec<Event>) {
        let mut inner = self.lock();
        if !inner.has_begun {
            inner.has_begun = true;
            inner.after = if events.is_empty() { index } else { index.saturating_sub(1) };
        }
        if !events.is_empty() {
            let stored = StoredBatch {
                index,
                events: events.len() as u32,
                is_journaled: events.iter().any(|event| !event.kind.is_observed()),
                packed: pack(&events),
            };
            inner.events += events.len();
            inner.bytes += stored.bytes();
            inner.batches.push_back(Arc::new(stored));
            while inner.batches.len() > 1
                && (inner.events > self.events_max || inner.bytes > self.bytes_max)
            {
                inner.drop_first();
            }
        }
        drop(inner);
        self.latest.send_modify(|latest| latest.index = index);
    }

    /// Waits until the events up to `index` have been added, or the ring is closed.
    pub async fn reached(&self, index: u64) {
        let mut latest = self.latest.subscribe();
        // The sender is a part of the ring, so this cannot fail.
        let _ = latest.wait_for(|latest| latest.index >= index || latest.is_closed).await;
    }

    /// Closes the ring when the node stops.
    pub fn close(&self) {
        self.latest.send_modify(|latest| latest.is_closed = true);
    }

    /// The ring contains all events of entries after this index.
    pub(crate) fn begins_after(&self) -> u64 {
        self.lock().after
    }

    /// Subscribes to changes of the latest index.
    pub fn subscribe(&self) -> watch::Receiver<Latest> {
        self.latest.subscribe()
    }

    /// The batches after the index `after`, or an empty backlog if it is `None`. Connection changes
    /// at `after` itself are included. If events were dropped, returns the oldest index that can be
    /// resumed from.
    pub(super) fn backlog(&self, after: Option<u64>) -> Result<Backlog, u64> {
        // Read the index first: events added in between are then part of the backlog as well.
        let until = self.latest.borrow().index;
        let inner = self.lock();
        let Some(after) = after else {
            return Ok(inner.backlog(inner.batches.len(), until, until));
        };
        if after < inner.after {
            return Err(inner.after);
        }
        let is_passed = |stored: &Arc<StoredBatch>| {
            stored.index < after || (stored.index == after && stored.is_journaled)
        };
        Ok(inner.backlog(inner.batches.partition_point(is_passed), after, until))
    }

    /// All batches in the ring.
    pub(super) fn all(&self) -> Backlog {
        let until = self.latest.borrow().index;
        let inner = self.lock();
        inner.backlog(0, inner.after, until)
    }

    pub(super) fn at(&self, place: u64) -> Lookup {
        let inner = self.lock();
        let Some(at) = place.checked_sub(inner.first_place) else { return Lookup::Gone };
        match inner.batches.get(at as usize) {
            Some(stored) => Lookup::Batch(stored.clone(), place + 1),
            None => Lookup::NotYet,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// The backlog from batch `from` on. Batches are shared, so they remain available to the client
    /// when the ring drops them.
    fn backlog(&self, from: usize, after: u64, until: u64) -> Backlog {
        let place = self.first_place + self.batches.len() as u64;
        Backlog { batches: self.batches.range(from..).cloned().collect(), place, after, until }
    }

    fn drop_first(&mut self) {
        let Some(dropped) = self.batches.pop_front() else { return };
        self.first_place += 1;
        self.events -= dropped.events as usize;
        self.bytes -= dropped.bytes();
        self.after = self.after.max(dropped.index);
    }
}
