//! The keys of a journal, and the operations on them.
//!
//! ```text
//! /PREFIX/@head                 the cluster, its incarnation and the last entry
//! /PREFIX/@leader               the lock, with the lease of its holder
//! /PREFIX/@nodes/NUMBER         one for each control node that is alive, with its lease
//! /PREFIX/@log/INDEX            an entry, with its record if that is small
//! /PREFIX/@records/INDEX/PART   a large record; a part may go on in PART.01, PART.02, …
//! /PREFIX/@snapshots            which snapshots are complete
//! /PREFIX/@states/ID/PART       a snapshot
//! ```
//!
//! No prefix contains `@`, so journals never share a range, even if one prefix continues another. Numbers have
//! a fixed width, so that keys sort like them.

use std::ops::Range;

use bytes::Bytes;
use etcd_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::request_op::Request;
use etcd_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp};
use journal::Index;

/// The size of the parts of records, and the largest one of a snapshot.
pub(crate) const PART_BYTES: usize = 1 << 20;
/// The size of the pieces in which the part of a record is written, since etcd may have any limit.
pub(crate) const PIECE_BYTES: usize = 64 << 10;

/// Makes the keys under one prefix.
pub(crate) struct Keys {
    root: String,
}

impl Keys {
    pub(crate) fn new(prefix: &str) -> Keys {
        Keys { root: format!("/{prefix}/@") }
    }

    pub(crate) fn head(&self) -> Bytes {
        self.key(format_args!("head"))
    }

    pub(crate) fn lock(&self) -> Bytes {
        self.key(format_args!("leader"))
    }

    /// The head and the lock, and nothing else.
    pub(crate) fn head_and_lock(&self) -> Range<Bytes> {
        self.head()..self.key(format_args!("leader\0"))
    }

    pub(crate) fn node(&self, number: u64) -> Bytes {
        self.key(format_args!("nodes/{number:020}"))
    }

    pub(crate) fn nodes(&self) -> Range<Bytes> {
        self.node(0)..self.key(format_args!("nodes0"))
    }

    pub(crate) fn entry(&self, index: Index) -> Bytes {
        self.key(format_args!("log/{index:020}"))
    }

    pub(crate) fn entries(&self, indexes: Range<Index>) -> Range<Bytes> {
        self.entry(indexes.start)..self.entry(indexes.end)
    }

    pub(crate) fn record_part(&self, index: Index, part: usize) -> Bytes {
        self.key(format_args!("records/{index:020}/{part:06}"))
    }

    /// Readers join all keys up to the next part, so to them it does not matter how a part is cut.
    pub(crate) fn record_piece(&self, index: Index, piece: usize) -> Bytes {
        let in_a_part = PART_BYTES / PIECE_BYTES;
        match (piece / in_a_part, piece % in_a_part) {
            (part, 0) => self.record_part(index, part),
            (part, piece) => self.key(format_args!("records/{index:020}/{part:06}.{piece:02}")),
        }
    }

    pub(crate) fn records(&self, indexes: Range<Index>) -> Range<Bytes> {
        self.record_part(indexes.start, 0)..self.record_part(indexes.end, 0)
    }

    pub(crate) fn snapshots(&self) -> Bytes {
        self.key(format_args!("snapshots"))
    }

    pub(crate) fn state_part(&self, id: u64, part: usize) -> Bytes {
        self.key(format_args!("states/{id:020}/{part:06}"))
    }

    pub(crate) fn states(&self, ids: Range<u64>) -> Range<Bytes> {
        self.state_part(ids.start, 0)..self.state_part(ids.end, 0)
    }

    fn key(&self, name: std::fmt::Arguments<'_>) -> Bytes {
        format!("{}{name}", self.root).into()
    }
}

/// The number at the end of the key of a node or an entry.
pub(crate) fn number(key: &[u8]) -> Option<u64> {
    std::str::from_utf8(key).ok()?.rsplit('/').next()?.parse().ok()
}

pub(crate) fn get(key: Bytes) -> RequestOp {
    get_all(key..Bytes::new())
}

pub(crate) fn get_all(keys: Range<Bytes>) -> RequestOp {
    let range = RangeRequest { key: keys.start, range_end: keys.end, ..RangeRequest::default() };
    RequestOp { request: Some(Request::RequestRange(range)) }
}

pub(crate) fn put(key: Bytes, value: Bytes) -> RequestOp {
    put_leased(key, value, 0)
}

pub(crate) fn put_leased(key: Bytes, value: Bytes, lease: i64) -> RequestOp {
    let put = PutRequest { key, value, lease, ..PutRequest::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

pub(crate) fn delete(key: Bytes) -> RequestOp {
    delete_all(key..Bytes::new())
}

pub(crate) fn delete_all(keys: Range<Bytes>) -> RequestOp {
    let delete = DeleteRangeRequest { key: keys.start, range_end: keys.end, prev_kv: false };
    RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
}

/// Holds if the key has this value; for `None`, if it does not exist.
pub(crate) fn has(key: Bytes, value: Option<Bytes>) -> Compare {
    let (target, expected) = match value {
        Some(value) => (CompareTarget::Value, TargetUnion::Value(value)),
        None => (CompareTarget::Create, TargetUnion::CreateRevision(0)),
    };
    Compare { key, target: target.into(), target_union: Some(expected), ..Compare::default() }
}
