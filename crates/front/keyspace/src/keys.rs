//! All keys at one revision, and the changes that lead to the next.

use std::ops::{Bound, Range};
use std::sync::Arc;

use imbl::OrdMap;

use crate::span::{Content, KeyRange, Span};
use crate::value::Elements;

/// Spans by their last key. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys(OrdMap<Arc<[u8]>, Span>);

/// A change of each key of a span.
#[derive(Debug)]
pub(crate) enum Change {
    Put { old: Option<Span>, new: Span },
    Delete { old: Span },
}

/// Changes the keys in one revision. No key may be changed twice.
pub(crate) struct Edit<'a> {
    keys: &'a mut Keys,
    revision: i64,
    pub(crate) changes: Vec<Change>,
}

impl Keys {
    pub(crate) fn edit(&mut self, revision: i64) -> Edit<'_> {
        Edit { keys: self, revision, changes: Vec::new() }
    }

    /// The spans with keys in `range` and the ordinals of those, in order.
    pub(crate) fn range<'a>(
        &'a self,
        range: &'a KeyRange,
    ) -> impl Iterator<Item = (&'a Span, Range<u32>)> {
        let spans = self.from(&range.start).enumerate().map(|(at, (last_key, span))| {
            let is_whole = at > 0 && range.ends_after(last_key);
            (span, if is_whole { span.ordinals.clone() } else { span.within(range) })
        });
        spans.take_while(|(_, ordinals)| !ordinals.is_empty())
    }

    pub(crate) fn undo(&mut self, change: &Change) {
        match change {
            Change::Put { old, new } => {
                self.take(&new.content, new.ordinals.clone());
                if let Some(old) = old {
                    self.insert(old.clone());
                }
            }
            Change::Delete { old } => self.insert(old.clone()),
        }
    }

    fn from<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (&'a Arc<[u8]>, &'a Span)> {
        self.0.range::<_, [u8]>((Bound::Included(key), Bound::Unbounded))
    }

    fn insert(&mut self, span: Span) {
        self.0.insert(span.last_key().into(), span);
    }

    /// Removes the keys that `content` has for these ordinals, and returns those that existed.
    fn take(&mut self, content: &Content, ordinals: Range<u32>) -> Vec<Span> {
        let first = content.key(ordinals.start);
        let last = content.key(ordinals.end - 1);
        let overlaps = |(last_key, span): &(&Arc<[u8]>, &Span)| {
            last_key[..] <= last[..] || span.content.key(span.ordinals.start) <= last
        };
        let found: Vec<_> =
            self.from(&first).take_while(overlaps).map(|(key, _)| key.clone()).collect();
        let mut taken = Vec::with_capacity(found.len());
        for key in found {
            let span = self.0.remove(&key).expect("it was just found");
            let Range { start, end } = span.ordinals;
            if start < ordinals.start {
                self.insert(span.with(start..ordinals.start));
            }
            if ordinals.end < end {
                self.0.insert(key, span.with(ordinals.end..end));
            }
            taken.push(Span { ordinals: start.max(ordinals.start)..end.min(ordinals.end), ..span });
        }
        taken
    }
}

impl Edit<'_> {
    /// Gives elements their key and their status key, in place of the status key that they had.
    pub(crate) fn put_elements(&mut self, elements: &Arc<Elements>, ordinals: Range<u32>) {
        let before = self.changes.len();
        self.put(&Content::Task(elements.clone()), ordinals);
        for at in before..self.changes.len() {
            let Change::Put { old, new } = &self.changes[at] else { continue };
            let ordinals = new.ordinals.clone();
            if let Some(Span { content: Content::Task(old), .. }) = old
                && old.status_key(ordinals.start) != elements.status_key(ordinals.start)
            {
                self.delete(&Content::Status(old.clone()), ordinals.clone());
            }
            self.put(&Content::Status(elements.clone()), ordinals);
        }
    }

    pub(crate) fn delete_elements(&mut self, elements: &Arc<Elements>, ordinals: Range<u32>) {
        self.delete(&Content::Status(elements.clone()), ordinals.clone());
        self.delete(&Content::Task(elements.clone()), ordinals);
    }

    /// Keys that have this value already stay as they are.
    pub(crate) fn put(&mut self, content: &Content, ordinals: Range<u32>) {
        let mut next = ordinals.start;
        for old in self.keys.take(content, ordinals.clone()) {
            self.write(content, next..old.ordinals.start, None);
            next = old.ordinals.end;
            if old.content == *content {
                self.keys.insert(old)
            } else {
                self.write(content, old.ordinals.clone(), Some(old))
            }
        }
        self.write(content, next..ordinals.end, None);
    }

    pub(crate) fn delete(&mut self, content: &Content, ordinals: Range<u32>) {
        let taken = self.keys.take(content, ordinals);
        self.changes.extend(taken.into_iter().map(|old| Change::Delete { old }));
    }

    fn write(&mut self, content: &Content, ordinals: Range<u32>, old: Option<Span>) {
        if ordinals.is_empty() {
            return;
        }
        let modified = self.revision;
        let (created, version) =
            old.as_ref().map_or((modified, 1), |old| (old.created, old.version + 1));
        let new = Span { content: content.clone(), ordinals, created, modified, version };
        self.keys.insert(new.clone());
        self.changes.push(Change::Put { old, new });
    }
}
