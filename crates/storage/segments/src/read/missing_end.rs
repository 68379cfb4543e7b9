//! Finds the output of attempts that have ended, but whose end frame could not be written.
//!
//! Nothing lists this output, so the segments themselves are searched, from the last one with
//! output of the attempt back to the first. That is slow but rare: it affects only attempts that
//! ran while the disk was filling up.

use std::path::Path;

use model::Attempt;
use proto::supervisor::Extent;

use super::lost;
use super::scan::{scan_frames, scan_frames_from, segments};
use crate::extents::{Extents, SEGMENTS_MAX};
use crate::frame::FileId;

/// The extents of an attempt whose last shared frames are in segment `last`.
pub(super) fn search_back(dir: &Path, attempt: Attempt, last: u32) -> Vec<Extent> {
    let mut shared = Vec::new();
    let all = segments(dir).into_iter().filter(|segment| *segment <= last);
    for segment in all.take(SEGMENTS_MAX) {
        let id = FileId::Segment(segment);
        let mut found = Extents::default();
        let mut begins = false;
        // Unreadable segments are skipped; the reader marks what is missing.
        let _ = scan_frames(dir, id, |_, offset, header| {
            if header.attempt == attempt {
                found.push(id.extent(offset, header.frame_length()));
                begins |= header.position == 0;
            }
            Ok(())
        });
        shared.extend(found.take());
        if begins {
            break;
        }
    }
    lost::all(dir, attempt, shared)
}

/// As [`search_back`], if only the time of the end is known, in Unix microseconds.
pub(super) fn search_by_time(dir: &Path, attempt: Attempt, ended_us: u64) -> Vec<Extent> {
    let began_before = |segment: &u32| {
        let mut first_us = None;
        let _ = scan_frames_from(dir, FileId::Segment(*segment), 0, |_, _, header| {
            first_us = Some(header.time_us);
            Ok(false)
        });
        first_us.is_some_and(|first_us| first_us <= ended_us)
    };
    let all = segments(dir);
    // Frames written together are not sorted by time, so the next segment may hold some too.
    let at = all.iter().position(began_before).map(|at| at.saturating_sub(1));
    search_back(dir, attempt, at.map_or(0, |at| all[at]))
}
