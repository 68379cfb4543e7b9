//! The binary format of an entry.
//!
//! ```text
//!  0  crc32c of everything behind it     16  term           40  kind
//!  4  length of the body                 24  node           41  zero
//!  8  index                              32  committed + 1  48  body
//! ```
//!
//! `committed` says how far the log was known to be committed when the record was written. Storing it in the
//! record tells an opened log which part of it is committed, without extra writes. A header of zeros is
//! invalid, so unwritten space marks the end of the log.

use bytes::Bytes;

use crate::{Index, LeaderId, RECORD_BYTES_MAX};

/// The length of the fixed part, in bytes.
pub(crate) const HEADER_BYTES: usize = 48;
/// The longest body: a record or a membership.
pub(crate) const BODY_BYTES_MAX: usize = RECORD_BYTES_MAX;

/// Found instead of a record where nothing has been written.
pub(crate) const ZEROS: &str = "zeros";

/// Identifies an entry: two entries with the same id are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EntryId {
    pub(crate) index: Index,
    pub(crate) leader: LeaderId,
}

/// The type of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The first entry of each leader.
    Blank = 1,
    /// A proposed record.
    Record = 2,
    /// A change of the membership, effective from this entry on.
    Membership = 3,
}

/// One entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) id: EntryId,
    pub(crate) kind: Kind,
    pub(crate) body: Bytes,
}

/// The fixed part of a record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RecordHeader {
    crc: u32,
    pub(crate) len: usize,
    pub(crate) id: EntryId,
    pub(crate) committed: Option<Index>,
    pub(crate) kind: Kind,
}

impl Entry {
    /// Its size on disk, in bytes.
    pub(crate) fn size(&self) -> u64 {
        (HEADER_BYTES + self.body.len()) as u64
    }

    /// Appends the record to `out`.
    pub(crate) fn encode(&self, committed: Option<Index>, out: &mut Vec<u8>) {
        assert!(self.body.len() <= BODY_BYTES_MAX, "the caller has checked the size of the record");
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&(self.body.len() as u32).to_le_bytes());
        out.extend_from_slice(&self.id.index.to_le_bytes());
        out.extend_from_slice(&self.id.leader.term.to_le_bytes());
        out.extend_from_slice(&self.id.leader.node.to_le_bytes());
        out.extend_from_slice(&committed.map_or(0, |index| index + 1).to_le_bytes());
        out.extend_from_slice(&[self.kind as u8, 0, 0, 0, 0, 0, 0, 0]);
        out.extend_from_slice(&self.body);
        let crc = crc32c::crc32c(&out[start + 4..]);
        out[start..start + 4].copy_from_slice(&crc.to_le_bytes());
    }
}

impl RecordHeader {
    /// Parses the fixed part. The error says what is wrong with it.
    pub(crate) fn decode(head: &[u8; HEADER_BYTES]) -> Result<Self, &'static str> {
        if head.iter().all(|byte| *byte == 0) {
            return Err(ZEROS);
        }
        let len = read_u32(head, 4) as usize;
        if len > BODY_BYTES_MAX {
            return Err("a record that is longer than a record can be");
        }
        let kind = match head[40] {
            1 => Kind::Blank,
            2 => Kind::Record,
            3 => Kind::Membership,
            _ => return Err("a record of an unknown kind"),
        };
        let leader = LeaderId { term: read_u64(head, 16), node: read_u64(head, 24) };
        Ok(Self {
            crc: read_u32(head, 0),
            len,
            id: EntryId { index: read_u64(head, 8), leader },
            committed: read_u64(head, 32).checked_sub(1),
            kind,
        })
    }

    /// Whether the stored checksum matches the header and the body.
    pub(crate) fn checksum_matches(&self, head: &[u8; HEADER_BYTES], body: &[u8]) -> bool {
        crc32c::crc32c_append(crc32c::crc32c(&head[4..]), body) == self.crc
    }
}

/// Reads a little-endian `u32` at offset `at`.
pub(crate) fn read_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("a slice of four bytes"))
}

/// Reads a little-endian `u64` at offset `at`.
pub(crate) fn read_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("a slice of eight bytes"))
}
