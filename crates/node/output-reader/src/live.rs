//! Tracks where the output of running attempts is stored, and who follows it.
//!
//! The supervisor reports new extents as it writes them. An attempt is dropped from here once it is
//! in history: its end frame then lists all of its extents.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use model::{Attempt, RunId};
use proto::supervisor::{Extent, Output};
use tokio::sync::Notify;

/// The output of the attempts running on this node.
#[derive(Debug, Default)]
pub struct LiveOutput {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    attempts: BTreeMap<Attempt, Vec<Extent>>,
    followers: BTreeMap<RunId, Vec<Weak<Follower>>>,
    /// Number of subscriptions until followers that have gone are removed again.
    prune_in: usize,
    /// For each run that has a [`KeepGuard`], their number and the attempts to drop after the last one.
    kept: BTreeMap<RunId, (usize, Vec<Attempt>)>,
}

/// Keeps the attempts of a run from being dropped. A reader has one from before it looks at history
/// until it follows: an attempt that ends in between would be found in neither place.
pub(crate) struct KeepGuard {
    live: Arc<LiveOutput>,
    run: RunId,
}

impl Drop for KeepGuard {
    fn drop(&mut self) {
        let inner = &mut *lock(&self.live.inner);
        let Entry::Occupied(mut kept) = inner.kept.entry(self.run) else { return };
        kept.get_mut().0 -= 1;
        if kept.get().0 == 0 {
            for attempt in kept.remove().1 {
                inner.attempts.remove(&attempt);
            }
        }
    }
}

/// Minimum number of subscriptions between two prunings.
const PRUNE_MIN: usize = 64;

/// A subscription to the output of one run.
#[derive(Debug, Default)]
pub(crate) struct Follower {
    pending: Mutex<BTreeMap<Attempt, NewOutput>>,
    notify: Notify,
}

/// New output of one attempt.
#[derive(Debug, Default)]
pub(crate) struct NewOutput {
    pub(crate) extents: Vec<Extent>,
    /// Nothing more follows, because the attempt's supervisor was killed.
    pub(crate) lost: bool,
}

impl Follower {
    /// Returns what arrived since the last call.
    pub(crate) fn take(&self) -> BTreeMap<Attempt, NewOutput> {
        std::mem::take(&mut *lock(&self.pending))
    }

    /// Waits until [`Follower::take`] has something to return.
    pub(crate) async fn ready(&self) {
        self.notify.notified().await;
    }
}

impl LiveOutput {
    /// Records output reported by the supervisor.
    pub fn reported(&self, output: Output) {
        let Some(attempt) = output.attempt.map(Attempt::from) else { return };
        self.add(attempt, output, false);
    }

    /// Records everything recovered of an attempt whose supervisor was killed.
    pub fn lost(&self, attempt: Attempt, extents: Vec<Extent>) {
        self.add(attempt, Output { attempt: None, extents, all: true }, true);
    }

    fn add(&self, attempt: Attempt, output: Output, lost: bool) {
        let mut inner = lock(&self.inner);
        let all = inner.attempts.entry(attempt).or_default();
        let added = if output.all {
            let added = without_known(&output.extents, all);
            *all = output.extents;
            added
        } else {
            for extent in &output.extents {
                append(all, *extent);
            }
            output.extents
        };
        let Some(followers) = inner.followers.get_mut(&attempt.element.run) else { return };
        followers.retain(|follower| {
            let Some(follower) = follower.upgrade() else { return false };
            let mut pending = lock(&follower.pending);
            let pending = pending.entry(attempt).or_default();
            for extent in &added {
                append(&mut pending.extents, *extent);
            }
            pending.lost |= lost;
            follower.notify.notify_one();
            true
        });
        if followers.is_empty() {
            inner.followers.remove(&attempt.element.run);
        }
    }

    /// All extents known so far of these attempts.
    pub fn extents_of(&self, attempts: &BTreeSet<Attempt>) -> BTreeMap<Attempt, Vec<Extent>> {
        let inner = lock(&self.inner);
        let reported = |attempt: &Attempt| Some((*attempt, inner.attempts.get(attempt)?.clone()));
        attempts.iter().filter_map(reported).collect()
    }

    /// Drops attempts that are now in history.
    pub fn forget(&self, ended: &[Attempt]) {
        let mut inner = lock(&self.inner);
        for attempt in ended {
            match inner.kept.get_mut(&attempt.element.run) {
                Some((_, later)) => later.push(*attempt),
                None => _ = inner.attempts.remove(attempt),
            }
        }
    }

    /// Defers [`LiveOutput::forget`] for the attempts of a run.
    pub(crate) fn keep(self: &Arc<Self>, run: RunId) -> KeepGuard {
        lock(&self.inner).kept.entry(run).or_default().0 += 1;
        KeepGuard { live: self.clone(), run }
    }

    /// All extents of a run's running attempts so far, and a follower for those that come later.
    pub(crate) fn follow(&self, run: RunId) -> (BTreeMap<Attempt, Vec<Extent>>, Arc<Follower>) {
        let mut inner = lock(&self.inner);
        inner.prune();
        let follower = Arc::new(Follower::default());
        inner.followers.entry(run).or_default().push(Arc::downgrade(&follower));
        let live = inner.attempts.iter().filter(|(attempt, _)| attempt.element.run == run);
        (live.map(|(attempt, extents)| (*attempt, extents.clone())).collect(), follower)
    }
}

impl Inner {
    /// Removes followers that have gone. A run that has ended produces no more output that would
    /// reveal them.
    fn prune(&mut self) {
        if self.prune_in > 0 {
            self.prune_in -= 1;
            return;
        }
        self.followers.retain(|_, followers| {
            followers.retain(|follower| follower.strong_count() > 0);
            !followers.is_empty()
        });
        self.prune_in = self.followers.values().map(Vec::len).sum::<usize>().max(PRUNE_MIN);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Adds an extent, merging it with the last one if they are contiguous.
fn append(extents: &mut Vec<Extent>, next: Extent) {
    match extents.last_mut() {
        Some(last)
            if (last.own_file, last.segment) == (next.own_file, next.segment)
                && last.offset + last.length == next.offset =>
        {
            last.length += next.length;
        }
        _ => extents.push(next),
    }
}

/// The parts of `extents` that are not in `known`. Files only grow, so new data lies beyond the
/// known end of its file. The two lists may differ otherwise, since the supervisor merges extents
/// and omits deleted ones.
fn without_known(extents: &[Extent], known: &[Extent]) -> Vec<Extent> {
    let file = |extent: &Extent| (extent.own_file, extent.segment);
    let end = |extent: &Extent| extent.offset.saturating_add(extent.length);
    let mut ends: BTreeMap<(u32, u32), u64> = BTreeMap::new();
    for extent in known {
        let known = ends.entry(file(extent)).or_default();
        *known = end(extent).max(*known);
    }
    let rest = extents.iter().filter_map(|extent| {
        let offset =
            ends.get(&file(extent)).map_or(extent.offset, |&known| known.max(extent.offset));
        let length = end(extent).saturating_sub(offset);
        (length > 0).then_some(Extent { offset, length, ..*extent })
    });
    rest.collect()
}

#[cfg(test)]
mod tests {
    use model::Element;

    use super::*;

    fn attempt() -> Attempt {
        Attempt { element: Element { run: RunId(1), task: 0, index: 0 }, number: 1 }
    }

    fn extent(offset: u64, length: u64) -> Extent {
        Extent { own_file: 0, segment: 1, offset, length }
    }

    fn reported(live: &LiveOutput, extents: Vec<Extent>, all: bool) {
        live.reported(Output { attempt: Some(attempt().into()), extents, all });
    }

    #[test]
    fn a_follower_receives_only_new_output() {
        let live = LiveOutput::default();
        reported(&live, vec![extent(0, 10)], false);
        let (there, follower) = live.follow(RunId(1));
        assert_eq!(there[&attempt()], [extent(0, 10)]);
        reported(&live, vec![extent(10, 5)], false);
        reported(&live, vec![extent(15, 5)], false);
        assert_eq!(follower.take()[&attempt()].extents, [extent(10, 10)]);
        reported(&live, vec![extent(0, 30)], true);
        assert_eq!(follower.take()[&attempt()].extents, [extent(20, 10)], "only what is new");
        assert!(follower.take().is_empty());
        live.lost(attempt(), vec![extent(0, 40)]);
        let pending = &follower.take()[&attempt()];
        assert!(pending.lost && pending.extents == [extent(30, 10)]);
    }

    #[test]
    fn merged_and_deleted_extents_hide_no_new_output() {
        let own = |own_file, length| Extent { own_file, segment: 0, offset: 0, length };
        let live = LiveOutput::default();
        let (_, follower) = live.follow(RunId(1));
        reported(&live, vec![extent(0, 10), extent(50, 10), own(1, 100), own(2, 40)], false);
        follower.take();
        // The first two extents were merged, own file 1 was deleted, file 2 grew and file 3 is new.
        reported(&live, vec![extent(0, 60), own(2, 100), own(3, 5)], true);
        let added = Extent { own_file: 2, segment: 0, offset: 40, length: 60 };
        assert_eq!(follower.take()[&attempt()].extents, [added, own(3, 5)]);
    }

    #[test]
    fn dropped_followers_are_removed() {
        let live = LiveOutput::default();
        let (_, stays) = live.follow(RunId(1));
        (2..10_000).for_each(|run| drop(live.follow(RunId(run))));
        assert!(lock(&live.inner).followers.len() <= 2 * PRUNE_MIN + 2);
        reported(&live, vec![extent(0, 10)], false);
        assert_eq!(stays.take().len(), 1);
    }

    #[test]
    fn attempts_in_history_are_removed() {
        let live = LiveOutput::default();
        reported(&live, vec![extent(0, 10)], false);
        assert_eq!(live.extents_of(&[attempt()].into())[&attempt()], [extent(0, 10)]);
        live.forget(&[attempt()]);
        assert!(live.follow(RunId(1)).0.is_empty());
    }

    #[test]
    fn an_attempt_is_removed_only_after_the_last_guard_of_its_run() {
        let live = Arc::new(LiveOutput::default());
        reported(&live, vec![extent(0, 10)], false);
        let [first, second, _other] = [1, 1, 2].map(|run| live.keep(RunId(run)));
        live.forget(&[attempt()]);
        drop(first);
        assert_eq!(live.follow(RunId(1)).0[&attempt()], [extent(0, 10)]);
        drop(second);
        assert!(live.follow(RunId(1)).0.is_empty());
    }
}
