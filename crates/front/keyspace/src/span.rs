//! A span: neighbouring keys that differ only in the ordinal of their element. A million equal
//! elements are one span below `/task/` and one below `/task/status/`.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;
use model::NodeId;
use state_machine::keyspace::Key;

use crate::value::Elements;

/// Which keys a span has, and their values.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Content {
    /// `/task/ID`
    Task(Arc<Elements>),
    /// `/task/status/…/ID`
    Status(Arc<Elements>),
    /// `/node/ID`, with the ordinal 0.
    Node(Arc<(NodeId, Bytes)>),
}

/// Neighbouring keys with the same past.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) content: Content,
    /// Never empty.
    pub(crate) ordinals: Range<u32>,
    pub(crate) created: i64,
    pub(crate) modified: i64,
    pub(crate) version: i64,
}

/// The keys that a request names.
#[derive(Clone, Debug)]
pub(crate) struct KeyRange {
    pub(crate) start: Bytes,
    /// The first key after the range.
    end: Option<Bytes>,
}

impl Content {
    pub(crate) fn key(&self, ordinal: u32) -> Vec<u8> {
        let key = match self {
            Content::Task(elements) => Key::Task(elements.element(ordinal)),
            Content::Status(elements) => elements.status_key(ordinal),
            Content::Node(node) => Key::Node(node.0),
        };
        key.to_string().into_bytes()
    }
}

impl Span {
    pub(crate) fn with(&self, ordinals: Range<u32>) -> Span {
        Span { ordinals, ..self.clone() }
    }

    pub(crate) fn last_key(&self) -> Vec<u8> {
        self.content.key(self.ordinals.end - 1)
    }

    pub(crate) fn key_value(&self, ordinal: u32, keys_only: bool) -> KeyValue {
        let value = match &self.content {
            _ if keys_only => Bytes::new(),
            Content::Task(elements) | Content::Status(elements) => elements.json(ordinal),
            Content::Node(node) => node.1.clone(),
        };
        KeyValue {
            key: self.content.key(ordinal).into(),
            create_revision: self.created,
            mod_revision: self.modified,
            version: self.version,
            value,
            lease: 0,
        }
    }

    /// The ordinals of the keys within `range`.
    pub(crate) fn within(&self, range: &KeyRange) -> Range<u32> {
        let start = self.first_from(&range.start);
        let end = range.end.as_ref().map_or(self.ordinals.end, |end| self.first_from(end));
        start..end.max(start)
    }

    /// The first ordinal whose key is not before `bound`, or the end.
    fn first_from(&self, bound: &[u8]) -> u32 {
        let is_before = |ordinal| self.content.key(ordinal).as_slice() < bound;
        let Range { start: mut low, end: mut high } = self.ordinals;
        if !is_before(low) {
            return low;
        }
        if high - low == 1 || is_before(high - 1) {
            return high;
        }
        while low < high {
            let middle = low + (high - low) / 2;
            if is_before(middle) { low = middle + 1 } else { high = middle }
        }
        low
    }
}

impl KeyRange {
    /// As in etcd, an empty `end` means `key` alone, and a zero byte means no end.
    pub(crate) fn new(key: Bytes, end: Bytes) -> KeyRange {
        let end = match &end[..] {
            [] => Some([&key[..], &[0]].concat().into()),
            [0] => None,
            _ => Some(end),
        };
        KeyRange { start: key, end }
    }

    pub(crate) fn ends_after(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| key < &end[..])
    }

    /// Whether the key of an ended element may be in it.
    pub(crate) fn may_have_ended(&self) -> bool {
        self.ends_after(b"/task/") && self.start[..] < b"/task/status/queued/"[..]
    }
}
