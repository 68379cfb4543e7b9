//! Notifies tasks that wait for changes of a run.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use model::RunId;
use tokio::sync::watch;

/// Watchers by run. A notification carries no data, only that the run changed.
#[derive(Debug, Default)]
pub struct Watchers {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    runs: BTreeMap<RunId, watch::Sender<()>>,
    /// The number of runs at which unused ones are removed.
    prune_at: usize,
}

/// Below this number nothing is removed.
const PRUNE_MIN: usize = 64;

impl Watchers {
    /// Subscribes to changes of `run`.
    pub fn subscribe(&self, run: RunId) -> watch::Receiver<()> {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        if inner.runs.len() >= inner.prune_at.max(PRUNE_MIN) {
            // A run that has ended may never send another notification that would reveal unused
            // entries.
            inner.runs.retain(|_, sender| sender.receiver_count() > 0);
            inner.prune_at = 2 * inner.runs.len();
        }
        inner.runs.entry(run).or_insert_with(|| watch::Sender::new(())).subscribe()
    }

    /// Notifies the watchers of `run`.
    pub fn notify(&self, run: RunId) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        if inner.runs.get(&run).is_some_and(|sender| sender.send(()).is_err()) {
            inner.runs.remove(&run); // No receivers are left.
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_without_watchers_are_removed() {
        let watchers = Watchers::default();
        let mut waits = watchers.subscribe(RunId(1));
        (2..10_000).for_each(|run| drop(watchers.subscribe(RunId(run))));
        assert!(watchers.inner.lock().unwrap().runs.len() <= PRUNE_MIN);
        watchers.notify(RunId(1));
        assert!(waits.has_changed().unwrap());
        waits.mark_unchanged();
    }
}
