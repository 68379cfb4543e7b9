//! The numbers of segments that retention has removed, so that readers can tell this from a loss.
//! A listed segment that still exists has lost the frames of some owners, and has holes instead.
//!
//! ```text
//! removed    "windlass removed" 16 | version 1 | crc of the list 4 | list
//! ```
//!
//! The list is written before the segments are deleted, and replaced by rename. Segments are
//! removed nearly in order, so a list of ranges stays short. Own files need no list: their
//! directory is deleted as a whole, and only retention does that.

use std::fs;
use std::io;
use std::path::Path;

use prost::Message as _;

use crate::frame::FileId;

/// The name of the file in the output directory.
const NAME: &str = "removed";
const HEADER: [u8; 17] = *b"windlass removed\x01";
/// A longer file is not valid.
const BYTES_MAX: u64 = 64 << 10;
/// Beyond this, neighbouring ranges are merged, including the numbers between them. That is
/// harmless, because a segment is looked up only if something of it is missing.
const RANGES_MAX: usize = 1000;

/// The list.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Removed {
    #[prost(message, repeated, tag = "1")]
    ranges: Vec<Range>,
}

/// A range of segment numbers, both ends included.
#[derive(Clone, Copy, PartialEq, prost::Message)]
struct Range {
    #[prost(uint32, tag = "1")]
    first: u32,
    #[prost(uint32, tag = "2")]
    last: u32,
}

/// Whether retention has removed frames from a file that still exists.
pub(super) fn has_holes(dir: &Path, file: FileId) -> bool {
    matches!(file, FileId::Segment(number) if Removed::read(dir).contains(number))
}

impl Removed {
    /// Reads the list. A damaged one counts as empty; its segments are then reported as missing.
    pub(super) fn read(dir: &Path) -> Removed {
        let path = dir.join(NAME);
        let short = fs::metadata(&path).is_ok_and(|metadata| metadata.len() <= BYTES_MAX);
        let bytes = if short { fs::read(path).unwrap_or_default() } else { Vec::new() };
        Removed::decode_file(&bytes).unwrap_or_default()
    }

    pub(super) fn decode_file(bytes: &[u8]) -> Option<Removed> {
        let (crc, list) = bytes.strip_prefix(&HEADER)?.split_first_chunk()?;
        if u32::from_le_bytes(*crc) != crc32c::crc32c(list) {
            return None;
        }
        Removed::decode(list).ok()
    }

    pub(super) fn write(&self, dir: &Path) -> io::Result<()> {
        let list = self.encode_to_vec();
        let mut bytes = HEADER.to_vec();
        bytes.extend_from_slice(&crc32c::crc32c(&list).to_le_bytes());
        bytes.extend_from_slice(&list);
        system::durable::write_unsynced(dir.join(format!("{NAME}.new")), &dir.join(NAME), &bytes)
    }

    pub(super) fn contains(&self, number: u32) -> bool {
        self.ranges.iter().any(|range| (range.first..=range.last).contains(&number))
    }

    /// Whether one of these segments was removed.
    pub(super) fn has_any(&self, numbers: std::ops::Range<u32>) -> bool {
        let overlaps = |range: &Range| range.first < numbers.end && numbers.start <= range.last;
        self.ranges.iter().any(overlaps)
    }

    pub(super) fn insert(&mut self, number: u32) {
        if self.contains(number) {
            return;
        }
        let at = self.ranges.partition_point(|range| range.last < number);
        self.ranges.insert(at, Range { first: number, last: number });
        for left in [at, at.wrapping_sub(1)] {
            if let Some([one, other]) = self.ranges.get(left..left.saturating_add(2))
                && one.last.checked_add(1) == Some(other.first)
            {
                self.join(left);
            }
        }
        if self.ranges.len() > RANGES_MAX {
            let gaps =
                self.ranges.windows(2).map(|pair| pair[1].first.saturating_sub(pair[0].last));
            let nearest = gaps.enumerate().min_by_key(|(_, gap)| *gap);
            if let Some((left, _)) = nearest {
                self.join(left);
            }
        }
    }

    fn join(&mut self, left: usize) {
        self.ranges[left].last = self.ranges[left + 1].last;
        self.ranges.remove(left + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_become_ranges_and_stay_few() {
        let mut removed = Removed::default();
        for number in [3, 1, 2, 7, 5, u32::MAX, 0, 6, 6] {
            removed.insert(number);
        }
        let ranges: Vec<_> = removed.ranges.iter().map(|range| (range.first, range.last)).collect();
        assert_eq!(ranges, [(0, 3), (5, 7), (u32::MAX, u32::MAX)]);
        let mut removed = Removed::default();
        (0..4000).for_each(|number| removed.insert(number * 3));
        assert_eq!(removed.ranges.len(), RANGES_MAX);
        assert!((0..4000).all(|number| removed.contains(number * 3)));
        assert!(removed.encoded_len() < 32 << 10);
    }

    #[test]
    fn a_damaged_list_counts_as_empty() {
        let dir = tempfile::TempDir::new().unwrap();
        assert_eq!(Removed::read(dir.path()), Removed::default());
        let mut removed = Removed::default();
        for number in [4, 9, 10] {
            removed.insert(number);
        }
        removed.write(dir.path()).unwrap();
        assert_eq!(Removed::read(dir.path()), removed);
        let path = dir.path().join(NAME);
        let good = fs::read(&path).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            fs::write(&path, &bad).unwrap();
            assert_eq!(Removed::read(dir.path()), Removed::default(), "byte {at}");
            fs::write(&path, &good[..at]).unwrap();
            assert_eq!(Removed::read(dir.path()), Removed::default(), "cut to {at}");
        }
    }
}
