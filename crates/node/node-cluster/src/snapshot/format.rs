//! The encoding of the parts of a snapshot file, and the content of its first and last part.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Names the format and its version.
pub(super) const MAGIC: &[u8; 8] = b"WLCLUS01";
/// Size of a part's header.
pub(super) const PART_HEAD: usize = 20;
/// The largest body of a part that is not a chunk.
pub(super) const PART_MAX: usize = 1 << 20;

/// No later version may write a larger part, or older clients cannot save its snapshots.
const LATER_PART_MAX: usize = 64 << 20;

/// The kind of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub(super) enum Kind {
    Head = 1,
    State = 2,
    /// The hash of a list. Its bytes follow.
    List = 3,
    Bytes = 4,
    End = 5,
    /// A piece of what runs need from history. This and the next two exist from level 11 on.
    History = 6,
    /// The hash of a tree. The chunks of its root and list follow, and then those of its files that
    /// no earlier tree has.
    Tree = 7,
    Chunk = 8,
    /// Any other kind, in the snapshot of a later version. It is never written.
    Unknown = 0,
}

/// The header of a part.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartHead {
    crc: u32,
    pub(super) length: usize,
    pub(super) kind: Kind,
}

impl Kind {
    fn of(number: u32) -> Option<Kind> {
        [
            Kind::Head,
            Kind::State,
            Kind::List,
            Kind::Bytes,
            Kind::End,
            Kind::History,
            Kind::Tree,
            Kind::Chunk,
        ]
        .into_iter()
        .find(|kind| *kind as u32 == number)
    }
}

/// Encodes a part. Returns it with its checksum.
pub(super) fn part(kind: Kind, number: u64, body: &[u8], seed: u32) -> (Vec<u8>, u32) {
    let mut out = Vec::with_capacity(PART_HEAD + body.len());
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&(body.len() as u32).to_le_bytes());
    out.extend_from_slice(&number.to_le_bytes());
    out.extend_from_slice(&(kind as u32).to_le_bytes());
    out.extend_from_slice(body);
    let crc = crc32c::crc32c_append(seed, &out[4..]);
    out[..4].copy_from_slice(&crc.to_le_bytes());
    (out, crc)
}

impl PartHead {
    /// Decodes the header of part `number`. `is_newer` allows kinds of later versions.
    pub(super) fn decode(
        head: &[u8; PART_HEAD],
        number: u64,
        is_newer: bool,
    ) -> Result<PartHead, &'static str> {
        let word =
            |at: usize| u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let told = u64::from(word(8)) | u64::from(word(12)) << 32;
        let length = word(4) as usize;
        let kind = Kind::of(word(16)).or(is_newer.then_some(Kind::Unknown));
        let kind = kind.ok_or("a part of an unknown kind")?;
        let length_max = match kind {
            _ if is_newer => LATER_PART_MAX,
            Kind::Chunk => files::CHUNK_BYTES,
            _ => PART_MAX,
        };
        if length > length_max {
            return Err("a part that is too long");
        }
        if told != number {
            return Err("a part with an unexpected number");
        }
        Ok(PartHead { crc: word(0), length, kind })
    }

    /// Returns the checksum if it matches the header and the body.
    pub(super) fn verify(&self, head: &[u8; PART_HEAD], body: &[u8], seed: u32) -> Option<u32> {
        let crc = crc32c::crc32c_append(crc32c::crc32c_append(seed, &head[4..]), body);
        (crc == self.crc).then_some(crc)
    }
}

/// Describes a snapshot. Unknown fields of later versions are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The cluster's id.
    pub cluster_id: Uuid,
    /// The cluster's incarnation.
    pub incarnation: u16,
    /// The last journal entry that the snapshot includes.
    pub index: u64,
    /// When it was taken, in Unix milliseconds.
    pub taken_ms: u64,
    /// The version that took it.
    pub version: String,
    /// The record format level that is needed to read it.
    pub level: u32,
    /// The address of the cluster's journal, if that is in etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal: Option<String>,
}

/// The end part of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct End {
    /// The number of lists in the snapshot.
    pub(crate) lists: u64,
    /// The hashes of lists that a run needs but that were missing or damaged.
    pub(crate) missing: Vec<String>,
}
