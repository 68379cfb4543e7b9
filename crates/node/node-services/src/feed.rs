//! A feed of every applied journal entry, for a reader on a thread of its own.
//!
//! The writer must never wait for the reader. If that falls too far behind, it loses what it has not
//! read and is told so.

use std::fmt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use state_machine::{Event, State};

/// How much may be unread, counted in events.
const UNREAD_MAX: usize = 1 << 18;
/// An entry counts as this many events, because it keeps parts of an old state in memory.
const ENTRY_WEIGHT: usize = 16;

/// An applied journal entry.
pub struct Entry {
    pub events: Vec<Event>,
    /// The state after it.
    pub state: State,
    /// Entries before it are missing: a snapshot has replaced them, or the reader was too slow.
    pub follows_gap: bool,
}

/// The writing end. The feed ends when its last clone is dropped.
#[derive(Clone)]
pub struct Feed(Arc<Writer>);

/// The reading end.
pub struct Reader(Arc<Shared>);

struct Writer(Arc<Shared>);

#[derive(Default)]
struct Shared {
    unread: Mutex<Unread>,
    changed: Condvar,
}

#[derive(Default)]
struct Unread {
    entries: Vec<Entry>,
    weight: usize,
    has_gap: bool,
    has_ended: bool,
}

/// Creates a feed.
pub fn channel() -> (Feed, Reader) {
    let shared = Arc::new(Shared::default());
    (Feed(Arc::new(Writer(shared.clone()))), Reader(shared))
}

impl Feed {
    /// Adds an entry.
    pub fn add(&self, events: Vec<Event>, state: State) {
        let shared = &self.0.0;
        let mut unread = shared.lock();
        if unread.weight > UNREAD_MAX {
            *unread = Unread { has_gap: true, ..Unread::default() };
        }
        unread.weight += ENTRY_WEIGHT + events.len();
        let follows_gap = std::mem::take(&mut unread.has_gap);
        unread.entries.push(Entry { events, state, follows_gap });
        shared.changed.notify_one();
    }

    /// Says that the next entry does not follow the last one.
    pub fn add_gap(&self) {
        self.0.0.lock().has_gap = true;
    }
}

impl Reader {
    /// Blocks until there are entries, and takes all. `None` once the feed has ended.
    pub fn take(&self) -> Option<Vec<Entry>> {
        let is_idle = |unread: &mut Unread| unread.entries.is_empty() && !unread.has_ended;
        let unread = self.0.changed.wait_while(self.0.lock(), is_idle);
        let mut unread = unread.unwrap_or_else(PoisonError::into_inner);
        unread.weight = 0;
        (!unread.has_ended).then(|| std::mem::take(&mut unread.entries))
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Unread> {
        self.unread.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.0.lock().has_ended = true;
        self.0.changed.notify_one();
    }
}

impl fmt::Debug for Feed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Feed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_reader_is_told_of_its_gap_and_gets_the_last_entry() {
        let (feed, reader) = channel();
        let mut state = State::new();
        let count = (UNREAD_MAX / ENTRY_WEIGHT) as u64 + 3;
        for index in 1..=count {
            state.skip_entry(index);
            feed.add(Vec::new(), state.clone());
        }
        let entries = reader.take().unwrap();
        let seen: Vec<_> =
            entries.iter().map(|one| (one.state.applied(), one.follows_gap)).collect();
        assert_eq!(seen, [(count - 1, true), (count, false)]);
        drop(feed);
        assert!(reader.take().is_none());
    }
}
