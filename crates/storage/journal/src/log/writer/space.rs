//! How the writer manages disk space. It reserves space for the next segment, gives that up when something
//! smaller needs it, and waits if there is none.

use super::Writer;
use crate::Index;
use crate::log::error::DiskError;
use crate::log::memory::SegmentOffsets;
use crate::log::options::Options;
use crate::log::record::Entry;
use crate::log::segment::{Phase, RECORDS_OFFSET, Segment};

/// The number of requests between two attempts to reserve space for the next segment.
const SPARE_RETRY_AFTER: u32 = 256;

impl Writer {
    /// Runs `work`, and repeats it while the disk is full. After a failed sync, the kernel may consider pages
    /// clean that exist only in its memory. So `work` must write everything it syncs, and the last mark is
    /// written again before each retry.
    pub(super) fn retry_while_full(
        &mut self,
        mut work: impl FnMut(&mut Self) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        if !self.options.disk.waits_for_space() {
            return work(self);
        }
        let disk_full_retry = self.disk_full_retry.clone();
        let disk = self.options.disk.clone();
        let mut is_retry = false;
        disk_full_retry.run(|| {
            if std::mem::replace(&mut is_retry, true) {
                self.last().write_mark(&disk)?;
            }
            work(self)
        })
    }

    /// Starts a new segment with `entry`. All earlier entries are already on disk.
    pub(super) fn rotate(&mut self, entry: &Entry) -> Result<(), DiskError> {
        let first = entry.id.index;
        let room = RECORDS_OFFSET + entry.size();
        self.retry_while_full(|writer| writer.begin_segment(first, room))?;
        let at = self.files.segments.len() - 2;
        let old = &self.files.segments[at];
        if old.mark.end == RECORDS_OFFSET {
            // Nothing was ever written to the old segment. Either it was too small, and the new one has
            // already taken over its name, or the log continues at a different index, which happens only
            // after a purge.
            let old = self.files.segments.remove(at);
            self.memory().drop_segment_before_last();
            if old.first != entry.id.index {
                self.options.disk.remove(&old.path)?;
            }
            return self.retry_while_full(Self::sync_dir);
        }
        let end = old.mark.end;
        let next = old.mark.next;
        self.mark(at, end, next, Phase::Sealed)
    }

    /// Updates the mark of a segment and makes it durable.
    pub(super) fn mark(
        &mut self,
        at: usize,
        end: u64,
        next: Index,
        phase: Phase,
    ) -> Result<(), DiskError> {
        self.retry_while_full(|writer| {
            let disk = &writer.options.disk;
            let segment = &mut writer.files.segments[at];
            segment.set_mark(disk, end, next, phase)?;
            segment.sync(disk)
        })
    }

    pub(super) fn sync_dir(&mut self) -> Result<(), DiskError> {
        self.options.disk.sync_dir(&self.options.dir)
    }

    pub(super) fn begin_segment(&mut self, first: Index, room: u64) -> Result<(), DiskError> {
        let Options { disk, dir, segment_bytes, .. } = &self.options;
        if room > *segment_bytes {
            // The spare file is too small.
            self.files.spare = None;
        }
        let file = match self.files.spare.take() {
            Some(file) => file,
            None => Segment::preallocate(disk, dir, room.max(*segment_bytes))?,
        };
        let segment = Segment::activate(disk, dir, file, first)?;

        let segment_offsets = SegmentOffsets {
            first,
            path: segment.path.clone(),
            file: segment.file.clone(),
            offsets: Vec::new(),
            end: RECORDS_OFFSET,
        };
        self.memory().begin_segment(segment_offsets);
        self.files.segments.push(segment);
        self.spare_retry_in = 0;
        Ok(())
    }

    /// Reserves space for the next segment in advance, so that a full disk is reported while the current one
    /// still has space.
    pub(super) fn ensure_spare(&mut self) {
        if self.files.spare.is_some() || self.failed.borrow().is_some() {
            return;
        }
        if self.spare_retry_in > 0 {
            self.spare_retry_in -= 1;
            return;
        }
        let Options { disk, dir, segment_bytes, .. } = &self.options;
        match Segment::preallocate(disk, dir, *segment_bytes) {
            Ok(file) => {
                self.files.spare = Some(file);
                self.warned = false;
            }
            Err(error) => {
                if !std::mem::replace(&mut self.warned, true) {
                    let reason = error.reason();
                    tracing::warn!(%reason, "no space for the journal's next segment, which it will need soon");
                }
                self.spare_retry_in = SPARE_RETRY_AFTER;
            }
        }
    }

    /// Releases the space reserved for the next segment. Returns whether there was any.
    pub(super) fn release_spare(&mut self) -> Result<bool, DiskError> {
        if self.files.spare.take().is_none() {
            return Ok(false);
        }
        Segment::release_spare(&self.options.disk, &self.options.dir).map(|()| true)
    }
}
