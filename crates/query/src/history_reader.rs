//! Reads history on behalf of requests.
//!
//! A read may block on the disk. Only a few run at once, so that other requests are not held up.

use std::sync::Arc;

use history::History;
use model::Refused;
use tokio::sync::Semaphore;

use crate::blocking::in_place;
use crate::resolve::{Resolved, copy_pending_error, is_live, resolve};
use crate::view::View;

/// Concurrent reads.
const READS_MAX: usize = 8;

/// Access to history within a limit on concurrent reads, which its clones share.
#[derive(Clone)]
pub struct HistoryReader {
    history: Arc<History>,
    permits: Arc<Semaphore>,
}

impl HistoryReader {
    /// A reader with a limit of its own.
    pub fn new(history: Arc<History>) -> HistoryReader {
        HistoryReader { history, permits: Arc::new(Semaphore::new(READS_MAX)) }
    }

    /// Waits for its turn, and calls `read`.
    pub async fn read<T>(&self, read: impl FnOnce(&History) -> T) -> T {
        let _permit = self.permits.acquire().await.expect("the semaphore is never closed");
        in_place(|| read(&self.history))
    }

    /// Resolves a selector. It does not wait if the state has the answer.
    pub async fn resolve(&self, view: &View, id: &str) -> Result<Resolved, Refused> {
        match is_live(view, id) {
            true => resolve(view, &self.history, id),
            false => self.read(|history| resolve(view, history, id)).await,
        }
    }

    /// Refuses while a part of history is still being copied from another node.
    pub fn require_complete(&self) -> Result<(), Refused> {
        if self.history.is_copy_pending() { Err(copy_pending_error()) } else { Ok(()) }
    }

    /// History itself, for long reads on a thread of their own.
    pub fn unlimited(&self) -> Arc<History> {
        self.history.clone()
    }
}
