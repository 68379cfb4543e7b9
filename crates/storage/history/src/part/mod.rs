//! Parts, the files of history. Each is written once and never changed.
//!
//! ```text
//! cover block | blocks of attempts, spans, jobs, heads, names, each table in order | index block
//! block of summaries | offset of the index 8 | its crc 4 | magic 4
//! ```
//!
//! A part's name has the range of flushes in it: merging `1-1`, `2-2` and `3-3` creates `1-3`,
//! whose existence replaces the others. So there is no separate list of files that could be
//! inconsistent. If the end of a file is damaged or missing, its blocks are found by searching.

mod cache;
mod read;
mod summary;
mod usage;
mod write;

pub(crate) use summary::Summary;
pub(crate) use usage::add_sizes;
pub(crate) use write::Writer;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::block::{Key, Kind, Meta};
use crate::ranges::Ranges;

const SUFFIX: &str = ".part";
const TRAILER_BYTES: u64 = 16;
const TRAILER_MAGIC: [u8; 4] = *b"WHE1";

/// One file of history.
#[derive(Debug)]
pub(crate) struct Part {
    /// The range of flushes in it.
    pub(crate) flushes: Flushes,
    pub(crate) path: PathBuf,
    file: File,
    /// The blocks of each table, in order.
    tables: [Vec<Meta>; Kind::TABLES.len()],
    /// The journal entries whose facts it contains.
    pub(crate) cover: Ranges,
    /// When the first of its runs ended, Unix milliseconds; 0 if unknown.
    pub(crate) oldest_ms: u64,
    pub(crate) bytes: u64,
    /// Something in it cannot be read, so it is not merged.
    damaged: AtomicBool,
    /// The approximate bytes of deleted runs.
    pub(crate) dead_bytes: AtomicU64,
    cached: Mutex<cache::BlockCache>,
    /// The offset of the last block of heads of which only some runs were decoded.
    partly_decoded: AtomicU64,
    /// The summaries that are known. Files of 0.2.0 and earlier have none, so theirs are computed.
    summaries: Mutex<Summaries>,
    /// How often a block was read and decoded.
    pub(crate) blocks_read: AtomicU64,
}

/// Summaries by the offset of their block.
type Summaries = BTreeMap<u64, Arc<Summary>>;

/// The numbers of the first and the last flush in a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Flushes {
    pub(crate) first: u64,
    pub(crate) last: u64,
}

/// The file name for a range of flushes.
pub(crate) fn format_name(flushes: Flushes) -> String {
    format!("{:012}-{:012}{SUFFIX}", flushes.first, flushes.last)
}

/// The range of flushes in a part's file name; `None` for other files.
pub(crate) fn parse_name(name: &str) -> Option<Flushes> {
    let (first, last) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    let number = |text: &str| {
        (!text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())).then(|| text.parse().ok())?
    };
    let flushes = Flushes { first: number(first)?, last: number(last)? };
    (flushes.first <= flushes.last).then_some(flushes)
}

impl Part {
    /// The blocks of a table, in order.
    pub(crate) fn blocks(&self, kind: Kind) -> &[Meta] {
        let at = Kind::TABLES.iter().position(|table| *table == kind);
        at.map_or(&[], |at| &self.tables[at])
    }

    /// The indices of a table's blocks that may contain keys between `from` and `to`.
    pub(crate) fn within(&self, kind: Kind, from: Key, to: Key) -> std::ops::Range<usize> {
        let blocks = self.blocks(kind);
        let first = blocks.partition_point(|meta| meta.last < from);
        let end = blocks.partition_point(|meta| meta.first <= to);
        first..end.max(first)
    }

    pub(crate) fn all_blocks(&self) -> impl Iterator<Item = &Meta> {
        self.tables.iter().flatten()
    }

    /// The summary of a block, if it is known. Its sizes may still include deleted runs.
    pub(crate) fn summary(&self, meta: &Meta) -> Option<Arc<Summary>> {
        self.summaries().get(&meta.offset).cloned()
    }

    fn summaries(&self) -> MutexGuard<'_, Summaries> {
        self.summaries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::Relaxed)
    }

    /// Marks it as damaged; returns whether that was unknown before.
    pub(crate) fn mark_damaged(&self) -> bool {
        !self.damaged.swap(true, Ordering::Relaxed)
    }

    pub(crate) fn dead_bytes(&self) -> u64 {
        self.dead_bytes.load(Ordering::Relaxed).min(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_part_names_are_parsed() {
        for (first, last) in [(1, 12), (u64::MAX, u64::MAX)] {
            let flushes = Flushes { first, last };
            assert_eq!(parse_name(&format_name(flushes)), Some(flushes));
        }
        for other in
            ["merge.tmp", "2-1.part", "-.part", "+1-2.part", "1-2.part.damaged-5", "1.part"]
        {
            assert_eq!(parse_name(other), None, "{other}");
        }
    }
}
