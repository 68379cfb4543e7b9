//! Merges the output of many attempts by time.
//!
//! Only the place and the time of each attempt's next frame are kept in memory, so an array of ten
//! thousand costs little more than a single task.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use model::Attempt;
use proto::supervisor::Extent;

use super::error::ReadError;
use super::reader::{AttemptReader, Chunk, ReadPosition};
use super::store::Store;
use crate::mark;

/// Iterates over the chunks of many attempts in the order of their times. Chunks of one attempt
/// stay in the order in which they were written, even if the clock was set back. At equal times,
/// the attempt that was added first comes first.
///
/// After its end, [`Merge::extend`] makes it continue.
#[derive(Default)]
pub struct Merge {
    sources: Vec<Source>,
    by_attempt: BTreeMap<Attempt, usize>,
    /// The time of each source's next chunk.
    next: BinaryHeap<Reverse<(u64, usize)>>,
}

struct Source {
    reader: AttemptReader,
    /// It has an entry in `next`.
    is_queued: bool,
}

impl Merge {
    /// Merges the output of these readers.
    pub fn new(sources: impl IntoIterator<Item = AttemptReader>) -> Merge {
        let mut merge = Merge::default();
        for reader in sources {
            merge.add(reader);
        }
        merge
    }

    /// Adds more output of an attempt, which may be a new one. `store` holds it.
    pub fn extend(&mut self, store: &Store, attempt: Attempt, extents: &[Extent]) {
        self.update(store, attempt, |reader| reader.extend(extents));
    }

    /// As [`Merge::extend`], for all output of an attempt whose supervisor was killed. A mark at
    /// its end says so, once.
    pub fn lost(&mut self, store: &Store, attempt: Attempt, extents: &[Extent]) {
        self.update(store, attempt, |reader| reader.lost(extents));
    }

    /// Adds a mark, once, for an attempt whose output cannot be located.
    pub fn unlisted(&mut self, store: &Store, attempt: Attempt, why: &str) {
        self.update(store, attempt, |reader| reader.close(mark::unlisted(why)));
    }

    /// Starts an attempt's output where another reader stopped. Call it before any of that output
    /// is merged.
    pub fn begin_at(&mut self, store: &Store, attempt: Attempt, place: ReadPosition) {
        self.update(store, attempt, |reader| reader.begin_at(place));
    }

    /// How far an attempt's output has been returned.
    pub fn read_position(&self, attempt: Attempt) -> ReadPosition {
        self.by_attempt
            .get(&attempt)
            .map(|&at| self.sources[at].reader.read_position())
            .unwrap_or_default()
    }

    fn update(&mut self, store: &Store, attempt: Attempt, update: impl FnOnce(&mut AttemptReader)) {
        let at = match self.by_attempt.get(&attempt) {
            Some(&at) => at,
            None => self.add(store.read(attempt, &[])),
        };
        update(&mut self.sources[at].reader);
        self.enqueue(at);
    }

    fn add(&mut self, reader: AttemptReader) -> usize {
        let at = self.sources.len();
        self.by_attempt.insert(reader.attempt(), at);
        self.sources.push(Source { reader, is_queued: false });
        self.enqueue(at);
        at
    }

    /// Queues a source, if it has more output and is not queued yet.
    fn enqueue(&mut self, at: usize) {
        let source = &mut self.sources[at];
        if !source.is_queued
            && let Some(next_us) = source.reader.next_time_us()
        {
            source.is_queued = true;
            self.next.push(Reverse((next_us, at)));
        }
    }
}

impl Iterator for Merge {
    type Item = Result<Chunk, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Reverse((_, at)) = self.next.pop()?;
            let source = &mut self.sources[at];
            source.is_queued = false;
            let chunk = source.reader.next();
            self.enqueue(at);
            // It is `None` if the next frame turned out to be damaged and nothing follows it.
            if chunk.is_some() {
                return chunk;
            }
        }
    }
}
