//! What a node tells the cluster about its pulls, for `why` and to keep work away.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use model::UnfitFor;
use proto::job::ImagePull;
use tokio::sync::watch;

/// The reports of all pulls.
#[derive(Default)]
pub(super) struct Reports {
    next_number: AtomicU64,
    /// By image and number. Pulls with different logins may have the same image.
    pulls: Mutex<BTreeMap<(String, u64), ImagePull>>,
    published: watch::Sender<Vec<ImagePull>>,
}

/// The report of one pull, which is withdrawn when this is dropped.
pub(super) struct Report {
    reports: Arc<Reports>,
    key: (String, u64),
}

impl Reports {
    pub(super) fn watch(&self) -> watch::Receiver<Vec<ImagePull>> {
        self.published.subscribe()
    }

    /// Begins a report, which has no text yet.
    pub(super) fn begin(self: &Arc<Self>, image: &str) -> Report {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        Report { reports: self.clone(), key: (image.to_owned(), number) }
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<(String, u64), ImagePull>)) {
        let mut by_key = self.pulls.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut by_key);

        let mut pulls: Vec<ImagePull> = by_key.values().cloned().collect();
        pulls.dedup_by(|later, first| {
            later.image == first.image && later.unfit_for == first.unfit_for
        });
        if *self.published.borrow() != pulls {
            self.published.send_replace(pulls);
        }
    }
}

impl Report {
    pub(super) fn say(&self, text: String) {
        self.change(|pull| pull.progress = text);
    }

    /// Has the cluster take this work back and place no more of it, or with `None` ends that.
    pub(super) fn keep_away(&self, work: Option<&UnfitFor>) {
        self.change(|pull| pull.unfit_for = work.map(UnfitFor::to_string).unwrap_or_default());
    }

    fn change(&self, change: impl FnOnce(&mut ImagePull)) {
        let first = || ImagePull { image: self.key.0.clone(), ..ImagePull::default() };
        self.reports.change(|pulls| change(pulls.entry(self.key.clone()).or_insert_with(first)));
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        self.reports.change(|pulls| _ = pulls.remove(&self.key));
    }
}
