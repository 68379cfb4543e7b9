//! Scans a table across several parts, in ascending or descending order of keys.
//!
//! Blocks are read lazily, and only if they may contain matching rows. Blocks that cannot be read
//! are skipped and reported.

use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use crate::block::{Key, Meta, Table};
use crate::part::{Part, Summary};
use crate::ranges::Ranges;

/// The rows that are copied from a cached block at once. A page of a list needs only a few of them.
const COPIED_ROWS_MAX: usize = 32;

/// A condition for blocks or rows.
pub(crate) type Predicate<'a, T> = Box<dyn Fn(&T) -> bool + Send + 'a>;

/// What to look for in a table.
pub(crate) struct ScanFilter<'a, T: Table> {
    pub(crate) from: Key,
    pub(crate) to: Key,
    /// Whether a block may contain matching rows.
    pub(crate) block: Predicate<'a, Meta>,
    /// The same, judging by its summary. A block without a summary is read.
    pub(crate) summary: Predicate<'a, Summary>,
    /// The sorted runs that can match, if they are known. The others need not be decoded.
    pub(crate) only_runs: Option<&'a [u64]>,
    pub(crate) row: Predicate<'a, T::Row>,
    pub(crate) deleted: Arc<Ranges>,
    pub(crate) backward: bool,
}

impl<'a, T: Table> ScanFilter<'a, T> {
    /// Matches all keys between `from` and `to`.
    pub(crate) fn all(from: Key, to: Key, deleted: Arc<Ranges>) -> ScanFilter<'a, T> {
        ScanFilter {
            from,
            to,
            block: Box::new(|_: &Meta| true),
            summary: Box::new(|_: &Summary| true),
            only_runs: None,
            row: Box::new(|_: &T::Row| true),
            deleted,
            backward: false,
        }
    }

    fn matches(&self, row: &T::Row) -> bool {
        let within = T::last(row) >= self.from && T::key(row) <= self.to;
        within && !self.deleted.contains(T::run(row)) && (self.row)(row)
    }
}

/// A row, or a block that cannot be read.
pub(crate) enum ScanItem<R> {
    Row(R),
    Damaged(Meta),
}

impl<R> ScanItem<R> {
    /// The row; `None` for a damaged block.
    pub(crate) fn row(self) -> Option<R> {
        match self {
            ScanItem::Row(row) => Some(row),
            ScanItem::Damaged(_) => None,
        }
    }
}

/// A scan in progress.
pub(crate) struct Scan<'a, T: Table> {
    wanted: ScanFilter<'a, T>,
    sources: Vec<Source<T>>,
    /// The next key of each source, nearest on top.
    heap: BinaryHeap<(HeapKey, usize)>,
    latest: Option<Key>,
}

struct Source<T: Table> {
    part: Option<Arc<Part>>,
    /// Indices of the blocks that are still to be read.
    blocks: VecDeque<usize>,
    rows: VecDeque<T::Row>,
    /// The current block, if it is in the cache.
    cached: Option<Arc<Vec<T::Row>>>,
    /// The positions of its rows that follow `rows`.
    uncopied: Range<usize>,
}

impl<T: Table> Source<T> {
    /// Copies the next matching rows of the cached block, if `rows` is empty.
    fn refill(&mut self, wanted: &ScanFilter<'_, T>) {
        if !self.rows.is_empty() {
            return;
        }
        let Some(block) = &self.cached else { return };

        let rest = &mut self.uncopied;
        let next = || if wanted.backward { rest.next_back() } else { rest.next() };
        let matching =
            std::iter::from_fn(next).map(|at| &block[at]).filter(|row| wanted.matches(row));
        self.rows.extend(matching.take(COPIED_ROWS_MAX).cloned());
        if self.rows.is_empty() {
            self.cached = None;
        }
    }
}

/// A key in scan order: the greatest comes next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HeapKey(u64, u32, u64);

impl HeapKey {
    fn new(key: Key, backward: bool) -> HeapKey {
        let low = u64::from(key.ordinal) << 32 | u64::from(key.number);
        if backward { HeapKey(key.run, key.task, low) } else { HeapKey(!key.run, !key.task, !low) }
    }
}

impl<'a, T: Table> Scan<'a, T> {
    /// Starts a scan. `rows` are those that are not in a part yet, in any order.
    pub(crate) fn begin(
        wanted: ScanFilter<'a, T>,
        parts: &[Arc<Part>],
        mut rows: Vec<T::Row>,
    ) -> Scan<'a, T> {
        rows.retain(|row| wanted.matches(row));
        rows.sort_by_key(T::key);
        if wanted.backward {
            rows.reverse();
        }
        let memory = Source {
            part: None,
            blocks: VecDeque::new(),
            rows: rows.into(),
            cached: None,
            uncopied: 0..0,
        };
        let mut scan =
            Scan { sources: vec![memory], heap: BinaryHeap::new(), latest: None, wanted };
        for part in parts {
            let within = part.within(T::KIND, scan.wanted.from, scan.wanted.to);
            let all = part.blocks(T::KIND);
            let mut blocks: VecDeque<usize> =
                within.filter(|at| (scan.wanted.block)(&all[*at])).collect();
            if scan.wanted.backward {
                blocks.make_contiguous().reverse();
            }
            if !blocks.is_empty() {
                let part = Some(part.clone());
                scan.sources.push(Source {
                    part,
                    blocks,
                    rows: VecDeque::new(),
                    cached: None,
                    uncopied: 0..0,
                });
            }
        }
        (0..scan.sources.len()).for_each(|at| scan.push(at));
        scan
    }

    fn push(&mut self, at: usize) {
        let source = &mut self.sources[at];
        source.refill(&self.wanted);
        let key = match (source.rows.front(), &source.part, source.blocks.front()) {
            (Some(row), _, _) => T::key(row),
            (None, Some(part), Some(block)) => {
                let meta = &part.blocks(T::KIND)[*block];
                if self.wanted.backward { meta.last } else { meta.first }
            }
            _ => return,
        };
        self.heap.push((HeapKey::new(key, self.wanted.backward), at));
    }

    fn load(&mut self, at: usize) -> Option<Meta> {
        let source = &mut self.sources[at];
        let (Some(part), Some(block)) = (&source.part, source.blocks.pop_front()) else {
            return None;
        };

        let meta = part.blocks(T::KIND)[block];
        if part.summary(&meta).is_some_and(|summary| !(self.wanted.summary)(&summary)) {
            return None;
        }

        let from = self.wanted.from.run;
        let to = self.wanted.to.run;
        let Some(rows) = part.cached_rows::<T>(&meta, from == to, self.wanted.only_runs) else {
            if part.mark_damaged() {
                let path = part.path.display();
                tracing::error!(%path, "a file of history is damaged; its intact parts are still served");
            }
            return Some(meta);
        };

        match Arc::try_unwrap(rows) {
            Ok(mut unshared) => {
                unshared.retain(|row| self.wanted.matches(row));
                if self.wanted.backward {
                    unshared.reverse();
                }
                source.rows = unshared.into();
            }
            Err(cached) => {
                let first = cached.partition_point(|row| T::last(row).run < from);
                let end = cached.partition_point(|row| T::key(row).run <= to);
                source.cached = Some(cached);
                source.uncopied = first..end;
            }
        }
        None
    }
}

impl<T: Table> Iterator for Scan<'_, T> {
    type Item = ScanItem<T::Row>;

    fn next(&mut self) -> Option<ScanItem<T::Row>> {
        loop {
            let (_, at) = self.heap.pop()?;
            match self.sources[at].rows.pop_front() {
                Some(row) => {
                    self.push(at);
                    // A merge that was interrupted by a crash can leave the same row in two parts.
                    let key = T::key(&row);
                    if self.latest.replace(key) != Some(key) {
                        return Some(ScanItem::Row(row));
                    }
                }
                None => {
                    let damaged = self.load(at);
                    self.push(at);
                    if let Some(meta) = damaged {
                        return Some(ScanItem::Damaged(meta));
                    }
                }
            }
        }
    }
}
