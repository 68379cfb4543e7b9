//! The values of a journal's keys. Entries are binary; the rest is JSON, for those who look with `etcdctl`.
//!
//! Transactions compare the JSON as bytes, so a change of its fields needs a new [`FORMAT`].

use bytes::{Buf, BufMut, Bytes};
use etcd_api::mvccpb::KeyValue;
use journal::{Index, LeaderId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::keys;

/// The version of this layout.
const FORMAT: u32 = 1;
/// The largest record that is stored in its entry.
const INLINE_BYTES_MAX: usize = 32 << 10;
/// How many entries are read at once. With the size above, this limits the answer.
pub(crate) const PAGE_ENTRIES: u64 = 256;
const ENTRY_HEADER_BYTES: usize = 36;

/// The end of the journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    format: u32,
    pub(crate) cluster: u128,
    pub(crate) incarnation: u64,
    pub(crate) term: u64,
    pub(crate) index: Index,
    /// A checksum of all entries so far. It tells two journals apart that have reached the same index.
    pub(crate) hash: u32,
    /// The size of all entries so far, including the deleted ones.
    pub(crate) bytes: u64,
    pub(crate) condition: Condition,
}

/// Whether a journal may be appended to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Condition {
    Open,
    /// A node has seen entries that are not there any more.
    LostEntries,
    /// A restore is creating the journal.
    Creating,
    /// A restore is replacing the journal, which can still be read.
    Replacing,
}

impl Head {
    pub(crate) fn new(cluster: u128, incarnation: u64) -> Head {
        let condition = Condition::Open;
        Head {
            format: FORMAT,
            cluster,
            incarnation,
            term: 0,
            index: 0,
            hash: 0,
            bytes: 0,
            condition,
        }
    }

    /// The head, if the range that was read has one.
    pub(crate) fn read(found: &[KeyValue]) -> Result<Option<Head>, Error> {
        match decode::<Head>(found)? {
            Some(Head { format, .. }) if format != FORMAT => {
                Err(Error::damaged(format!("it has format {format}")))
            }
            head => Ok(head),
        }
    }

    pub(crate) fn with(self, condition: Condition) -> Head {
        Head { condition, ..self }
    }

    /// Moves on by one entry, and returns it.
    pub(crate) fn append(&mut self, leader: LeaderId, record: &Bytes) -> Entry {
        let checksum = crc32c::crc32c(record);
        let chained = [leader.term, leader.node, checksum.into()].map(u64::to_be_bytes);
        self.term = leader.term;
        self.index += 1;
        self.hash = crc32c::crc32c_append(self.hash, chained.as_flattened());
        self.bytes += (ENTRY_HEADER_BYTES + record.len()) as u64;
        Entry {
            index: self.index,
            leader,
            hash: self.hash,
            bytes: self.bytes,
            checksum,
            record_bytes: record.len(),
            inline: (record.len() <= INLINE_BYTES_MAX).then(|| record.clone()),
        }
    }
}

/// An entry as it is stored.
pub(crate) struct Entry {
    pub(crate) index: Index,
    pub(crate) leader: LeaderId,
    /// As in the head after this entry.
    pub(crate) hash: u32,
    /// As in the head after this entry.
    pub(crate) bytes: u64,
    checksum: u32,
    pub(crate) record_bytes: usize,
    /// The record, unless it is stored in parts.
    pub(crate) inline: Option<Bytes>,
}

impl Entry {
    pub(crate) fn encode(&self) -> Bytes {
        let inline = self.inline.as_deref().unwrap_or_default();
        let mut value = Vec::with_capacity(ENTRY_HEADER_BYTES + inline.len());
        value.put_u64(self.leader.term);
        value.put_u64(self.leader.node);
        value.put_u64(self.bytes);
        value.put_u32(self.hash);
        value.put_u32(self.checksum);
        value.put_u32(self.record_bytes as u32);
        value.put_slice(inline);
        value.into()
    }

    pub(crate) fn decode(found: &KeyValue) -> Result<Entry, Error> {
        let mut value = found.value.clone();
        if value.len() < ENTRY_HEADER_BYTES {
            return Err(unreadable(found));
        }

        let index = keys::number(&found.key).ok_or_else(|| unreadable(found))?;
        let leader = LeaderId { term: value.get_u64(), node: value.get_u64() };
        let bytes = value.get_u64();
        let hash = value.get_u32();
        let checksum = value.get_u32();
        let record_bytes = value.get_u32() as usize;
        let inline = (record_bytes <= INLINE_BYTES_MAX).then_some(value);
        let entry = Entry { index, leader, hash, bytes, checksum, record_bytes, inline };

        match &entry.inline {
            Some(record) if !entry.is_of(record) => Err(unreadable(found)),
            _ => Ok(entry),
        }
    }

    /// Whether this is the entry's record, complete and undamaged.
    pub(crate) fn is_of(&self, record: &[u8]) -> bool {
        record.len() == self.record_bytes && crc32c::crc32c(record) == self.checksum
    }
}

/// A [`LeaderId`] as it is stored, in the lock and with snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Leader {
    term: u64,
    node: u64,
}

impl From<LeaderId> for Leader {
    fn from(LeaderId { term, node }: LeaderId) -> Leader {
        Leader { term, node }
    }
}

impl From<Leader> for LeaderId {
    fn from(Leader { term, node }: Leader) -> LeaderId {
        LeaderId { term, node }
    }
}

/// The value of the lock while `leader` holds it.
pub(crate) fn lock(leader: LeaderId) -> Bytes {
    encode(&Leader::from(leader))
}

/// The snapshots of a journal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Snapshots {
    /// The id of the last one that was begun. Only that one can still be written.
    pub(crate) begun: u64,
    pub(crate) newest: Option<StoredSnapshot>,
    pub(crate) older: Option<StoredSnapshot>,
}

/// A complete snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredSnapshot {
    pub(crate) id: u64,
    /// The last entry that it covers.
    pub(crate) index: Index,
    /// The leader that wrote that entry.
    pub(crate) leader: Leader,
    /// [`Head::bytes`] after that entry.
    pub(crate) log_bytes: u64,
    pub(crate) parts: usize,
    pub(crate) checksum: u32,
}

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("it has only numbers and names").into()
}

/// The value of the first key, if there is one.
pub(crate) fn decode<T: DeserializeOwned>(found: &[KeyValue]) -> Result<Option<T>, Error> {
    let decode = |one: &KeyValue| serde_json::from_slice(&one.value).map_err(|_| unreadable(one));
    found.first().map(decode).transpose()
}

fn unreadable(found: &KeyValue) -> Error {
    Error::damaged(format!("the key `{}` has an unknown value", found.key.escape_ascii()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_form_does_not_change() {
        let (mut head, leader) = (Head::new(u128::MAX, 2), LeaderId { term: 3, node: 4 });
        let entry = head.append(leader, &Bytes::from("123456789"));
        let expected = format!(
            r#"{{"format":1,"cluster":{},"incarnation":2,"term":3,"index":1,"hash":{},"bytes":45,"condition":"open"}}"#,
            u128::MAX,
            head.hash
        );
        assert_eq!(encode(&head), expected);
        assert_eq!(lock(leader), r#"{"term":3,"node":4}"#);
        let value = entry.encode();
        assert_eq!(value[..24], *[3u64, 4, 45].map(u64::to_be_bytes).as_flattened());
        assert_eq!(value[28..], *b"\xe3\x06\x92\x83\0\0\0\x09123456789");
    }

    #[test]
    fn a_record_that_is_cut_or_changed_is_refused() {
        let value = Head::new(1, 1).append(LeaderId::default(), &Bytes::from("record")).encode();
        let key = keys::Keys::new("p").entry(1);
        let decode =
            |value| Entry::decode(&KeyValue { key: key.clone(), value, ..KeyValue::default() });
        assert_eq!(decode(value.clone()).unwrap().inline.unwrap(), "record");
        assert!((0..value.len()).all(|end| decode(value.slice(..end)).is_err()));
        assert!(decode([&value[..ENTRY_HEADER_BYTES], b"recorD"].concat().into()).is_err());
    }
}
