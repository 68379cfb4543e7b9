//! Collects the frames for one file in memory, and writes them at once.
//!
//! After a failed write the file must not end in half a frame, nor contain a frame that the writer
//! believes to be lost. So everything after the last frame that counts as written is cut off.

use std::fs::File;
use std::io;
use std::path::Path;

use model::{Attempt, Outcome};

use super::disk::{Disk, OpenMode};
use crate::frame::{FILE_HEADER, FileId, Header};
use crate::mark::GapReason;

/// What a buffered frame stands for once it is written.
pub(super) enum FrameContent {
    /// So many bytes of output.
    Output { bytes: u64, time_us: u64, position: u64 },
    /// The mark for a gap.
    Mark(Gap),
    /// A message that counts as no output.
    Message,
    /// The end of the attempt.
    End(Box<Outcome>),
}

/// Consecutive bytes that were dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    /// How many bytes the attempt had written before them.
    pub(super) position: u64,
    pub(super) time_us: u64,
    pub(super) bytes: u64,
    pub(super) reason: GapReason,
}

/// A frame in the buffer.
pub(super) struct BufferedFrame {
    pub(super) attempt: Attempt,
    /// Its offset in the file.
    pub(super) offset: u64,
    pub(super) length: u64,
    pub(super) content: FrameContent,
}

impl BufferedFrame {
    /// Whether this is output that was lost for the same reason as the gap of the `mark` before it.
    fn is_covered_by(&self, mark: &BufferedFrame, reason: GapReason) -> bool {
        let tells = matches!(mark.content, FrameContent::Mark(gap) if gap.reason == reason);
        tells && matches!(self.content, FrameContent::Output { .. }) && self.attempt == mark.attempt
    }
}

/// The result of a flush.
#[derive(Default)]
pub(super) struct FlushResult {
    pub(super) whole: Vec<BufferedFrame>,
    pub(super) failed: Vec<BufferedFrame>,
    /// Why frames failed.
    pub(super) disk_error: Option<GapReason>,
    /// Nothing more may be written to the file.
    pub(super) unusable: bool,
}

/// An open file, and the frames that have yet to be written to it.
pub(super) struct FileBuffer {
    pub(super) id: FileId,
    file: File,
    /// The length of the file, without the buffer.
    length: u64,
    buffer: Vec<u8>,
    entries: Vec<BufferedFrame>,
}

impl FileBuffer {
    /// Creates a file. Its header is written together with the first frames.
    pub(super) fn create(
        disk: &dyn Disk,
        dir: &Path,
        id: FileId,
        how: OpenMode,
        mut buffer: Vec<u8>,
    ) -> io::Result<FileBuffer> {
        let file = disk.open(&id.path(dir), how)?;
        buffer.clear();
        buffer.extend_from_slice(&FILE_HEADER);
        Ok(FileBuffer { id, file, length: 0, buffer, entries: Vec::new() })
    }

    /// Continues a file after its first `length` bytes.
    pub(super) fn reopen(
        disk: &dyn Disk,
        dir: &Path,
        id: FileId,
        length: u64,
        mut buffer: Vec<u8>,
    ) -> io::Result<FileBuffer> {
        let file = disk.open(&id.path(dir), OpenMode::Existing)?;
        buffer.clear();
        Ok(FileBuffer { id, file, length, buffer, entries: Vec::new() })
    }

    /// The length of the file including the buffer.
    pub(super) fn length(&self) -> u64 {
        self.length + self.buffer.len() as u64
    }

    /// How many bytes are buffered.
    pub(super) fn pending(&self) -> usize {
        self.buffer.len()
    }

    /// Whether another frame keeps the file within `bytes_max`. The first frame always fits.
    pub(super) fn has_room(&self, frame_bytes: u64, bytes_max: u64) -> bool {
        let length = self.length();
        length <= FILE_HEADER.len() as u64 || length + frame_bytes <= bytes_max
    }

    /// Adds a frame; returns its offset.
    pub(super) fn push(&mut self, header: &Header, payload: &[u8], content: FrameContent) -> u64 {
        let offset = self.length();
        self.buffer.extend_from_slice(&header.encode(self.id, offset));
        self.buffer.extend_from_slice(payload);
        self.entries.push(BufferedFrame {
            attempt: header.attempt,
            offset,
            length: header.frame_length(),
            content,
        });
        offset
    }

    /// Writes the buffer.
    pub(super) fn flush(&mut self, disk: &dyn Disk) -> FlushResult {
        let entries = std::mem::take(&mut self.entries);
        let (done, result) = self.write(disk);
        let end = self.length + done as u64;
        let Err(error) = result else {
            self.length = end;
            self.buffer.clear();
            return FlushResult { whole: entries, ..FlushResult::default() };
        };

        let reason = reason(&error);
        let mut split = entries.partition_point(|entry| entry.offset + entry.length <= end);
        // A full disk often has room for a mark, but not for the output after it. Dropping such a
        // mark as well allows a single one later for the whole gap.
        while split > 0
            && entries
                .get(split)
                .is_some_and(|next| next.is_covered_by(&entries[split - 1], reason))
        {
            split -= 1;
        }
        let mut whole = entries;
        let failed = whole.split_off(split);

        // Without a complete frame the file stays as it was; a new file then lacks even its header.
        let keep = whole.last().map_or(self.length, |last| last.offset + last.length);
        let cut = disk.truncate(&self.file, keep);
        self.length = keep;
        self.buffer.clear();
        let unusable = keep == 0 || cut.is_err() || reason != GapReason::Full;
        FlushResult { whole, failed, disk_error: Some(reason), unusable }
    }

    fn write(&self, disk: &dyn Disk) -> (usize, io::Result<()>) {
        let mut done = 0;
        while done < self.buffer.len() {
            match disk.write_at(&self.file, &self.buffer[done..], self.length + done as u64) {
                Ok(0) => return (done, Err(io::ErrorKind::WriteZero.into())),
                Ok(written) => done += written,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return (done, Err(error)),
            }
        }
        (done, Ok(()))
    }

    /// Closes the file, and returns the buffer for reuse.
    pub(super) fn into_buffer(self) -> Vec<u8> {
        self.buffer
    }
}

/// Translates an error of the disk into the reason that a mark gives.
pub(super) fn reason(error: &io::Error) -> GapReason {
    match error.kind() {
        io::ErrorKind::StorageFull
        | io::ErrorKind::QuotaExceeded
        | io::ErrorKind::FileTooLarge
        | io::ErrorKind::WriteZero => GapReason::Full,
        _ => GapReason::Failed(error.raw_os_error().unwrap_or(libc::EIO)),
    }
}
