//! Lists the attempts that have ended with output, in the order in which their ends were written.

use std::path::Path;

use model::{Attempt, OutputRef};

use super::scan::{scan_frames_from, segments};
use crate::frame::{FileId, Kind};

/// The end of an attempt that has output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundEnd {
    /// The attempt.
    pub attempt: Attempt,
    /// Where its end is.
    pub at: OutputRef,
    /// When that was written, Unix microseconds.
    pub time_us: u64,
}

/// At most `limit` ends from `next` on, which is moved past them.
pub(super) fn list(dir: &Path, next: &mut OutputRef, limit: usize) -> Vec<FoundEnd> {
    let mut found = Vec::new();
    let all = segments(dir);
    if all.first().is_some_and(|newest| *newest < next.segment) {
        // The directory was emptied, and the numbers have begun again.
        *next = OutputRef { segment: 0, offset: 0 };
    }
    for segment in all.into_iter().rev() {
        if segment < next.segment || found.len() >= limit {
            continue;
        }
        let from = if segment == next.segment { next.offset } else { 0 };
        // An unreadable segment is skipped.
        let _ = scan_frames_from(dir, FileId::Segment(segment), from, |_, offset, header| {
            if header.kind == Kind::End && header.position > 0 {
                let at = OutputRef { segment, offset };
                found.push(FoundEnd { attempt: header.attempt, at, time_us: header.time_us });
            }
            *next = OutputRef { segment, offset: offset + header.frame_length() };
            Ok(found.len() < limit)
        });
    }
    found
}
