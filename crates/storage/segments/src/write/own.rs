//! The own files of attempts that write more than their share of the segments. The oldest file of
//! an attempt is deleted for the next.
//!
//! They keep a task with much output from filling the segments that a million others share, and
//! from keeping those from being removed. Users usually look for the beginning and the end of an
//! output: the share in the segments preserves the beginning, these files the end.

use std::io;

use model::Attempt;

use super::attempts::OwnFile;
use super::batch_writer::{BatchWriter, FLUSH_BYTES};
use super::disk::OpenMode;
use super::file_buffer::{FileBuffer, FrameContent};
use super::space_level::SpaceLevel;
use crate::frame::{FileId, Header, Kind};
use crate::mark::GapReason;

impl BatchWriter {
    /// Adds a frame to the attempt's newest own file.
    pub(super) fn add_own_frame(
        &mut self,
        header: Header,
        payload: &[u8],
        content: FrameContent,
    ) -> Result<(), GapReason> {
        let attempt = header.attempt;
        let frame_bytes = header.frame_length();
        let bytes_max = self.config.own_file_bytes;
        if let Some((owner, file_buffer)) = &self.own
            && (*owner != attempt || !file_buffer.has_room(frame_bytes, bytes_max))
        {
            self.close_own();
        }

        if let Some(reason) = self.disk_error {
            return Err(reason);
        }
        if self.own.is_none() {
            let file_buffer =
                self.open_own(attempt, frame_bytes).map_err(|error| self.record_error(&error))?;
            self.own = Some((attempt, file_buffer));
        }

        let (_, file_buffer) = self.own.as_mut().expect("it was just opened");
        let offset = file_buffer.push(&header, payload, content);
        let id = file_buffer.id;
        let must_flush = file_buffer.pending() >= FLUSH_BYTES;

        let live = self.live(attempt);
        live.extents.push(id.extent(offset, frame_bytes));
        if header.kind != Kind::Mark
            && let FileId::PerAttempt(_, number) = id
        {
            live.own_file(number, |file| file.bytes += payload.len() as u64);
        }

        if must_flush {
            self.close_own();
            self.check_space();
        }
        Ok(())
    }

    /// Continues the newest file if the frame fits, or creates the next one.
    fn open_own(&mut self, attempt: Attempt, frame_bytes: u64) -> io::Result<FileBuffer> {
        let max = self.config.own_file_bytes;
        let own = self.live(attempt).own.get_or_insert_default();
        let newest = own.files.back().map_or(0, |file| file.number);
        let length = own.length.filter(|length| length + frame_bytes <= max);
        let buffer = std::mem::take(&mut self.spare_own);
        let disk = &*self.disk;
        let dir = &self.config.dir;
        if let Some(length) = length {
            return FileBuffer::reopen(
                disk,
                dir,
                FileId::PerAttempt(attempt, newest),
                length,
                buffer,
            );
        }
        let id = FileId::PerAttempt(attempt, newest + 1);
        let file_buffer = FileBuffer::create(disk, dir, id, OpenMode::Truncate, buffer)?;
        let own = self.live(attempt).own.get_or_insert_default();
        own.length = None;
        own.files.push_back(OwnFile { number: newest + 1, bytes: 0 });
        self.rotate(attempt);
        Ok(file_buffer)
    }

    /// Deletes the oldest files beyond the limit, and one more if the disk is short on space. Their
    /// bytes then count as dropped.
    fn rotate(&mut self, attempt: Attempt) {
        let mut files_max = self.config.own_files.max(1) as usize;
        let live = self.attempts.entry(attempt).or_default();
        let Some(own) = &mut live.own else { return };
        if self.space_level != SpaceLevel::Plenty {
            files_max = files_max.min(own.files.len() - 1).max(1);
        }
        while own.files.len() > files_max {
            let Some(oldest) = own.files.pop_front() else { return };
            live.dropped += oldest.bytes;
            live.extents.forget_own(oldest.number);
            live.unreported.forget_own(oldest.number);
            // If this fails, the file takes up space, but is not read any more.
            let _ = self
                .disk
                .remove(&FileId::PerAttempt(attempt, oldest.number).path(&self.config.dir));
        }
    }

    /// Writes the buffer and closes the file, so that a thousand attempts with much output do not
    /// hold a thousand files open.
    pub(super) fn close_own(&mut self) {
        let Some((attempt, mut file_buffer)) = self.own.take() else { return };
        let flushed = file_buffer.flush(&*self.disk);
        let unusable = flushed.unusable;
        self.apply(file_buffer.id, flushed);
        if let Some(own) = &mut self.live(attempt).own {
            own.length = if unusable { None } else { Some(file_buffer.length()) };
            if file_buffer.length() == 0 {
                // It lacks its header; the next file takes its number.
                own.files.pop_back();
            }
        }
        self.spare_own = file_buffer.into_buffer();
    }
}
