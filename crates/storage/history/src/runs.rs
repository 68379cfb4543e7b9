//! Queries for runs: a single one with its job, a list, the latest one with a name.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::RunId;

use crate::block::{Attempts, Heads, Jobs, Key, Meta, Name, Names, Spans, Table, name_hash};
use crate::fact::RunHead;
use crate::filter::RunFilter;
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
        let scan =
            Scan::<T>::begin(ScanFilter::all(key, key, deleted), &parts, Vec::from_iter(found));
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
            None => self.list_all(filter, to, limit),
        }
    }

    /// Passes the latest `most` runs to `each`, which is cheaper than keeping them in pages. Returns
    /// whether those were all, and none was damaged.
    pub fn visit_runs(&self, most: usize, mut each: impl FnMut(&RunHead)) -> bool {
        let (memory, parts, deleted) = self.heads(0, u64::MAX);
        let all = ScanFilter::all(Key::MIN, Key::of_run(u64::MAX), deleted);
        let mut scan = Scan::<Heads>::begin(ScanFilter { backward: true, ..all }, &parts, memory);
        let mut is_whole = true;
        for item in scan.by_ref().take(most) {
            match item {
                ScanItem::Row(head) => each(&head),
                ScanItem::Damaged(_) => is_whole = false,
            }
        }
        is_whole && scan.next().is_none()
    }

    fn list_all(&self, filter: &RunFilter, to: u64, limit: usize) -> Page {
        let (memory, parts, deleted) = self.heads(0, to);
        let of_states =
            |meta: &Meta| filter.states.is_empty() || filter.states.overlaps(meta.states);
        let wanted = ScanFilter {
            backward: true,
            block: Box::new(of_states),
            ..ScanFilter::all(Key::MIN, Key::of_run(to), deleted)
        };
        page(filter, Scan::begin(wanted, &parts, memory), limit, SCANNED_MAX)
    }

    /// Uses the index of names to find the runs.
    fn list_named(&self, filter: &RunFilter, name: &str, to: u64, limit: usize) -> Page {
        let runs: BTreeSet<u64> = self.named(name, to).take(NAMED_MAX).collect();
        let (Some(&first), Some(&last)) = (runs.first(), runs.last()) else {
            return Page::default();
        };
        let (memory, parts, deleted) = self.heads(first, last);
        let holds = |meta: &Meta| runs.range(meta.first.run..=meta.last.run).next().is_some();
        let wanted = ScanFilter {
            backward: true,
            block: Box::new(holds),
            row: Box::new(|head: &RunHead| runs.contains(&head.run.0)),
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
            let names = inner.mem_tables().flat_map(|memory| memory.names());
            let names: Vec<Name> = names.filter(|name| name.hash == hash).collect();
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

    fn heads(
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
