//! What the writer knows of each live attempt: how much it wrote, where that lies, and what was
//! lost.
//!
//! Each byte of an attempt counts either as kept or as dropped. The numbers go into the outcome.
//! They change when a frame is buffered, and are rolled back if the disk refuses it.

use std::collections::VecDeque;

use model::Outcome;

use super::file_buffer::{BufferedFrame, FrameContent, Gap};
use crate::extents::Extents;
use crate::frame::FileId;
use crate::mark::GapReason;

/// A file that belongs to one attempt.
#[derive(Debug)]
pub(super) struct OwnFile {
    pub(super) number: u32,
    /// How many bytes of output it holds.
    pub(super) bytes: u64,
}

/// The attempt's own files, oldest first.
#[derive(Debug, Default)]
pub(super) struct OwnFiles {
    pub(super) files: VecDeque<OwnFile>,
    /// The length of the newest file; `None` if it must not be continued.
    pub(super) length: Option<u64>,
}

/// A live attempt that has written something.
#[derive(Debug, Default)]
pub(super) struct LiveAttempt {
    /// How many bytes it has written, including dropped ones.
    pub(super) position: u64,
    /// How many of them were dropped.
    pub(super) dropped: u64,
    /// How many of them lie in shared segments.
    pub(super) shared_bytes: u64,
    /// Bytes dropped since the last frame. The next frame is a mark for them.
    pub(super) gap: Option<Gap>,
    /// All of its frames, buffered or written.
    pub(super) extents: Extents,
    /// Written frames that have not been reported yet.
    pub(super) unreported: Extents,
    /// Its own files, once it has written more than its share of the segments.
    pub(super) own: Option<OwnFiles>,
}

impl LiveAttempt {
    /// Counts bytes as dropped, at the attempt's current position.
    pub(super) fn drop_bytes(&mut self, time_us: u64, bytes: u64, reason: GapReason) {
        let gap = Gap { position: self.position, time_us, bytes, reason };
        self.position += bytes;
        self.dropped += bytes;
        self.add_gap(gap);
    }

    /// Undoes the accounting of a buffered frame that could not be written.
    pub(super) fn roll_back(&mut self, file: FileId, entry: BufferedFrame, reason: GapReason) {
        self.extents.cut(file.extent(entry.offset, 0));
        match entry.content {
            FrameContent::Output { bytes, time_us, position } => {
                match file {
                    FileId::Segment(_) => self.shared_bytes -= bytes,
                    FileId::PerAttempt(_, number) => {
                        self.own_file(number, |file| file.bytes -= bytes)
                    }
                }
                self.dropped += bytes;
                self.add_gap(Gap { position, time_us, bytes, reason });
            }
            FrameContent::Mark(gap) => self.add_gap(gap),
            FrameContent::Message | FrameContent::End(_) => {}
        }
    }

    /// Updates the record of one of the attempt's own files.
    pub(super) fn own_file(&mut self, number: u32, change: impl FnOnce(&mut OwnFile)) {
        let mut files = self.own.iter_mut().flat_map(|own| own.files.iter_mut());
        if let Some(file) = files.find(|file| file.number == number) {
            change(file);
        }
    }

    /// Writes the attempt's counters into its outcome.
    pub(super) fn fill_outcome(&self, outcome: &mut Outcome) {
        outcome.output_bytes = self.position;
        outcome.output_dropped_bytes = self.dropped;
    }

    /// Adds a gap to the one that waits for its mark. Frames are written in order, so everything
    /// lost since the last written frame is consecutive.
    pub(super) fn add_gap(&mut self, gap: Gap) {
        self.gap = Some(match self.gap {
            None => gap,
            Some(before) => Gap {
                position: before.position.min(gap.position),
                time_us: before.time_us.min(gap.time_us),
                bytes: before.bytes + gap.bytes,
                reason: before.reason,
            },
        });
    }
}
