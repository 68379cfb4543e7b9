//! Ends of attempts. The last frame of each attempt lists where its output lies.
//!
//! An end is always reported, even if it cannot be written. If the disk refuses it, it is tried
//! once more. After that it is reported with the place of the attempt's last frame that was
//! written, from which the rest can be found by searching.

use model::{Attempt, Outcome, OutputRef};

use super::batch_writer::BatchWriter;
use super::file_buffer::FrameContent;
use super::queue::Written;
use crate::frame::{End, Header, Kind};

impl BatchWriter {
    /// Writes the end frame to the shared segment, after all of the attempt's output.
    pub(super) fn write_end(&mut self, attempt: Attempt, mut outcome: Box<Outcome>) {
        if self.disk_error.is_none()
            && self.attempts.get(&attempt).is_some_and(|live| live.gap.is_some())
        {
            // If this fails, the end itself is refused below, and tried again later.
            let _ = self.write_gap_mark(attempt);
        }
        self.close_own();
        if self.disk_error.is_some() {
            return self.refused_ends.push((attempt, outcome));
        }
        let mut extents = Vec::new();
        let mut position = 0;
        if let Some(live) = self.attempts.get(&attempt) {
            extents = live.extents.as_slice().to_vec();
            position = live.position;
            live.fill_outcome(&mut outcome);
        }
        let payload = End::payload(&outcome, extents);
        let header = Header::new(Kind::End, attempt, outcome.ended_us, position, &payload);
        match self.add_shared_frame(header, &payload, FrameContent::End(outcome.clone())) {
            Ok(_) => self.flush_shared_if_large(),
            Err(_) => self.refused_ends.push((attempt, outcome)),
        }
    }

    /// Tries refused ends once more, without their output, and then reports them in any case.
    pub(super) fn retry_ends(&mut self) {
        if self.refused_ends.is_empty() {
            return;
        }
        self.disk_error = None;
        for (attempt, outcome) in std::mem::take(&mut self.refused_ends) {
            self.write_end(attempt, outcome);
        }
        self.flush_shared();
        for (attempt, outcome) in std::mem::take(&mut self.refused_ends) {
            let written = self.attempts.get(&attempt).map(|live| live.extents.as_slice());
            let last = written.and_then(|all| all.iter().rfind(|extent| extent.own_file == 0));
            let at = last.map(|last| OutputRef { segment: last.segment, offset: last.offset });
            self.finish(attempt, outcome, at);
        }
    }

    pub(super) fn finish(
        &mut self,
        attempt: Attempt,
        mut outcome: Box<Outcome>,
        at: Option<OutputRef>,
    ) {
        self.report_written(attempt);
        outcome.output = None;
        if let Some(live) = self.attempts.remove(&attempt) {
            live.fill_outcome(&mut outcome);
            outcome.output = at;
        }
        self.written.push(Written::Ended { attempt, outcome: *outcome });
    }

    pub(super) fn report_written(&mut self, attempt: Attempt) {
        let Some(live) = self.attempts.get_mut(&attempt) else { return };
        if !live.unreported.is_empty() {
            let extents = live.unreported.take();
            self.written.push(Written::Output { attempt, extents });
        }
    }
}
