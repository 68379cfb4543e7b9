//! The in-memory part of the log: the position of each entry on disk, and the newest entries themselves.
//!
//! Entries stay in memory at least until they are on disk, and after that while they fit into the cache. So
//! readers that are nearly up to date never have to read from disk.

use std::collections::VecDeque;
use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::record::{Entry, EntryId};
use super::segment::{self, ReadError};
use super::state::Vote;
use crate::Index;
use crate::entry::ReadLimit;

/// Both ends of the log, and its other metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Positions {
    pub(crate) purged: Option<EntryId>,
    /// The last entry; if the log is empty, the last purged one.
    pub(crate) last: Option<EntryId>,
    pub(crate) vote: Option<Vote>,
    /// The log is known to be committed up to here.
    pub(crate) committed: Option<Index>,
    /// The memberships that were already committed when the log was opened.
    pub(crate) memberships: Arc<[Index]>,
}

/// The positions of the entries in one segment.
#[derive(Debug)]
pub(crate) struct SegmentOffsets {
    pub(crate) first: Index,
    pub(crate) path: Arc<Path>,
    pub(crate) file: Arc<File>,
    pub(crate) offsets: Vec<u32>,
    /// The end of the last entry.
    pub(crate) end: u64,
}

/// The position of one entry.
#[derive(Debug)]
pub(crate) struct EntryLocation {
    index: Index,
    path: Arc<Path>,
    file: Arc<File>,
    offset: u32,
}

pub(crate) enum Located {
    Memory(Vec<Entry>),
    /// The positions of the older entries, and the newer entries themselves.
    Disk {
        locations: Vec<EntryLocation>,
        newer: Vec<Entry>,
        epoch: u64,
    },
}

#[derive(Debug)]
pub(crate) struct Memory {
    positions: Positions,
    segments: VecDeque<SegmentOffsets>,
    /// The newest entries, without gaps up to the last one.
    recent: VecDeque<Entry>,
    recent_bytes: usize,
    recent_bytes_max: usize,
    /// Increases with each truncation.
    epoch: u64,
    /// Purged segments whose files still have to be deleted.
    retired: Vec<SegmentOffsets>,
}

impl Memory {
    pub(crate) fn new(
        positions: Positions,
        segments: VecDeque<SegmentOffsets>,
        recent_bytes_max: usize,
    ) -> Self {
        Self {
            positions,
            segments,
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max,
            epoch: 0,
            retired: Vec::new(),
        }
    }

    pub(crate) fn positions(&self) -> Positions {
        self.positions.clone()
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }

    pub(crate) fn note_committed(&mut self, committed: Index) {
        self.positions.committed = self.positions.committed.max(Some(committed));
    }

    pub(crate) fn set_vote(&mut self, vote: Vote) {
        self.positions.vote = Some(vote);
    }

    /// Adds new entries. Fails if they would leave a gap.
    pub(crate) fn extend(&mut self, entries: &[Entry]) -> Result<(), Arc<str>> {
        let mut next = self.positions.last.map(|last| last.index + 1);
        for found in entries.iter().map(|entry| entry.id.index) {
            if next.is_some_and(|next| next != found) {
                return Err(format!("entry {found} would leave a gap in the journal").into());
            }
            next = Some(found + 1);
        }
        for entry in entries {
            self.positions.last = Some(entry.id);
            self.recent_bytes += entry.size() as usize;
            self.recent.push_back(entry.clone());
        }
        Ok(())
    }

    /// Records that entries, starting with `from`, are on disk; from now on they may be evicted from memory.
    pub(crate) fn mark_written(&mut self, from: Index, offsets: &[u32], end: u64) {
        let segment = self.segments.back_mut().expect("there is a segment to write to");
        assert_eq!(
            segment.first + segment.offsets.len() as u64,
            from,
            "entries are written in order"
        );
        segment.offsets.extend_from_slice(offsets);
        segment.end = end;
        let on_disk = from + offsets.len() as u64;
        while self.recent_bytes > self.recent_bytes_max
            && let Some(oldest) = self.recent.front()
            && oldest.id.index < on_disk
        {
            self.recent_bytes -= oldest.size() as usize;
            self.recent.pop_front();
        }
    }

    pub(crate) fn begin_segment(&mut self, segment: SegmentOffsets) {
        self.segments.push_back(segment);
    }

    pub(crate) fn drop_last_segment(&mut self) {
        self.segments.pop_back();
    }

    /// Removes the entries from `from` on from memory. `truncate_offsets` follows once the disk has been
    /// truncated.
    pub(crate) fn truncate(&mut self, from: Index) -> Result<(), ReadError> {
        if self.positions.last.is_none_or(|last| last.index < from) {
            return Ok(());
        }
        let last = self.last_before(from)?;
        self.positions.last = last;
        self.epoch += 1;
        while let Some(newest) = self.recent.back()
            && newest.id.index >= from
        {
            self.recent_bytes -= newest.size() as usize;
            self.recent.pop_back();
        }
        Ok(())
    }

    /// Removes the positions of the entries from `from` on.
    pub(crate) fn truncate_offsets(&mut self, from: Index) {
        if let Some(segment) = self.segments.back_mut() {
            let keep = from.saturating_sub(segment.first) as usize;
            if let Some(end) = segment.offsets.get(keep) {
                segment.end = u64::from(*end);
            }
            segment.offsets.truncate(keep);
        }
    }

    /// Removes the purged entries from memory; the writer drops the segments.
    pub(crate) fn set_purged(&mut self, purged: EntryId) {
        self.positions.purged = Some(purged);
        while let Some(oldest) = self.recent.front()
            && oldest.id.index <= purged.index
        {
            self.recent_bytes -= oldest.size() as usize;
            self.recent.pop_front();
        }
        if self.positions.last.is_none_or(|last| last.index < purged.index) {
            self.positions.last = Some(purged);
        }
    }

    pub(crate) fn retire_first_segment(&mut self) {
        self.retired.extend(self.segments.pop_front());
    }

    pub(crate) fn take_retired(&mut self) -> Vec<SegmentOffsets> {
        std::mem::take(&mut self.retired)
    }

    /// The size of the entries after `after` on disk, in bytes.
    pub(crate) fn bytes_after(&self, after: Index) -> u64 {
        let next = after.saturating_add(1);
        let bytes = |segment: &SegmentOffsets| {
            let begin = match next.checked_sub(segment.first) {
                Some(skip) => segment.offsets.get(skip as usize).map(|offset| u64::from(*offset)),
                None => segment.offsets.first().map(|offset| u64::from(*offset)),
            };
            begin.map_or(0, |begin| segment.end - begin)
        };
        self.segments.iter().map(bytes).sum()
    }

    pub(crate) fn drop_segment_before_last(&mut self) {
        self.segments.remove(self.segments.len().saturating_sub(2));
    }

    /// The offset of an entry within its segment.
    pub(crate) fn offset(&self, at: Index) -> Option<u64> {
        self.location(at).map(|location| location.offset.into())
    }

    pub(crate) fn recent(&self, range: Range<Index>, limit: ReadLimit) -> Option<Vec<Entry>> {
        let range = self.clamp(range);
        if range.is_empty() {
            return Some(Vec::new());
        }
        let oldest = self.recent.front()?.id.index;
        let skip = range.start.checked_sub(oldest)? as usize;
        let len = (range.end - range.start) as usize;
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let first = bytes == 0;
            bytes += entry.size() as usize;
            first || bytes <= limit.bytes
        };
        let entries = self.recent.range(skip..).take(len.min(limit.entries)).take_while(fits);
        Some(entries.cloned().collect())
    }

    pub(crate) fn locate(&self, range: Range<Index>, limit: ReadLimit) -> Located {
        if let Some(entries) = self.recent(range.clone(), limit) {
            return Located::Memory(entries);
        }
        let range = self.clamp(range);
        // Entries that are in memory must be taken from there: after a truncation, their old positions are
        // stale.
        let oldest = self.recent.front().map_or(range.end, |oldest| oldest.id.index);
        let older = range.start..range.end.min(oldest);
        let locations = older.take(limit.entries).map_while(|at| self.location(at)).collect();
        let newer = self.recent(oldest..range.end, limit).unwrap_or_default();
        Located::Disk { locations, newer, epoch: self.epoch }
    }

    fn location(&self, index: Index) -> Option<EntryLocation> {
        let next = self.segments.partition_point(|segment| segment.first <= index);
        let segment = self.segments.get(next.checked_sub(1)?)?;
        let offset = *segment.offsets.get((index - segment.first) as usize)?;
        Some(EntryLocation {
            index,
            path: segment.path.clone(),
            file: segment.file.clone(),
            offset,
        })
    }

    fn clamp(&self, range: Range<Index>) -> Range<Index> {
        let begin = self.segments.front().map_or(0, |segment| segment.first);
        let begin = self.positions.purged.map_or(begin, |purged| purged.index + 1);
        let end = self.positions.last.map_or(0, |last| last.index + 1);
        range.start.max(begin)..range.end.min(end)
    }

    /// The id of the entry before `from`. Truncations are rare, so reading it from disk is fine.
    fn last_before(&self, from: Index) -> Result<Option<EntryId>, ReadError> {
        let Some(before) = from.checked_sub(1) else { return Ok(None) };
        if self.positions.purged.is_some_and(|purged| purged.index >= before) {
            return Ok(self.positions.purged);
        }
        let oldest = self.recent.front().map_or(Index::MAX, |oldest| oldest.id.index);
        if before >= oldest {
            return Ok(self.recent.get((before - oldest) as usize).map(|entry| entry.id));
        }
        self.location(before).map(|location| Ok(location.read()?.id)).transpose()
    }
}

impl EntryLocation {
    fn read(&self) -> Result<Entry, ReadError> {
        segment::read_entry(&self.path, &self.file, self.offset.into(), self.index)
    }
}

/// Reads entries from disk and appends the newer ones, up to `limit`.
pub(crate) fn load(
    locations: &[EntryLocation],
    newer: Vec<Entry>,
    limit: ReadLimit,
) -> Result<Vec<Entry>, ReadError> {
    let mut entries = Vec::with_capacity(locations.len() + newer.len());
    let mut bytes = 0;
    let older = locations.iter().map(EntryLocation::read);
    for entry in older.chain(newer.into_iter().map(Ok)).take(limit.entries) {
        let entry = entry?;
        bytes += entry.size() as usize;
        if bytes > limit.bytes && !entries.is_empty() {
            break;
        }
        entries.push(entry);
    }
    Ok(entries)
}
