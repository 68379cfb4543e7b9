//! The binary format of a snapshot.
//!
//! ```text
//! header   magic, crc, length of the membership, index, term, node, flags, membership
//! chunk    crc, length, number, bytes        as many as are needed
//! footer   crc, ffffffff, count of chunks, count of bytes
//! ```
//!
//! Every checksum except the first is seeded with that of the header, so a chunk of another snapshot is
//! detected. The footer distinguishes a complete snapshot from one that was truncated between two chunks.
//! Nothing may follow it.

use crate::log::EntryId;
use crate::log::record::{read_u32, read_u64};
use crate::{Index, LeaderId};

/// Identifies the format and its version.
const MAGIC: &[u8; 8] = b"WLSNAP01";
/// The length of the header without the membership, in bytes.
pub(crate) const HEADER_BYTES: usize = 48;
/// The length of a chunk's header, in bytes.
pub(crate) const CHUNK_HEADER_BYTES: usize = 16;
/// The length of the footer after the part it shares with a chunk header, in bytes.
pub(crate) const FOOTER_BODY_BYTES: usize = 8;
/// The maximum size of a chunk.
pub(crate) const CHUNK_BYTES_MAX: usize = 1 << 20;
/// The maximum size of a membership.
pub(crate) const MEMBERSHIP_BYTES_MAX: usize = 1 << 20;
/// Stored as the length of the footer, to tell it from a chunk.
const FOOTER_MARKER: u32 = u32::MAX;
const INSTALLED: u64 = 1;

/// Describes a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SnapshotHeader {
    /// The last entry that the snapshot covers.
    pub(crate) id: EntryId,
    /// The membership as of that entry, serialized by the Raft layer.
    pub(crate) membership: Vec<u8>,
    /// Whether it was received from another node; then this node's log may end before it.
    pub(crate) installed: bool,
}

/// What a chunk header announces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Chunk { len: usize },
    Footer,
}

impl SnapshotHeader {
    /// Returns the encoded header, and its checksum as the seed for the others.
    pub(crate) fn encode(&self) -> (Vec<u8>, u32) {
        assert!(
            self.membership.len() <= MEMBERSHIP_BYTES_MAX,
            "a membership is a few hundred bytes"
        );
        let mut out = MAGIC.to_vec();
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&(self.membership.len() as u32).to_le_bytes());
        let flags = if self.installed { INSTALLED } else { 0 };
        for number in [self.id.index, self.id.leader.term, self.id.leader.node, flags] {
            out.extend_from_slice(&number.to_le_bytes());
        }
        out.extend_from_slice(&self.membership);
        let crc = crc32c::crc32c(&out[12..]);
        out[8..12].copy_from_slice(&crc.to_le_bytes());
        (out, crc)
    }

    /// The length of the membership that follows the fixed part.
    pub(crate) fn membership_len(fixed: &[u8; HEADER_BYTES]) -> Result<usize, &'static str> {
        if !fixed.starts_with(MAGIC) {
            return Err("this is not the beginning of a snapshot");
        }
        let len = read_u32(fixed, 12) as usize;
        if len > MEMBERSHIP_BYTES_MAX {
            return Err("a header that is longer than a header can be");
        }
        Ok(len)
    }

    /// Parses the header, and returns its checksum as the seed for the others.
    pub(crate) fn decode(
        fixed: &[u8; HEADER_BYTES],
        membership: Vec<u8>,
    ) -> Result<(Self, u32), &'static str> {
        let crc = crc32c::crc32c_append(crc32c::crc32c(&fixed[12..]), &membership);
        if crc != read_u32(fixed, 8) {
            return Err("a header whose checksum does not match");
        }
        let flags = read_u64(fixed, 40);
        if flags & !INSTALLED != 0 {
            return Err("a header with a flag that this version does not know");
        }
        let leader = LeaderId { term: read_u64(fixed, 24), node: read_u64(fixed, 32) };
        let id = EntryId { index: read_u64(fixed, 16), leader };
        Ok((Self { id, membership, installed: flags == INSTALLED }, crc))
    }
}

impl Part {
    pub(crate) fn decode(
        head: &[u8; CHUNK_HEADER_BYTES],
        number: u64,
    ) -> Result<Self, &'static str> {
        if read_u64(head, 8) != number {
            return Err("a chunk of another number");
        }
        match read_u32(head, 4) {
            FOOTER_MARKER => Ok(Self::Footer),
            0 => Err("an empty chunk"),
            len if len as usize > CHUNK_BYTES_MAX => {
                Err("a chunk that is longer than a chunk can be")
            }
            len => Ok(Self::Chunk { len: len as usize }),
        }
    }
}

/// Whether the stored checksum matches the rest of the header and the body.
pub(crate) fn checksum_matches(head: &[u8; CHUNK_HEADER_BYTES], body: &[u8], seed: u32) -> bool {
    let crc = crc32c::crc32c_append(seed, &head[4..]);
    crc32c::crc32c_append(crc, body) == read_u32(head, 0)
}

/// Fills in the header of a chunk; `chunk` begins with the space for it.
pub(crate) fn seal_chunk(chunk: &mut [u8], number: u64, seed: u32) {
    let len = (chunk.len() - CHUNK_HEADER_BYTES) as u32;
    seal(chunk, len, number, seed);
}

/// The footer of a snapshot with this many chunks and bytes.
pub(crate) fn footer(chunks: u64, bytes: u64, seed: u32) -> Vec<u8> {
    let mut out = vec![0; CHUNK_HEADER_BYTES + FOOTER_BODY_BYTES];
    out[CHUNK_HEADER_BYTES..].copy_from_slice(&bytes.to_le_bytes());
    seal(&mut out, FOOTER_MARKER, chunks, seed);
    out
}

fn seal(out: &mut [u8], len: u32, number: u64, seed: u32) {
    out[4..8].copy_from_slice(&len.to_le_bytes());
    out[8..16].copy_from_slice(&number.to_le_bytes());
    let crc = crc32c::crc32c_append(seed, &out[4..]);
    out[..4].copy_from_slice(&crc.to_le_bytes());
}

/// The file name of the snapshot at `index`.
pub(crate) fn name(index: Index) -> String {
    format!("{index:020}.snapshot")
}

/// The index of a snapshot, from its file name.
pub(crate) fn parse_name(name: &str) -> Option<Index> {
    name.strip_suffix(".snapshot").filter(|digits| digits.len() == 20)?.parse().ok()
}

/// Whether this is the file name of an unfinished snapshot.
pub(crate) fn is_unfinished(name: &str) -> bool {
    name.strip_suffix(".new").is_some_and(|name| parse_name(name).is_some())
}
