//! How far somebody has read all output of a node, in a form that can be stored.

use std::collections::BTreeMap;

use model::Attempt;
use prost::Message as _;

use super::reader::ReadPosition;

/// A place in all output of a node. The default is its beginning.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Cursor {
    pub(super) segment: FilePlace,
    /// The time of the first frame of that segment. A power failure can take the newest segment
    /// away, and the next one then has the same number.
    pub(super) first_us: u64,
    /// The time of the last frame that was read from a segment.
    pub(super) last_us: u64,
    /// The attempts of which output was read, but no end.
    pub(super) attempts: BTreeMap<Attempt, Progress>,
    /// Which of them has its own files read first, so that one that writes without end leaves
    /// room for the others. It is not stored.
    pub(super) turn: usize,
}

/// A place in a sequence of numbered files.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct FilePlace {
    #[prost(uint32, tag = "1")]
    pub(super) number: u32,
    /// Where the next frame begins.
    #[prost(uint64, tag = "2")]
    pub(super) offset: u64,
    /// How much of the file was searched, which is more if it ends in half a frame.
    #[prost(uint64, tag = "3")]
    pub(super) searched: u64,
}

/// How far one attempt was read.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Progress {
    pub(super) position: ReadPosition,
    /// The last segment with a frame of it.
    pub(super) segment: u32,
    pub(super) own: FilePlace,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Stored {
    #[prost(message, required, tag = "1")]
    segment: FilePlace,
    #[prost(uint64, tag = "2")]
    first_us: u64,
    #[prost(uint64, tag = "3")]
    last_us: u64,
    #[prost(message, repeated, tag = "4")]
    attempts: Vec<StoredProgress>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StoredProgress {
    #[prost(message, required, tag = "1")]
    attempt: proto::job::Attempt,
    #[prost(uint64, tag = "2")]
    bytes: u64,
    #[prost(uint32, tag = "3")]
    marks: u32,
    #[prost(uint32, tag = "4")]
    segment: u32,
    #[prost(message, required, tag = "5")]
    own: FilePlace,
}

impl Cursor {
    /// The cursor as bytes, without a checksum.
    pub fn to_bytes(&self) -> Vec<u8> {
        let stored = |(attempt, progress): (&Attempt, &Progress)| {
            let Progress { position: ReadPosition { bytes, marks }, segment, own } = *progress;
            StoredProgress { attempt: (*attempt).into(), bytes, marks, segment, own }
        };
        let Cursor { segment, first_us, last_us, .. } = *self;
        let attempts = self.attempts.iter().map(stored).collect();
        Stored { segment, first_us, last_us, attempts }.encode_to_vec()
    }

    /// The inverse of [`Cursor::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<Cursor> {
        let Stored { segment, first_us, last_us, attempts } = Stored::decode(bytes).ok()?;
        let progress = |StoredProgress { attempt, bytes, marks, segment, own }| {
            let position = ReadPosition { bytes, marks };
            (Attempt::from(attempt), Progress { position, segment, own })
        };
        let attempts = attempts.into_iter().map(progress).collect();
        Some(Cursor { segment, first_us, last_us, attempts, turn: 0 })
    }
}

impl FilePlace {
    /// The beginning of a file.
    pub(super) fn start_of(number: u32) -> FilePlace {
        FilePlace { number, offset: 0, searched: 0 }
    }

    /// How many bytes of a file with this number and length lie beyond this place.
    pub(super) fn unread(self, number: u32, length: u64) -> u64 {
        match number.cmp(&self.number) {
            std::cmp::Ordering::Less => 0,
            std::cmp::Ordering::Equal => length.saturating_sub(self.searched),
            std::cmp::Ordering::Greater => length,
        }
    }
}
