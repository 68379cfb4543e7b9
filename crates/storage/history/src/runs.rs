//! Queries for runs: a single one with its job, a list, the latest one with a name.

use std::sync::Arc;

use model::RunId;

use crate::block::{Attempts, Heads, Jobs, Key, Meta, Name, Names, Spans, Table, name_hash};
use crate::fact::RunHead;
use crate::filter::RunFilter;
use crate::part::Summary;
use crate::scan::{Scan, ScanFilter, ScanItem};
use crate::{History, catalog::Inner};

/// The result of a look-up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup<T> {
    /// The value.
    Found(T),
    /// It does not exist.
    NotFound,
    /// It may exist, but its place in the files is damaged.
    Damaged,
}

/// A page of runs.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The matching runs, latest first.
    pub heads: Vec<RunHead>,
    /// The next page has the runs before this one; `None` on the last page.
    pub next: Option<RunId>,
    /// Damaged runs, which may have matched.
    pub damaged: u64,
}

/// Run heads scanned in one call, so that it takes only some milliseconds.
const SCANNED_MAX: u64 = 20_000;
/// Runs of one name that are looked up at once.
const NAMED_MAX: usize = 2_000;

impl History {
    /// The data for lists about a run.
    pub fn head(&self, run: RunId) -> Lookup<RunHead> {
        let heads = |inner: &Inner| {
            inner.mem_tables().find_map(|memory| Some(memory.runs.get(&run.0)?.0.clone()))
        };
        self.look_up_run::<Heads>(run, heads)
    }

    /// The submitted job.
    pub fn job(&self, run: RunId) -> Lookup<Arc<[u8]>> {
        let job = |inner: &Inner| {
            let job = |memory: &crate::memory::MemTable| Some(memory.runs.get(&run.0)?.1.clone());
            let job = inner.mem_tables().find_map(job)?;
            Some(crate::block::Job { run: run.0, job })
        };
        match self.look_up_run::<Jobs>(run, job) {
            Lookup::Found(job) => Lookup::Found(job.job),
            Lookup::NotFound => Lookup::NotFound,
            Lookup::Damaged => Lookup::Damaged,
        }
    }

    /// Whether no file has facts of this run or a later one, so that reading it needs no disk.
    pub fn is_in_memory(&self, run: RunId) -> bool {
        let is_earlier = |block: &Meta| block.last < Key::of_run(run.0);
        let tables = [Attempts::KIND, Spans::KIND, Heads::KIND];
        let inner = self.catalog.read();
        inner
            .parts
            .iter()
            .all(|part| tables.iter().all(|kind| part.blocks(*kind).last().is_none_or(is_earlier)))
    }

    fn look_up_run<T: Table>(
        &self,
        run: RunId,
        in_memory: impl Fn(&Inner) -> Option<T::Row>,
    ) -> Lookup<T::Row> {
        let (found, parts, deleted) = {
            let inner = self.catalog.read();
            (in_memory(&inner), inner.parts.clone(), inner.deleted.clone())
        };
        let key = Key::of_run(run.0);
        let runs = [run.0];
        let wanted =
            ScanFilter { only_runs: Some(&runs[..]), ..ScanFilter::all(key, key, deleted) };
        let scan = Scan::<T>::begin(wanted, &parts, Vec::from_iter(found));
        let mut damaged = false;
        for step in scan {
            match step {
                ScanItem::Row(row) => return Lookup::Found(row),
                ScanItem::Damaged(_) => damaged = true,
            }
        }
        if damaged { Lookup::Damaged } else { Lookup::NotFound }
    }

    /// At most `limit` matching runs before `before`, latest first. The number of scanned runs is
    /// limited, so a page can be empty although more follow.
    pub fn list(&self, filter: &RunFilter, before: RunId, limit: usize) -> Page {
        let Some(to) = before.0.checked_sub(1) else { return Page::default() };
        match &filter.name {
            Some(name) => self.list_named(filter, name, to, limit),
            None => page(filter, self.candidates(filter, to), limit, SCANNED_MAX),
        }
    }

    /// All matching runs, latest first and read on demand; `None` stands for a damaged block. To
    /// search by name, [`History::list`] is faster.
    pub fn runs(&self, filter: &RunFilter) -> impl Iterator<Item = Option<RunHead>> {
        let heads = self.candidates(filter, u64::MAX).map(ScanItem::row);
        heads
            .filter(move |head| head.as_ref().is_none_or(|head| filter.matches(&head.attributes())))
    }

    /// The readable runs that repeat this one directly, latest first.
    pub fn reruns(&self, of: RunId) -> impl Iterator<Item = RunHead> {
        let (memory, parts, deleted) = self.heads(of.0, u64::MAX);
        let wanted = ScanFilter {
            backward: true,
            summary: Box::new(move |summary: &Summary| summary.may_repeat(of.0)),
            row: Box::new(move |head: &RunHead| head.profile.rerun_of == of.0),
            ..ScanFilter::<Heads>::all(Key::of_run(of.0), Key::MAX, deleted)
        };
        Scan::begin(wanted, &parts, memory).filter_map(ScanItem::row)
    }

    /// The runs up to `to` in the blocks that may have a match, latest first.
    fn candidates<'a>(&self, filter: &'a RunFilter, to: u64) -> Scan<'a, Heads> {
        let (memory, parts, deleted) = self.heads(0, to);
        let of_states =
            move |meta: &Meta| filter.states.is_empty() || filter.states.overlaps(meta.states);
        let wanted = ScanFilter {
            backward: true,
            block: Box::new(of_states),
            summary: Box::new(move |summary: &Summary| summary.may_match(filter)),
            ..ScanFilter::all(Key::MIN, Key::of_run(to), deleted)
        };
        Scan::begin(wanted, &parts, memory)
    }

    /// Uses the index of names to find the runs.
    fn list_named(&self, filter: &RunFilter, name: &str, to: u64, limit: usize) -> Page {
        let mut runs: Vec<u64> = self.named(name, to).take(NAMED_MAX).collect();
        runs.reverse();
        let (Some(&first), Some(&last)) = (runs.first(), runs.last()) else {
            return Page::default();
        };
        let (memory, parts, deleted) = self.heads(first, last);
        let holds = |meta: &Meta| {
            let next = runs.get(runs.partition_point(|run| *run < meta.first.run));
            next.is_some_and(|run| *run <= meta.last.run)
                && (filter.states.is_empty() || filter.states.overlaps(meta.states))
        };
        let wanted = ScanFilter {
            backward: true,
            block: Box::new(holds),
            summary: Box::new(|summary: &Summary| summary.may_match(filter)),
            only_runs: Some(&runs[..]),
            row: Box::new(|head: &RunHead| runs.binary_search(&head.run.0).is_ok()),
            ..ScanFilter::all(Key::of_run(first), Key::of_run(last), deleted)
        };
        let mut page = page(filter, Scan::begin(wanted, &parts, memory), limit, u64::MAX);
        if page.next.is_none() && runs.len() >= NAMED_MAX {
            page.next = Some(RunId(first));
        }
        page
    }

    /// The latest ended run of a job with this name.
    pub fn latest_named(&self, name: &str) -> Option<RunId> {
        let is_named = |run: &RunId| matches!(self.head(*run), Lookup::Found(head) if head.profile.name == name);
        self.named(name, u64::MAX).map(RunId).take(NAMED_MAX).find(is_named)
    }

    /// The runs with a name, or with another one of the same hash, latest first.
    fn named(&self, name: &str, to: u64) -> impl Iterator<Item = u64> {
        let hash = name_hash(name);
        let (memory, parts, deleted) = {
            let inner = self.catalog.read();
            let runs = inner.mem_tables().flat_map(|memory| memory.runs.range(..=to));
            let named = runs.filter(|(_, (head, _))| !name.is_empty() && head.profile.name == name);
            let names: Vec<Name> = named.map(|(run, _)| Name { hash, run: *run }).collect();
            (names, inner.parts.clone(), inner.deleted.clone())
        };
        let wanted = ScanFilter {
            backward: true,
            ..ScanFilter::all(Name::key(hash, 0), Name::key(hash, to), deleted)
        };
        Scan::<Names>::begin(wanted, &parts, memory).filter_map(|step| match step {
            ScanItem::Row(name) => Some(name.run),
            ScanItem::Damaged(_) => None,
        })
    }

    pub(crate) fn heads(
        &self,
        first: u64,
        last: u64,
    ) -> (Vec<RunHead>, Arc<Vec<Arc<crate::part::Part>>>, Arc<crate::ranges::Ranges>) {
        let inner = self.catalog.read();
        let heads = inner.mem_tables().flat_map(|memory| memory.runs.range(first..=last).rev());
        let heads = heads.map(|(_, (head, _))| head.clone()).collect();
        (heads, inner.parts.clone(), inner.deleted.clone())
    }
}

fn page(filter: &RunFilter, mut scan: Scan<'_, Heads>, limit: usize, scanned_max: u64) -> Page {
    let mut page = Page::default();
    let mut scanned = 0;
    let mut latest = None;
    loop {
        if page.heads.len() >= limit || scanned >= scanned_max {
            // Continue after the last scanned run; there may be no more.
            page.next = latest;
            return page;
        }
        match scan.next() {
            None => return page,
            Some(ScanItem::Damaged(meta)) => page.damaged += u64::from(meta.rows),
            Some(ScanItem::Row(head)) => {
                scanned += 1;
                latest = Some(head.run);
                if filter.matches(&head.attributes()) {
                    page.heads.push(head);
                }
            }
        }
    }
}
