//! The newest keys, and the recent changes that have led to them. A revision is a journal index.
//!
//! Watches read the changes forwards. A range at an older revision undoes them.

use std::sync::Arc;

use imbl::OrdMap;

use crate::keys::{Change, Keys};

/// How many changes of spans are kept. A short task causes up to ten.
pub(crate) const CHANGES_MAX: usize = 200_000;

/// The revisions that can be read. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Revisions {
    pub(crate) keys: Keys,
    pub(crate) newest: i64,
    /// The keys at this revision are known, and all changes after it.
    pub(crate) oldest: i64,
    /// Before this revision, other processes may have had keys of ended elements that this one has
    /// never known, because it began with a snapshot. From here on all have deleted them.
    pub(crate) complete_from: i64,
    /// Without the revisions that have changed no key.
    log: OrdMap<i64, Arc<[Change]>>,
    changes: usize,
}

impl Revisions {
    /// Begins with these keys, and without a past.
    pub(crate) fn at(revision: i64, keys: Keys) -> Revisions {
        Revisions { keys, newest: revision, oldest: revision, ..Revisions::default() }
    }

    /// Records the changes that were made to `keys`.
    pub(crate) fn add(&mut self, revision: i64, changes: Vec<Change>) {
        self.newest = revision;
        if changes.is_empty() {
            return;
        }
        self.changes += changes.len();
        while self.changes > CHANGES_MAX
            && let Some((first, _)) = self.log.get_min()
        {
            self.oldest = *first;
            self.changes -= self.log.remove(&self.oldest).map_or(0, |changes| changes.len());
        }
        self.log.insert(revision, changes.into());
    }

    /// The changes from this revision on.
    pub(crate) fn since(&self, revision: i64) -> impl Iterator<Item = (i64, &[Change])> {
        self.log.range(revision..).map(|(revision, changes)| (*revision, &changes[..]))
    }

    /// The keys at a revision from `oldest` to `newest`.
    pub(crate) fn keys_at(&self, revision: i64) -> Keys {
        let mut keys = self.keys.clone();
        for (_, changes) in self.log.range(revision + 1..).rev() {
            for change in changes.iter().rev() {
                keys.undo(change);
            }
        }
        keys
    }
}
