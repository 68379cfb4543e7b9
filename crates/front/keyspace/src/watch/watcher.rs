//! One watch: which events it gets next, or that it cannot get them all.
//!
//! A client resumes after the revision of the last event that it has seen, so a response never has
//! only a part of a revision.

use std::ops::Range;

use etcd_api::etcdserverpb::WatchCreateRequest;
use etcd_api::etcdserverpb::watch_create_request::FilterType;
use etcd_api::mvccpb::event::EventType;
use etcd_api::mvccpb::{Event, KeyValue};
use prost::Message;

use crate::keys::Change;
use crate::revisions::Revisions;
use crate::span::KeyRange;

/// A response takes no further revision once it has this size.
pub(super) const RESPONSE_BYTES: usize = 1 << 20;
/// The size of the events of one revision.
const REVISION_BYTES_MAX: usize = 32 << 20;

/// A watch.
#[derive(Clone, Debug)]
pub(crate) struct Watcher {
    range: KeyRange,
    /// The first revision whose events it has not got.
    pub(crate) next: i64,
    wants_puts: bool,
    wants_deletes: bool,
    wants_previous: bool,
    /// It resumes, so its client may have got keys of ended elements from another process.
    may_know_more: bool,
}

/// A watch cannot go on. It may begin again at this revision, after reading the keys.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Compacted(pub(crate) i64);

impl Watcher {
    pub(crate) fn new(request: &WatchCreateRequest, newest: i64) -> Watcher {
        let range = KeyRange::new(request.key.clone(), request.range_end.clone());
        let resumes = request.start_revision > 0;
        Watcher {
            may_know_more: resumes && range.may_have_ended(),
            range,
            next: if resumes { request.start_revision } else { newest + 1 },
            wants_puts: !request.filters.contains(&FilterType::Noput.into()),
            wants_deletes: !request.filters.contains(&FilterType::Nodelete.into()),
            wants_previous: request.prev_kv,
        }
    }

    /// The events of the next revisions.
    pub(crate) fn advance(&mut self, revisions: &Revisions) -> Result<Vec<Event>, Compacted> {
        let oldest = if self.may_know_more && self.wants_deletes {
            revisions.oldest.max(revisions.complete_from)
        } else {
            revisions.oldest
        };
        if self.next <= oldest {
            return Err(Compacted(oldest + 1));
        }
        let mut events = Vec::new();
        let mut bytes = 0;
        for (revision, changes) in revisions.since(self.next) {
            let before = events.len();
            match self.add_events(revision, changes, &mut events) {
                None if before == 0 => return Err(Compacted(revision + 1)),
                Some(added) if before == 0 || bytes + added <= RESPONSE_BYTES => bytes += added,
                _ => {
                    events.truncate(before);
                    self.next = revision;
                    return Ok(events);
                }
            }
        }
        self.next = self.next.max(revisions.newest + 1);
        Ok(events)
    }

    /// Appends the events of one revision and returns their size; `None` if they are too large.
    fn add_events(&self, revision: i64, changes: &[Change], to: &mut Vec<Event>) -> Option<usize> {
        let mut bytes = 0;
        for change in changes {
            for ordinal in self.ordinals(change) {
                let event = self.event(revision, change, ordinal);
                bytes += event.encoded_len();
                if bytes > REVISION_BYTES_MAX {
                    return None;
                }
                to.push(event);
            }
        }
        Some(bytes)
    }

    fn ordinals(&self, change: &Change) -> Range<u32> {
        match change {
            Change::Put { new, .. } if self.wants_puts => new.within(&self.range),
            Change::Delete { old } if self.wants_deletes => old.within(&self.range),
            _ => 0..0,
        }
    }

    fn event(&self, revision: i64, change: &Change, ordinal: u32) -> Event {
        let (kind, kv, old) = match change {
            Change::Put { old, new } => {
                (EventType::Put, new.key_value(ordinal, false), old.as_ref())
            }
            Change::Delete { old } => {
                let key = old.content.key(ordinal).into();
                let kv = KeyValue { key, mod_revision: revision, ..KeyValue::default() };
                (EventType::Delete, kv, Some(old))
            }
        };

        let prev_kv =
            if self.wants_previous { old.map(|old| old.key_value(ordinal, false)) } else { None };
        Event { r#type: kind.into(), kv: Some(kv), prev_kv }
    }
}
