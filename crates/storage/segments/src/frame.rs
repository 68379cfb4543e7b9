//! The format of segments and frames; where and when they are written is decided elsewhere.
//!
//! ```text
//! file    "windlass output" 15 | version 1 | frame | frame | …
//! frame   magic 4 | crc of the header 4 | crc of the payload 4 | length 4 | kind 1 | zero 3 |
//!         number 4 | task 4 | index 4 | run 8 | time_us 8 | position 8 | payload
//! ```
//!
//! Integers are little-endian, checksums are crc32c. The header has a checksum of its own, so that
//! a reader can skip frames of other attempts without reading them. It also covers the file's
//! number and the frame's offset, so that a copy of a frame inside some task's output is never
//! taken for a frame. `position` counts the bytes that the attempt had written before this frame;
//! it shows how much is missing after a gap.

use std::path::{Path, PathBuf};

use model::{Attempt, Element, Outcome, RunId};
use prost::Message as _;
use proto::job;
use proto::supervisor::Extent;

/// The header of every file, for people and tools. Readers rely on the frames alone, whose magic
/// includes the version, so damage to this header loses nothing.
pub(super) const FILE_HEADER: [u8; 16] = *b"windlass output\x01";
/// The length of a frame's header.
pub(super) const FRAME_HEADER: usize = 56;
/// The longest payload, which bounds a reader's memory.
pub(super) const PAYLOAD_MAX: usize = 64 << 10;
/// The first bytes of every frame. After damage, readers search for them.
pub(super) const FRAME_MAGIC: [u8; 4] = [0xf7, b'W', b'f', 0x01];

/// A file of frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum FileId {
    /// A segment, which all attempts share.
    Segment(u32),
    /// A file that belongs to one attempt, numbered from 1.
    PerAttempt(Attempt, u32),
}

impl FileId {
    /// The file that an extent of this attempt refers to.
    pub(super) fn of(attempt: Attempt, extent: &Extent) -> FileId {
        match extent.own_file {
            0 => FileId::Segment(extent.segment),
            number => FileId::PerAttempt(attempt, number),
        }
    }

    /// An extent of this file.
    pub(super) fn extent(self, offset: u64, length: u64) -> Extent {
        match self {
            FileId::Segment(segment) => Extent { own_file: 0, segment, offset, length },
            FileId::PerAttempt(_, own_file) => Extent { own_file, segment: 0, offset, length },
        }
    }

    /// The path of the file, below the output directory.
    pub(super) fn path(self, dir: &Path) -> PathBuf {
        match self {
            FileId::Segment(number) => dir.join(format!("{number:08}.seg")),
            FileId::PerAttempt(attempt, number) => {
                attempt_dir(dir, attempt).join(format!("{number:03}.out"))
            }
        }
    }

    /// The checksum of file and offset, which the checksum of a header continues.
    fn seed(self, offset: u64) -> u32 {
        let (own, number) = match self {
            FileId::Segment(number) => (0, number),
            FileId::PerAttempt(_, number) => (1, number),
        };
        let mut place = [0; 13];
        place[0] = own;
        place[1..5].copy_from_slice(&number.to_le_bytes());
        place[5..].copy_from_slice(&offset.to_le_bytes());
        crc32c::crc32c(&place)
    }
}

/// The directory of an attempt's own files.
pub(super) fn attempt_dir(dir: &Path, attempt: Attempt) -> PathBuf {
    dir.join("own").join(attempt_name(attempt))
}

/// The name of files and directories that belong to an attempt.
pub(super) fn attempt_name(attempt: Attempt) -> String {
    let Element { run, task, index } = attempt.element;
    format!("{run}-{task}-{index}-{}", attempt.number)
}

/// The inverse of [`attempt_name`].
pub(super) fn parse_attempt_name(name: &str) -> Option<Attempt> {
    let mut parts = name.split('-');
    let run = RunId(parts.next()?.parse().ok()?);
    let mut number = || parts.next()?.parse().ok();
    let task = number()?;
    let index = number()?;
    let attempt = number()?;
    let attempt = Attempt { element: Element { run, task, index }, number: attempt };
    Some(attempt).filter(|attempt| attempt_name(*attempt) == name)
}

/// Parses the name of an own file.
pub(super) fn own_number(name: &str) -> Option<u32> {
    name.strip_suffix(".out").filter(|digits| digits.len() >= 3)?.parse().ok()
}

/// Parses the name of a segment.
pub(super) fn segment_number(name: &str) -> Option<u32> {
    name.strip_suffix(".seg").filter(|digits| digits.len() >= 8)?.parse().ok()
}

/// The kind of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Bytes of standard output.
    Stdout = 1,
    /// Bytes of standard error.
    Stderr = 2,
    /// How many bytes are missing here (8 bytes), and a text about it.
    Mark = 3,
    /// An [`End`].
    End = 4,
}

/// The header of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) kind: Kind,
    pub(super) attempt: Attempt,
    pub(super) time_us: u64,
    /// How many bytes the attempt had written before this frame, including dropped ones.
    pub(super) position: u64,
    /// The length of the payload.
    pub(super) length: u32,
    payload_crc: u32,
}

impl Header {
    /// The header for a frame with this payload.
    pub(super) fn new(
        kind: Kind,
        attempt: Attempt,
        time_us: u64,
        position: u64,
        payload: &[u8],
    ) -> Header {
        let length = u32::try_from(payload.len()).expect("payloads are split at PAYLOAD_MAX");
        let payload_crc = crc32c::crc32c(payload);
        Header { kind, attempt, time_us, position, length, payload_crc }
    }

    /// The length of the whole frame.
    pub(super) fn frame_length(&self) -> u64 {
        FRAME_HEADER as u64 + u64::from(self.length)
    }

    /// Encodes the header for this place in `file`.
    pub(super) fn encode(&self, file: FileId, offset: u64) -> [u8; FRAME_HEADER] {
        let mut bytes = [0; FRAME_HEADER];
        let element = self.attempt.element;
        bytes[..4].copy_from_slice(&FRAME_MAGIC);
        bytes[8..12].copy_from_slice(&self.payload_crc.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.length.to_le_bytes());
        bytes[16] = self.kind as u8;
        bytes[20..24].copy_from_slice(&self.attempt.number.to_le_bytes());
        bytes[24..28].copy_from_slice(&element.task.to_le_bytes());
        bytes[28..32].copy_from_slice(&element.index.to_le_bytes());
        bytes[32..40].copy_from_slice(&element.run.0.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.time_us.to_le_bytes());
        bytes[48..56].copy_from_slice(&self.position.to_le_bytes());
        let crc = crc32c::crc32c_append(file.seed(offset), &bytes[8..]);
        bytes[4..8].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes the header at this place in `file`; `None` if there is no valid one.
    pub(super) fn decode(bytes: &[u8; FRAME_HEADER], file: FileId, offset: u64) -> Option<Header> {
        let u32_at = |at: usize| u32::from_le_bytes(array(&bytes[at..at + 4]));
        let u64_at = |at: usize| u64::from_le_bytes(array(&bytes[at..at + 8]));
        if bytes[..4] != FRAME_MAGIC {
            return None;
        }
        let crc = crc32c::crc32c_append(file.seed(offset), &bytes[8..]);
        let length = u32_at(12);
        if u32_at(4) != crc || length as usize > PAYLOAD_MAX {
            return None;
        }
        let kind = match bytes[16] {
            1 => Kind::Stdout,
            2 => Kind::Stderr,
            3 => Kind::Mark,
            4 => Kind::End,
            _ => return None,
        };
        let element = Element { run: RunId(u64_at(32)), task: u32_at(24), index: u32_at(28) };
        let attempt = Attempt { element, number: u32_at(20) };
        Some(Header {
            kind,
            attempt,
            time_us: u64_at(40),
            position: u64_at(48),
            length,
            payload_crc: u32_at(8),
        })
    }

    /// Whether these bytes are the payload that belongs to this header.
    pub(super) fn matches_payload(&self, payload: &[u8]) -> bool {
        payload.len() == self.length as usize && crc32c::crc32c(payload) == self.payload_crc
    }
}

/// Corrects the checksums of the frame that these bytes begin with; `file` and `offset` say where
/// they are. Returns the length of its payload, if the header is complete.
pub(super) fn fix_checksums(bytes: &mut [u8], file: FileId, offset: u64) -> Option<usize> {
    let length = u32::from_le_bytes(array(bytes.get(12..16)?)) as usize % (PAYLOAD_MAX + 1);
    let length = length.min(bytes.len().checked_sub(FRAME_HEADER)?);
    bytes[12..16].copy_from_slice(&(length as u32).to_le_bytes());
    let payload_crc = crc32c::crc32c(&bytes[FRAME_HEADER..FRAME_HEADER + length]);
    bytes[8..12].copy_from_slice(&payload_crc.to_le_bytes());
    let crc = crc32c::crc32c_append(file.seed(offset), &bytes[8..FRAME_HEADER]);
    bytes[4..8].copy_from_slice(&crc.to_le_bytes());
    Some(length)
}

fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().expect("the slice has this length")
}

/// The last frame of an attempt: its outcome, and where all of its output lies.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct End {
    /// Its `output` is left out, because that is the place of this frame.
    #[prost(message, optional, tag = "1")]
    pub(super) outcome: Option<job::Outcome>,
    #[prost(message, repeated, tag = "2")]
    pub(super) extents: Vec<Extent>,
}

impl End {
    /// Encodes the payload of an end frame.
    pub(super) fn payload(outcome: &Outcome, extents: Vec<Extent>) -> Vec<u8> {
        let mut outcome = Outcome { output: None, ..outcome.clone() };
        if outcome.results.bytes() > PAYLOAD_MAX / 2 {
            // The end is only read back if this supervisor dies before it is committed. Without its
            // results the attempt must not count as a success.
            outcome.ending = model::Ending::Gone;
            outcome.results = model::Rare::default();
        }
        let mut end = End { outcome: Some(outcome.into()), extents };
        if end.encoded_len() > PAYLOAD_MAX
            && let Some(job::outcome::Ending::NotStarted(not_started)) =
                end.outcome.as_mut().and_then(|outcome| outcome.ending.as_mut())
        {
            // This is the only field of unlimited length.
            let cut = not_started.why.floor_char_boundary(1024);
            not_started.why.truncate(cut);
        }
        end.encode_to_vec()
    }
}

/// Encodes the payload of a mark: the number of missing bytes, and the text.
pub(super) fn mark_payload(missing_bytes: u64, words: &str) -> Vec<u8> {
    let mut payload = missing_bytes.to_le_bytes().to_vec();
    payload.extend_from_slice(words.as_bytes());
    payload
}

/// Splits the payload of a mark into its number and its text.
pub(super) fn split_mark(payload: &[u8]) -> (u64, &[u8]) {
    match payload.split_at_checked(8) {
        Some((missing, words)) => (u64::from_le_bytes(array(missing)), words),
        None => (0, payload),
    }
}
