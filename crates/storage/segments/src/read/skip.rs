//! Finds a place to start reading in the middle of an attempt's output, without reading what precedes it.
//!
//! It follows the headers of the frames, and never reads or checks their payloads. Only the headers tell how much of
//! each stream precedes a frame, so the way to the end cannot be shortened by a search.

use std::fs::File;
use std::path::Path;

use model::Attempt;
use proto::supervisor::Extent;

use super::scan::{Window, scan_window};
use crate::frame::{FileId, Header, Kind};

/// How much is read for a header. Small frames then share a read.
const WINDOW_BYTES: usize = 4 << 10;

/// The output of an attempt that precedes a frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Skipped {
    /// How many bytes the attempt had written, including missing ones.
    pub position: u64,
    /// How many bytes of standard output are stored.
    pub stdout_bytes: u64,
    /// How many bytes of standard error are stored.
    pub stderr_bytes: u64,
}

/// The extents from the last frame on that leaves at least `last_bytes` of them, and what precedes that frame.
pub(super) fn to_end(
    dir: &Path,
    attempt: Attempt,
    extents: &[Extent],
    last_bytes: u64,
) -> Option<(Skipped, Vec<Extent>)> {
    if total_bytes(extents) <= last_bytes {
        return None;
    }
    from_last_frame(dir, attempt, extents, |_, left_bytes| left_bytes >= last_bytes)
        .filter(|(skipped, _)| skipped.position > 0)
}

/// The extents from the last frame on that begins before `position`. That frame shows a reader that nothing is missing.
pub(super) fn to_position(
    dir: &Path,
    attempt: Attempt,
    extents: &[Extent],
    position: u64,
) -> Option<Vec<Extent>> {
    let is_before = |header: &Header, _| header.position < position;
    let from_extent = |first| from_last_frame(dir, attempt, &extents[first..], is_before);
    (0..extents.len()).rev().find_map(from_extent).map(|(_, rest)| rest)
}

/// Passes the attempt's frames of output for as long as `may_start` holds, which is also told how many bytes of the
/// extents are left. Returns what precedes the last such frame, and the extents from there on.
fn from_last_frame(
    dir: &Path,
    attempt: Attempt,
    extents: &[Extent],
    may_start: impl Fn(&Header, u64) -> bool,
) -> Option<(Skipped, Vec<Extent>)> {
    let mut left_bytes = total_bytes(extents);
    let mut passed = Skipped::default();
    let mut start = None;
    let mut is_beyond = false;

    for (number, extent) in extents.iter().enumerate() {
        let visit = |_: &mut Window, offset: u64, header: &Header| {
            let inside = offset - extent.offset;
            if inside + header.frame_length() > extent.length {
                return Ok(false);
            }
            let is_output = matches!(header.kind, Kind::Stdout | Kind::Stderr);
            if header.attempt != attempt || !is_output || header.position < passed.position {
                return Ok(true);
            }
            is_beyond = !may_start(header, left_bytes.saturating_sub(inside));
            if !is_beyond {
                start = Some((Skipped { position: header.position, ..passed }, number, inside));
                passed.add(header);
            }
            Ok(!is_beyond)
        };

        // A file that is gone or unreadable has no frame to start at. If it matters, the reader marks it.
        let file = FileId::of(attempt, extent);
        let _ = File::open(file.path(dir))
            .and_then(|open| Window::new(file, open, WINDOW_BYTES))
            .and_then(|mut window| scan_window(&mut window, extent.offset, visit));
        if is_beyond {
            break;
        }
        left_bytes = left_bytes.saturating_sub(extent.length);
    }

    let (skipped, number, inside) = start?;
    let mut rest = extents[number..].to_vec();
    rest[0].offset += inside;
    rest[0].length -= inside;
    Some((skipped, rest))
}

impl Skipped {
    fn add(&mut self, header: &Header) {
        let bytes = u64::from(header.length);
        self.position = header.position.saturating_add(bytes);
        if header.kind == Kind::Stdout {
            self.stdout_bytes += bytes;
        } else {
            self.stderr_bytes += bytes;
        }
    }
}

fn total_bytes(extents: &[Extent]) -> u64 {
    extents.iter().map(|extent| extent.length).fold(0, u64::saturating_add)
}
