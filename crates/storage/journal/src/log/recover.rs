//! Opening a log: everything is checked first without changing anything, and only then is interrupted work
//! completed.
//!
//! After a crash only the following may be incomplete: the tail of the last segment above its mark, a purge
//! or truncation whose files are not all deleted yet, and a new segment without entries.

use std::fs::{self, File};
use std::path::Path;

use super::disk::{self, Disk, LockedFile};
use super::error::{DiskError, OpenError};
use super::memory::{Memory, Positions, SegmentOffsets};
use super::options::Options;
use super::segment::{self, Phase, RECORDS_OFFSET, Scan, Segment};
use super::state::State;
use crate::{Index, Member};

/// An opened log.
pub(crate) struct Recovered {
    pub(crate) memory: Memory,
    pub(crate) files: Files,
}

/// The files that the writer works on.
pub(crate) struct Files {
    /// Never empty; entries are appended to the last one.
    pub(crate) segments: Vec<Segment>,
    /// Preallocated space for the next segment, if there is any.
    pub(crate) spare: Option<File>,
    pub(crate) state: State,
    pub(crate) _lock: LockedFile,
}

/// Opens or creates the log.
pub(crate) fn open(options: &Options) -> Result<Recovered, OpenError> {
    let Options { dir, disk, segment_bytes, .. } = options;
    check(options)?;
    disk.create_dir(dir)?;
    let lock = disk::lock(&dir.join("lock"))?;
    let lock = lock.ok_or_else(|| OpenError::InUse { dir: dir.clone() })?;
    let full = |error: DiskError| {
        if error.is_full() {
            OpenError::Full { dir: dir.clone(), bytes: *segment_bytes }
        } else {
            error.into()
        }
    };

    let state = match State::load(dir)? {
        Some(state) => state,
        None => create(options).map_err(|error| match error {
            OpenError::Disk(error) => full(error),
            other => other,
        })?,
    };
    let expected = Member { node: options.node, life: state.life }.number();
    if state.node != expected {
        return Err(OpenError::WrongNode {
            dir: dir.clone(),
            found: state.node,
            requested: expected,
        });
    }
    let mut found = check_and_repair(options, &state).map_err(|error| match error {
        OpenError::Disk(error) => full(error),
        other => other,
    })?;
    let positions = found.positions(&state);
    found.skip_to_purged(disk, dir, *segment_bytes, &state).map_err(full)?;
    // On a full disk the writer tries again later: the node must be able to start, so that space can be
    // freed.
    let spare = match Segment::reuse_or_preallocate(disk, dir, *segment_bytes) {
        Err(error) if !error.is_full() => return Err(error.into()),
        spare => spare.ok(),
    };

    let (segments, segment_offsets) =
        found.read.into_iter().map(|(segment, scan)| with_offsets(segment, scan)).unzip();
    let memory = Memory::new(positions, segment_offsets, options.cache_bytes);
    let files = Files { segments, spare, state, _lock: lock };
    Ok(Recovered { memory, files })
}

fn check(options: &Options) -> Result<(), OpenError> {
    let value = options.segment_bytes;
    match value {
        16_384..=1_073_741_824 => Ok(()),
        _ => Err(OpenError::Setting { name: "segment_bytes", value, range: "16 KiB to 1 GiB" }),
    }
}

/// Checks the segments and completes interrupted work. If the disk is too full for that, the space reserved
/// for the next segment is released first.
fn check_and_repair(options: &Options, state: &State) -> Result<CheckedSegments, OpenError> {
    let Options { dir, disk, segment_bytes, .. } = options;
    match check_segments(dir, state)?.repair(disk, dir, *segment_bytes) {
        Err(error) if error.is_full() => {
            // If there is no reserved space, the second attempt fails like the first.
            let _ = Segment::release_spare(disk, dir);
            Ok(check_segments(dir, state)?.repair(disk, dir, *segment_bytes)?)
        }
        found => Ok(found?),
    }
}

/// Creates the first segment, and then the state file, whose presence marks a complete log.
fn create(options: &Options) -> Result<State, OpenError> {
    let Options { dir, disk, segment_bytes, node, life, .. } = options;
    for first in first_indices(dir)? {
        let segment = Segment::open(dir, first)?;
        if first != 0 || segment.mark.end != RECORDS_OFFSET || segment.scan()?.last.is_some() {
            let found = "the file with the node's vote is missing, but there are records";
            return Err(OpenError::damaged(&dir.join("state"), 0, found));
        }
    }
    let file = Segment::preallocate(disk, dir, *segment_bytes)?;
    Segment::activate(disk, dir, file, 0)?;
    let node = *node;
    let life = *life;
    let node = Member { node, life }.number();
    let state = State { node, life, vote: None, purged: None };
    state.save(disk, dir)?;
    Ok(state)
}

/// The first index of each segment, from the file names.
fn first_indices(dir: &Path) -> Result<Vec<Index>, OpenError> {
    let mut first_indices = Vec::new();
    for entry in fs::read_dir(dir).map_err(DiskError::on("list", dir))? {
        let entry = entry.map_err(DiskError::on("list", dir))?;
        first_indices.extend(entry.file_name().to_str().and_then(segment::parse_name));
    }
    first_indices.sort_unstable();
    Ok(first_indices)
}

/// The segments that were found and passed all checks.
struct CheckedSegments {
    read: Vec<(Segment, Scan)>,
    /// Segments left over from a purge or truncation.
    leftover: Vec<Index>,
}

/// Checks that everything required is there. Changes nothing.
fn check_segments(dir: &Path, state: &State) -> Result<CheckedSegments, OpenError> {
    let first_indices = first_indices(dir)?;
    let begin = state.purged.map_or(0, |purged| purged.index + 1);
    let next = first_indices.partition_point(|first| *first <= begin);
    let Some(start) = next.checked_sub(1) else {
        let found = format!("the segment that holds entry {begin} is missing");
        return Err(OpenError::damaged(&dir.join(segment::name(begin)), 0, found));
    };

    let mut leftover = first_indices[..start].to_vec();
    let mut read: Vec<(Segment, Scan)> = Vec::new();
    for (at, first) in first_indices.iter().enumerate().skip(start) {
        if let Some((before, scan)) = read.last() {
            let next = scan.next(before);
            if next != *first {
                let found =
                    format!("entry {next} comes next, but the next segment begins at {first}");
                return Err(OpenError::damaged(&before.path, scan.end, found));
            }
        }

        let segment = Segment::open(dir, *first)?;
        let is_truncating = segment.mark.phase == Phase::Truncating;
        let scan = if is_truncating { segment.scan_below_mark()? } else { segment.scan()? };
        read.push((segment, scan));
        if is_truncating {
            leftover.extend_from_slice(&first_indices[at + 1..]);
            break;
        }
    }

    if let Some((last, scan)) = read.last()
        && last.mark.phase == Phase::Sealed
    {
        let next = scan.next(last);
        let found = format!("the segment that begins with entry {next} is missing");
        return Err(OpenError::damaged(&dir.join(segment::name(next)), 0, found));
    }
    Ok(CheckedSegments { read, leftover })
}

impl CheckedSegments {
    /// Completes what a crash has interrupted.
    fn repair(mut self, disk: &Disk, dir: &Path, segment_bytes: u64) -> Result<Self, DiskError> {
        // Delete from the end, so that another crash leaves no gap.
        for first in self.leftover.drain(..).rev() {
            disk.remove(&dir.join(segment::name(first)))?;
        }
        disk.sync_dir(dir)?;

        let (last, sealed) = self.read.split_last_mut().expect("a log has a segment");
        for (segment, scan) in sealed {
            if segment.mark.phase != Phase::Sealed {
                segment.set_mark(disk, scan.end, scan.next(segment), Phase::Sealed)?;
                segment.sync(disk)?;
            }
        }

        let (segment, scan) = last;
        report_tail(segment, scan);
        match disk.allocate(&segment.file, &segment.path, segment.capacity.max(segment_bytes)) {
            Ok(()) => segment.capacity = segment.capacity.max(segment_bytes),
            // The segment keeps the size it has.
            Err(error) if error.is_full() => {}
            Err(error) => return Err(error),
        }

        // After a failed sync, the kernel may consider pages clean that exist only in its memory. Writing
        // them again makes them part of the next sync.
        disk.rewrite(&segment.file, &segment.path, segment.mark.end, scan.end)?;
        // Zero everything after the last good record. An intact record may follow a torn one, and would
        // otherwise reappear later.
        disk.wipe(&segment.file, &segment.path, scan.end, segment.capacity)?;
        segment.sync(disk)?;

        segment.set_mark(disk, scan.end, scan.next(segment), Phase::Active)?;
        segment.sync(disk)?;
        Ok(self)
    }

    /// If the purge went beyond the end of the log, continues with a new segment after the purge point.
    fn skip_to_purged(
        &mut self,
        disk: &Disk,
        dir: &Path,
        segment_bytes: u64,
        state: &State,
    ) -> Result<(), DiskError> {
        let (last, scan) = self.read.last().expect("a log has a segment");
        let begin = state.purged.map_or(0, |purged| purged.index + 1);
        if scan.next(last) >= begin {
            return Ok(());
        }
        let file = Segment::preallocate(disk, dir, segment_bytes)?;
        let segment = Segment::activate(disk, dir, file, begin)?;
        for (old, _) in self.read.drain(..).rev() {
            disk.remove(&old.path)?;
        }
        disk.sync_dir(dir)?;
        self.read.push((segment, Scan::default()));
        Ok(())
    }

    fn positions(&self, state: &State) -> Positions {
        let scans = || self.read.iter().map(|(_, scan)| scan);
        let purged = state.purged;
        let written = scans().rev().find_map(|scan| scan.last);
        let unpurged = written.filter(|last| purged.is_none_or(|purged| purged.index < last.index));
        let recorded = scans().filter_map(|scan| scan.committed).max();
        let last = unpurged.or(purged);
        let committed = recorded.max(purged.map(|purged| purged.index));
        let committed = committed.min(last.map(|last| last.index));
        let within = |at: &Index| {
            committed.is_some_and(|committed| *at <= committed)
                && purged.is_none_or(|purged| purged.index < *at)
        };
        let memberships =
            scans().flat_map(|scan| &scan.memberships).copied().filter(within).collect();
        Positions { purged, last, vote: state.vote, committed, memberships }
    }
}

fn report_tail(segment: &Segment, scan: &Scan) {
    if !scan.tail.is_empty() {
        let path = segment.path.display();
        tracing::warn!(
            segment = %path, offset = scan.end, found = scan.tail,
            "the journal's unsynced tail, left by an interrupted write, was cut"
        );
    }
}

fn with_offsets(segment: Segment, scan: Scan) -> (Segment, SegmentOffsets) {
    let segment_offsets = SegmentOffsets {
        first: segment.first,
        path: segment.path.clone(),
        file: segment.file.clone(),
        offsets: scan.offsets,
        end: scan.end,
    };
    (segment, segment_offsets)
}
