//! Reads the jobs and attempts of many runs in one pass, and skips the blocks between those runs.

use std::sync::Arc;

use model::RunId;

use crate::History;
use crate::block::{Attempts, Job, Jobs, Key, Meta, Table};
use crate::fact::AttemptFact;
use crate::memory::MemTable;
use crate::ranges::Ranges;
use crate::scan::{Scan, ScanFilter, ScanItem};

/// A set of runs, which is small if they are mostly consecutive.
#[derive(Clone, Debug, Default)]
pub struct Selection(pub(crate) Ranges);

impl Extend<RunId> for Selection {
    fn extend<I: IntoIterator<Item = RunId>>(&mut self, runs: I) {
        for run in runs {
            self.0.insert(run.0);
        }
    }
}

impl FromIterator<RunId> for Selection {
    fn from_iter<I: IntoIterator<Item = RunId>>(runs: I) -> Selection {
        let mut ranges = Ranges::default();
        let mut runs = runs.into_iter().map(|run| run.0).peekable();
        while let Some(last) = runs.next() {
            // History lists runs latest first, and inserting each by itself would be slow.
            let mut first = last;
            while let Some(earlier) = runs.next_if_eq(&first.saturating_sub(1)) {
                first = earlier;
            }
            ranges.insert_range(first, last);
        }
        Selection(ranges)
    }
}

impl History {
    /// The attempts of these runs, in order; `None` stands for damaged records.
    pub fn attempts_of(&self, runs: &Selection) -> impl Iterator<Item = Option<AttemptFact>> {
        self.scan_selected::<Attempts>(runs, |memory| memory.attempts.clone()).map(ScanItem::row)
    }

    /// The jobs of those of these runs that have ended and can be read, in order.
    pub fn jobs_of(&self, runs: &Selection) -> impl Iterator<Item = (RunId, Arc<[u8]>)> {
        let jobs = self.scan_selected::<Jobs>(runs, MemTable::jobs).filter_map(ScanItem::row);
        jobs.map(|Job { run, job }| (RunId(run), job))
    }

    fn scan_selected<'a, T: Table>(
        &self,
        runs: &'a Selection,
        rows_of: fn(&MemTable) -> Vec<T::Row>,
    ) -> Scan<'a, T> {
        let (in_memory, parts, deleted) = {
            let inner = self.catalog.read();
            let in_memory: Vec<T::Row> = inner.mem_tables().flat_map(rows_of).collect();
            (in_memory, inner.parts.clone(), inner.deleted.clone())
        };
        let wanted = ScanFilter {
            block: Box::new(move |meta: &Meta| runs.0.overlaps(meta.first.run, meta.last.run)),
            row: Box::new(move |row: &T::Row| runs.0.contains(T::run(row))),
            ..ScanFilter::<T>::all(Key::MIN, Key::MAX, deleted)
        };
        Scan::begin(wanted, &parts, in_memory)
    }
}
