//! Sums of what ended runs have reserved and used, so that a report need not read their attempts and jobs.
//!
//! They are a cache, with one file for each block of run heads. A file is named after the content of its
//! block, and the attempts of an ended run never change, so it is never outdated. Runs without a
//! readable file are read as usual. The caller computes the sums, because history does not decode jobs.

pub(crate) mod format;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;

use model::RunId;

pub use format::{JobNames, RunSum, UsageSum};

use crate::block::{Heads, Key, Kind, Meta};
use crate::error::failed;
use crate::part::{Part, Summary};
use crate::ranges::Ranges;
use crate::scan::{Scan, ScanFilter, ScanItem};
use crate::{Error, History, RunFilter, Selection};

const DIR: &str = "sums";
/// Part of each file's name. Raise it when the format or the meaning of a sum changes.
const VERSION: u32 = 3;
/// The sums take what the parts leave of the disk limit, but at least this much of it.
const ROOM_PERCENT_MIN: u64 = 5;

/// Computes the sums of these runs, ordered by run; `None` if it cannot.
pub type SumUp<'a> = &'a mut dyn FnMut(&Selection) -> Option<Vec<(RunId, UsageSum)>>;

impl History {
    /// Offers `accept` the sums of each ended run that overlaps a period. Returns the runs of the
    /// period that it has declined or that have no sums, and the number of damaged blocks.
    pub fn visit_sums(
        &self,
        period_ms: Range<u64>,
        mut accept: impl FnMut(&[RunSum<'_>]) -> bool,
    ) -> (Selection, u64) {
        let filter = RunFilter {
            since_ms: Some(period_ms.start),
            until_ms: Some(period_ms.end),
            ..RunFilter::default()
        };
        let (memory, parts, deleted) = self.heads(0, u64::MAX);
        let lost_entries = self.lost_entries();

        let mut summed_blocks = BTreeSet::new();
        // A crash can leave the same run in two parts.
        let mut seen = Ranges::default();
        let mut remaining = Ranges::default();
        for (part, meta) in parts.iter().flat_map(|part| head_blocks(part)) {
            if part.summary(meta).is_some_and(|summary| !summary.may_match(&filter)) {
                continue;
            }
            let path = self.catalog.dir.join(DIR).join(file_name(meta, lost_entries));
            let Some(raw) = read(&path) else { continue };
            let Some(sums) = format::decode(&raw) else { continue };
            summed_blocks.insert((meta.first, meta.last, meta.crc));

            for of_run in sums.chunk_by(|one, next| one.run == next.run) {
                let RunSum { run: RunId(run), submitted_ms, ended_ms, .. } = of_run[0];
                let overlaps = ended_ms >= period_ms.start && submitted_ms < period_ms.end;
                if !overlaps || deleted.contains(run) || seen.contains(run) {
                    continue;
                }
                seen.insert(run);
                if !accept(of_run) {
                    remaining.insert(run);
                }
            }
        }

        let wanted = ScanFilter {
            block: Box::new(|meta: &Meta| {
                !summed_blocks.contains(&(meta.first, meta.last, meta.crc))
            }),
            summary: Box::new(|summary: &Summary| summary.may_match(&filter)),
            ..ScanFilter::<Heads>::all(Key::MIN, Key::MAX, deleted)
        };
        let mut damaged = 0;
        for item in Scan::begin(wanted, &parts, memory) {
            let ScanItem::Row(head) = item else {
                damaged += 1;
                continue;
            };
            if filter.matches(&head.attributes()) && !seen.contains(head.run.0) {
                remaining.insert(head.run.0);
            }
        }
        (Selection(remaining), damaged)
    }

    /// Writes the missing sums, the latest first and as far as there is room, and removes all other
    /// files. This can take long, and must not be called twice at once.
    pub fn update_sums(&self, sum_up: SumUp<'_>) -> Result<(), Error> {
        let dir = self.catalog.dir.join(DIR);
        let limit = self.maintenance().settings.disk_bytes_max;
        let mut room = limit.saturating_sub(self.disk_bytes()).max(limit / 100 * ROOM_PERCENT_MIN);
        let lost_entries = self.lost_entries();
        let (parts, _) = self.catalog.parts_and_deleted();
        if !dir.exists() {
            fs::create_dir(&dir).map_err(failed(&dir))?;
        }

        let mut kept = BTreeSet::new();
        for (part, meta) in parts.iter().flat_map(|part| head_blocks(part)).rev() {
            if room == 0 {
                break;
            }
            let path = dir.join(file_name(meta, lost_entries));
            if !path.exists()
                && let Some(content) = sum_up_block(part, meta, sum_up)
            {
                write(&path, &content).map_err(failed(&dir))?;
            }
            room = room.saturating_sub(path.metadata().map_or(0, |file| file.len()));
            kept.insert(path);
        }

        for entry in fs::read_dir(&dir).map_err(failed(&dir))? {
            let path = entry.map_err(failed(&dir))?.path();
            if !kept.contains(&path) {
                fs::remove_file(path).map_err(failed(&dir))?;
            }
        }
        Ok(())
    }

    /// How many journal entries were lost with a file. Runs gain attempts when those are filled in.
    fn lost_entries(&self) -> u64 {
        let inner = self.catalog.read();
        inner.durable.last().map_or(0, |last| last - inner.durable.count_in(1, last.max(1)))
    }
}

fn head_blocks(part: &Part) -> impl DoubleEndedIterator<Item = (&Part, &Meta)> {
    part.blocks(Kind::Heads).iter().map(move |meta| (part, meta))
}

fn file_name(heads: &Meta, lost_entries: u64) -> String {
    format!("{}-{}-{:08x}-{lost_entries}.v{VERSION}", heads.first.run, heads.last.run, heads.crc)
}

fn sum_up_block(part: &Part, meta: &Meta, sum_up: SumUp<'_>) -> Option<Vec<u8>> {
    let heads = part.read_rows::<Heads>(meta)?;
    let runs: Selection = heads.iter().rev().map(|head| head.run).collect();

    let mut sums = Vec::new();
    for (run, sum) in sum_up(&runs)? {
        let at = heads.binary_search_by_key(&run, |head| head.run).ok()?;
        sums.push(RunSum::new(&heads[at], sum));
    }
    Some(format::pack(&sums))
}

/// The unpacked content of a file. A damaged one is removed, so that it is written again.
fn read(path: &Path) -> Option<Vec<u8>> {
    let raw = format::unpack(&fs::read(path).ok()?);
    if raw.is_none() {
        let _ = fs::remove_file(path); // It stays unused otherwise.
    }
    raw
}

/// Nothing is synced, since a reader notices what a crash has damaged.
fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    system::durable::write_unsynced(path.with_file_name("new.tmp"), path, content)
}
