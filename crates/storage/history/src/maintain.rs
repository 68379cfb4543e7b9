//! Background maintenance: merges small parts, deletes old runs, and reclaims their space. Each
//! call does only a little, so that nothing has to wait for long.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use model::definition::LOOK_LABEL;

use crate::block::{Heads, Key};
use crate::catalog::Catalog;
use crate::deleted::DeletedRuns;
use crate::eviction::Eviction;
use crate::fact::RunHead;
use crate::marks::Mark;
use crate::merge::{Merge, MergeProgress};
use crate::needed::{Needed, index_sources};
use crate::part::{Part, Summary};
use crate::ranges::Ranges;
use crate::retention::{RetentionCounts, Settings};
use crate::scan::{Scan, ScanFilter, ScanItem};

/// The approximate duration of one call.
const STEP: Duration = Duration::from_millis(8);
/// Runs deleted in one step.
const RUNS_MAX: usize = 1_000;
/// Run heads scanned in one step.
const HEADS_MAX: usize = 5_000;
/// How many neighbours of similar size are merged.
const MERGE_PARTS: usize = 8;
/// The maximum size of a merged part.
const PART_BYTES_MAX: u64 = 128 << 20;
/// The interval between two checks for expired runs.
const RETENTION_PASS_INTERVAL: Duration = Duration::from_secs(3600);
/// The delay after a merge failed for lack of disk space.
const MERGE_RETRY_DELAY: Duration = Duration::from_secs(60);
/// When the disk limit is exceeded, runs are deleted until usage is somewhat below it, so that it
/// is not reached again immediately.
const BELOW_LIMIT_PERCENT: u64 = 95;

/// The state of the background maintenance.
pub(crate) struct Maintenance {
    deleted: DeletedRuns,
    pub(crate) settings: Settings,
    merge: Option<Merge>,
    merge_after: Option<Instant>,
    pass: Option<RetentionPass>,
    pass_after: Option<Instant>,
    eviction: Option<Eviction>,
    /// Summaries may be missing, or may count runs that have been deleted.
    has_stale_summaries: bool,
    /// The summaries that are still to be brought up to date, so that no query has to do it.
    refresh: Option<Box<dyn Iterator<Item = Arc<Summary>> + Send>>,
}

/// A pass over all runs, latest first.
struct RetentionPass {
    before: u64,
    counts: RetentionCounts,
}

impl Maintenance {
    pub(crate) fn new(deleted: DeletedRuns, settings: Settings) -> Maintenance {
        Maintenance {
            deleted,
            settings,
            merge: None,
            merge_after: None,
            pass: None,
            pass_after: None,
            eviction: None,
            has_stale_summaries: true,
            refresh: None,
        }
    }

    /// Does some of the outstanding work, for a few milliseconds; returns whether there is more.
    pub(crate) fn step(
        &mut self,
        catalog: &Catalog,
        needed: &Needed,
        now_ms: u64,
    ) -> io::Result<bool> {
        let now = Instant::now();
        if let Some(merge) = self.merge.take() {
            return match self.merge_step(catalog, merge, now + STEP) {
                Err(error) if is_full(&error) => {
                    self.merge_after = Some(now + MERGE_RETRY_DELAY);
                    Ok(false)
                }
                other => other,
            };
        }

        // A round is finished first, so that a part is rewritten once for all of its deletions.
        if let Some(eviction) = self.eviction.take() {
            return self.eviction_step(catalog, needed, eviction);
        }

        if self.merge_after.is_none_or(|after| now >= after)
            && let Some(parts) = self.choose_merge(catalog)
        {
            self.merge_after = None;
            let (all, deleted) = catalog.parts_and_deleted();
            let earlier = all.partition_point(|other| other.flushes < parts[0].flushes);
            match Merge::begin(&catalog.dir, parts, &all[..earlier], &deleted) {
                Ok(merge) => self.merge = Some(merge),
                Err(error) if is_full(&error) => self.merge_after = Some(now + MERGE_RETRY_DELAY),
                Err(error) => return Err(error),
            }
            return Ok(true);
        }

        let excess_bytes = self.excess_bytes(catalog);
        let may_refresh = excess_bytes > 0 || self.pass.is_none();
        if may_refresh && self.refresh_step(catalog, now + STEP) {
            return Ok(true);
        }
        if index_sources(catalog) {
            return Ok(true);
        }
        if needed.is_outdated() {
            return Ok(false);
        }
        if excess_bytes > 0 {
            return self.eviction_step(catalog, needed, Eviction::plan(catalog, excess_bytes));
        }
        self.retention_step(catalog, needed, now_ms)
    }

    fn merge_step(&mut self, catalog: &Catalog, merge: Merge, until: Instant) -> io::Result<bool> {
        let parts = merge.parts.clone();
        let dead_before = merge.dead_bytes;
        let (progress, rest) = merge.step(until)?;
        self.merge = rest;

        if let MergeProgress::Damaged = progress
            && let Some(part) = parts.iter().find(|part| part.is_damaged())
        {
            let path = part.path.display();
            tracing::error!(%path, "a file of history is damaged; its intact parts are still served");
        }
        if let MergeProgress::Done(part) = progress {
            // Runs that were deleted during the merge are still in the new part.
            let dead: u64 = parts.iter().map(|part| part.dead_bytes()).sum();
            part.dead_bytes.store(dead.saturating_sub(dead_before), Ordering::Relaxed);
            Self::replace_parts(catalog, &parts, part)?;
        }
        Ok(true)
    }

    /// Puts a merged part in the place of the `parts` that it was made from, and removes their files.
    fn replace_parts(catalog: &Catalog, parts: &[Arc<Part>], part: Part) -> io::Result<()> {
        let path = part.path.clone();
        {
            let mut inner = catalog.write();
            let all = Arc::make_mut(&mut inner.parts);
            let at = all.partition_point(|other| other.flushes < part.flushes);
            let is_input = |other: &Arc<Part>| parts.iter().any(|old| Arc::ptr_eq(old, other));
            let first = all.iter().position(is_input).unwrap_or(at);
            all.retain(|other| !is_input(other));
            all.insert(first, Arc::new(part));
        }

        // Readers that still use these files have them open.
        for old in parts.iter().filter(|old| old.path != path) {
            match fs::remove_file(&old.path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// The neighbours to merge next, or a single part with much deleted data.
    fn choose_merge(&self, catalog: &Catalog) -> Option<Vec<Arc<Part>>> {
        let parts = catalog.read().parts.clone();
        let sizes: Vec<Option<u64>> =
            parts.iter().map(|part| (!part.is_damaged()).then_some(part.bytes)).collect();
        if let Some(neighbours) = mergeable_neighbours(&sizes) {
            return Some(parts[neighbours].to_vec());
        }
        let tight = catalog.disk_bytes() > self.settings.disk_bytes_max;
        let is_worth_it = |part: &&Arc<Part>| {
            let dead = part.dead_bytes();
            !part.is_damaged() && (4 * dead >= part.bytes || tight && 20 * dead >= part.bytes)
        };
        let most_dead = parts.iter().filter(is_worth_it).max_by_key(|part| part.dead_bytes());
        most_dead.filter(|part| part.dead_bytes() > 0).map(|part| vec![part.clone()])
    }

    /// How many bytes of runs have to be deleted for the disk limit.
    fn excess_bytes(&self, catalog: &Catalog) -> u64 {
        let limit = self.settings.disk_bytes_max;
        if catalog.disk_bytes() <= limit {
            return 0;
        }
        let parts = catalog.read().parts.clone();
        let alive: u64 = parts.iter().map(|part| part.bytes - part.dead_bytes()).sum();
        alive.saturating_sub(limit / 100 * BELOW_LIMIT_PERCENT)
    }

    fn eviction_step(
        &mut self,
        catalog: &Catalog,
        needed: &Needed,
        mut eviction: Eviction,
    ) -> io::Result<bool> {
        let Some(heads) = eviction.next_runs(catalog, needed) else {
            return Ok(eviction.has_chosen);
        };
        self.delete_runs(catalog, &heads)?;
        self.eviction = Some(eviction);
        Ok(true)
    }

    /// Brings summaries up to date until `until`; returns whether there may be more.
    fn refresh_step(&mut self, catalog: &Catalog, until: Instant) -> bool {
        if std::mem::take(&mut self.has_stale_summaries) {
            self.refresh = Some(Box::new(catalog.current_summaries()));
        }
        let Some(refresh) = &mut self.refresh else { return false };
        for _ in refresh {
            if Instant::now() >= until {
                return true;
            }
        }
        self.refresh = None;
        false
    }

    fn retention_step(
        &mut self,
        catalog: &Catalog,
        needed: &Needed,
        now_ms: u64,
    ) -> io::Result<bool> {
        let now = Instant::now();
        if self.pass.is_none() {
            if self.pass_after.is_some_and(|after| now < after) {
                return Ok(false);
            }
            self.pass_after = Some(now + RETENTION_PASS_INTERVAL);
            self.pass =
                Some(RetentionPass { before: u64::MAX, counts: RetentionCounts::default() });
        }
        let Some(pass) = &mut self.pass else { return Ok(false) };

        let (parts, deleted) = catalog.parts_and_deleted();
        let to = Key::of_run(pass.before.saturating_sub(1));
        let wanted = ScanFilter { backward: true, ..ScanFilter::all(Key::MIN, to, deleted) };
        let mut scan = Scan::<Heads>::begin(wanted, &parts, Vec::new());

        let mut expired: Vec<RunHead> = Vec::new();
        let mut scanned = 0;
        let more = loop {
            if scanned >= HEADS_MAX || expired.len() >= RUNS_MAX {
                break true;
            }
            match scan.next() {
                None => break false,
                Some(ScanItem::Damaged(_)) => {}
                Some(ScanItem::Row(head)) => {
                    scanned += 1;
                    pass.before = head.run.0;
                    if pass.counts.is_expired(&self.settings, &head, now_ms) {
                        expired.push(head);
                    }
                }
            }
        };
        drop(scan);
        if !more {
            self.pass = None;
        }

        needed.take_from(catalog, &mut expired, &mut BTreeSet::new());
        expired.reverse();
        self.delete_runs(catalog, &expired)?;
        Ok(more || self.has_stale_summaries)
    }

    /// Deletes these sorted runs: readers no longer see them, not even after a crash.
    pub(crate) fn delete_runs(&mut self, catalog: &Catalog, heads: &[RunHead]) -> io::Result<u64> {
        if heads.is_empty() {
            return Ok(0);
        }
        let mut runs = Ranges::default();
        for head in heads.iter() {
            runs.insert(head.run.0);
        }
        self.deleted.add(&runs)?;
        note_deleted(catalog, heads);
        self.merge_after = None; // Deleted runs make space for a merge.
        self.has_stale_summaries = true;
        let all = Arc::new(self.deleted.runs.clone());
        let parts = {
            let mut inner = catalog.write();
            inner.deleted = all;
            for head in heads {
                inner.sources.remove(head);
            }
            inner.parts.clone()
        };
        let dead = |part: &Arc<Part>| {
            let dead = part.bytes_of_runs(heads);
            part.dead_bytes.fetch_add(dead, Ordering::Relaxed);
            dead
        };
        Ok(parts.iter().map(dead).sum())
    }
}

/// Raises [`Mark::DELETED_UNTIL`]. A failure must not end a deletion, which may be what frees a full disk.
fn note_deleted(catalog: &Catalog, heads: &[RunHead]) {
    // The looks of watches are never kept, so nobody misses them.
    let is_look = |head: &RunHead| head.profile.labels.iter().any(|(key, _)| key == LOOK_LABEL);
    let missed = heads.iter().filter(|head| !is_look(head));
    let latest_ms = missed.map(|head| head.ended_ms).max().unwrap_or(0);
    if latest_ms > Mark::DELETED_UNTIL.read(&catalog.dir)
        && let Err(error) = Mark::DELETED_UNTIL.write(&catalog.dir, latest_ms)
    {
        tracing::warn!(%error, "cannot note until when runs have been deleted");
    }
}

/// Neighbours of similar size, smallest first, or a group that fills a part. `None` stands for a
/// part that must not be merged.
fn mergeable_neighbours(sizes: &[Option<u64>]) -> Option<std::ops::Range<usize>> {
    let tier = |bytes: u64| (bytes >> 12).max(1).ilog2() / 3;
    for most in 0..=tier(PART_BYTES_MAX) {
        let mut first = 0;
        let mut sum = 0;
        for (at, size) in sizes.iter().enumerate() {
            let Some(size) = size.filter(|size| tier(*size) <= most) else {
                first = at + 1;
                sum = 0;
                continue;
            };
            if sum + size > PART_BYTES_MAX {
                if at - first >= 2 && sum >= PART_BYTES_MAX / 2 {
                    return Some(first..at);
                }
                first = at;
                sum = 0;
            }
            sum += size;
            if at + 1 - first >= MERGE_PARTS {
                return Some(first..at + 1);
            }
        }
    }
    None
}

pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The sizes of the parts after this many flushes of the given size, with merges in between.
    fn parts_after(flushes: u64, bytes: u64) -> Vec<u64> {
        let mut sizes: Vec<u64> = Vec::new();
        for _ in 0..flushes {
            sizes.push(bytes);
            while let Some(some) =
                mergeable_neighbours(&sizes.iter().copied().map(Some).collect::<Vec<_>>())
            {
                assert!(some.len() >= 2);
                let sum = sizes[some.clone()].iter().sum();
                assert!(sum <= PART_BYTES_MAX);
                sizes.splice(some, [sum]);
            }
        }
        sizes
    }

    #[test]
    fn the_number_of_parts_stays_small_for_any_flush_size() {
        for bytes in [400, 5_000, 700_000, 2_200_000, 9 << 20, 17 << 20, 70 << 20] {
            let flushes = (4 << 30) / bytes;
            let parts = parts_after(flushes.min(30_000), bytes);
            let sum: u64 = parts.iter().sum();
            let most = 2 * sum / PART_BYTES_MAX + 40;
            assert!(parts.len() as u64 <= most, "{bytes}: {} parts, {most} at most", parts.len());
        }
    }

    #[test]
    fn a_damaged_part_is_never_merged() {
        let mut sizes = vec![Some(400); 15];
        sizes[7] = None;
        assert_eq!(mergeable_neighbours(&sizes), None);
        sizes.push(Some(400));
        assert_eq!(mergeable_neighbours(&sizes), Some(8..16));
    }
}
