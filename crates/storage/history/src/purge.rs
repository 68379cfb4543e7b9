//! Deletes runs on request, in short steps.

use std::collections::BTreeSet;

use model::RunId;

use crate::block::{Heads, Key};
use crate::error::failed;
use crate::fact::RunHead;
use crate::filter::RunFilter;
use crate::marks::Mark;
use crate::needed::{Need, index_sources};
use crate::part::Summary;
use crate::scan::{Scan, ScanFilter, ScanItem};
use crate::{Error, History};

/// What a purge has deleted, or would delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Purged {
    /// Runs.
    pub runs: u64,
    /// Their elements.
    pub elements: u64,
    /// Approximate bytes on disk, which are reclaimed later.
    pub bytes: u64,
    /// Matching runs that stay, because they are still needed: see [`History::spare`].
    pub kept: u64,
    /// The latest of those, and why each is needed.
    pub spared: Vec<(RunId, Need)>,
}

/// A purge in progress.
#[derive(Clone, Debug)]
pub struct Purge {
    filter: RunFilter,
    /// The sorted numbers of the only runs that can match; empty for all.
    only: Vec<u64>,
    dry: bool,
    /// The journal entry that has asked for it.
    entry: Option<u64>,
    before: u64,
    /// The reruns that a dry run would have deleted so far.
    going: BTreeSet<RunId>,
    /// What was deleted so far, or would be.
    pub purged: Purged,
}

/// Runs deleted in one step.
const RUNS_MAX: usize = 1_000;
/// Run heads scanned in one step.
const HEADS_MAX: u64 = 5_000;
/// How many spared runs are named.
const SPARED_MAX: usize = 100;

impl Purge {
    /// A purge of all matching runs; with `dry` it only counts them.
    pub fn new(filter: RunFilter, dry: bool) -> Purge {
        Purge {
            filter,
            only: Vec::new(),
            dry,
            entry: None,
            before: u64::MAX,
            going: BTreeSet::new(),
            purged: Purged::default(),
        }
    }

    /// Limits it to the runs with these numbers, unless there are none.
    #[must_use]
    pub fn only(mut self, runs: &[u64]) -> Purge {
        self.only = runs.to_vec();
        self.only.sort_unstable();
        self
    }

    /// Says which journal entry asks for it, so that a replay does not delete what it has spared.
    #[must_use]
    pub fn of_entry(self, index: u64) -> Purge {
        Purge { entry: Some(index), ..self }
    }

    fn matches(&self, head: &RunHead) -> bool {
        let has_number = self.only.is_empty() || self.only.binary_search(&head.run.0).is_ok();
        has_number && self.filter.matches(&head.attributes())
    }
}

impl History {
    /// Continues a purge for some milliseconds; returns whether there is more to do. Only runs on
    /// disk are purged, so call [`History::flush`] before the first step.
    pub fn purge_step(&self, purge: &mut Purge) -> Result<bool, Error> {
        if purge.entry.is_some_and(|index| index <= self.purged_through) {
            return Ok(false);
        }
        let mut maintenance = self.maintenance();
        if index_sources(&self.catalog) {
            return Ok(true);
        }

        let dir = &self.catalog.dir;
        let (mut heads, more) = self.next_matches(purge);
        let spared = self.needed.take_from(&self.catalog, &mut heads, &mut purge.going);
        heads.reverse();

        let purged = &mut purge.purged;
        purged.kept += spared.len() as u64;
        purged.spared.extend(spared);
        purged.spared.truncate(SPARED_MAX);
        purged.bytes += if purge.dry {
            let (parts, _) = self.catalog.parts_and_deleted();
            parts.iter().map(|part| part.bytes_of_runs(&heads)).sum()
        } else {
            maintenance.delete_runs(&self.catalog, &heads).map_err(failed(dir))?
        };
        purged.runs += heads.len() as u64;
        purged.elements += heads.iter().map(|head| head.profile.elements).sum::<u64>();

        if !more
            && purged.kept > 0
            && let Some(index) = purge.entry
        {
            Mark::PURGED.write(dir, index).map_err(failed(dir))?;
        }
        Ok(more)
    }

    /// The next runs that match, latest first, and whether there may be more.
    fn next_matches(&self, purge: &mut Purge) -> (Vec<RunHead>, bool) {
        let first = purge.only.first().copied().unwrap_or(0);
        let last = purge.only.last().copied().unwrap_or(u64::MAX);
        let to = Key::of_run(purge.before.saturating_sub(1).min(last));
        let (parts, deleted) = self.catalog.parts_and_deleted();
        let filter = purge.filter.clone();
        let wanted = ScanFilter {
            backward: true,
            summary: Box::new(move |summary: &Summary| summary.may_match(&filter)),
            ..ScanFilter::all(Key::of_run(first), to, deleted)
        };
        let mut scan = Scan::<Heads>::begin(wanted, &parts, Vec::new());

        let mut heads = Vec::new();
        let mut scanned = 0;
        while heads.len() < RUNS_MAX && scanned < HEADS_MAX {
            match scan.next() {
                None => return (heads, false),
                Some(ScanItem::Damaged(_)) => {}
                Some(ScanItem::Row(head)) => {
                    scanned += 1;
                    purge.before = head.run.0;
                    if purge.matches(&head) {
                        heads.push(head);
                    }
                }
            }
        }
        (heads, purge.before > first)
    }
}
