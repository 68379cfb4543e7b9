//! What a node tells the cluster about its pulls, for `why`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use proto::job::ImagePull;
use tokio::sync::watch;

/// The reports of all pulls.
#[derive(Default)]
pub(super) struct Reports {
    next_number: AtomicU64,
    /// By image and number. Pulls with different logins may have the same image.
    texts: Mutex<BTreeMap<(String, u64), String>>,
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

    fn change(&self, change: impl FnOnce(&mut BTreeMap<(String, u64), String>)) {
        let mut texts = self.texts.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut texts);

        let mut pulls: Vec<ImagePull> = texts
            .iter()
            .map(|((image, _), text)| ImagePull { image: image.clone(), progress: text.clone() })
            .collect();
        pulls.dedup_by(|later, first| later.image == first.image);
        if *self.published.borrow() != pulls {
            self.published.send_replace(pulls);
        }
    }
}

impl Report {
    pub(super) fn say(&self, text: String) {
        self.reports.change(|texts| _ = texts.insert(self.key.clone(), text));
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        self.reports.change(|texts| _ = texts.remove(&self.key));
    }
}
