//! Reads history on behalf of requests.
//!
//! A read may block on the disk. Only a few run at once, so that other requests are not held up.

use std::sync::Arc;

use history::History;
use model::Refused;
use system::blocking::in_place;
use tokio::sync::Semaphore;

use crate::resolve::{Resolved, copy_pending_error, ended_run, job, resolve, run_number};
use crate::view::View;

/// Concurrent reads beyond one for each CPU, which the lists of the API can occupy.
const SPARE_READS: usize = 8;
/// The most elements that are read without waiting for a turn.
const IN_PLACE_ELEMENTS_MAX: u64 = 16;

/// Access to history within a limit on concurrent reads, which its clones share.
#[derive(Clone)]
pub struct HistoryReader {
    history: Arc<History>,
    permits: Arc<Semaphore>,
}

impl HistoryReader {
    /// A reader with a limit of its own.
    pub fn new(history: Arc<History>) -> HistoryReader {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        HistoryReader { history, permits: Arc::new(Semaphore::new(cpus + SPARE_READS)) }
    }

    /// Waits for its turn, and calls `read`.
    pub async fn read<T>(&self, read: impl FnOnce(&History) -> T) -> T {
        let _permit = self.permits.acquire().await.expect("the semaphore is never closed");
        in_place(|| read(&self.history))
    }

    /// Calls `read` for the selected elements. A few recent ones are read in place, which takes less
    /// time than handing this thread's other work to another one.
    pub async fn read_selected<T>(
        &self,
        resolved: &Resolved,
        read: impl FnOnce(&History) -> T,
    ) -> T {
        let selected: u64 = resolved.tasks.iter().map(|(_, ordinals)| ordinals.len()).sum();
        if selected <= IN_PLACE_ELEMENTS_MAX && self.history.is_in_memory(resolved.run) {
            read(&self.history)
        } else {
            self.read(read).await
        }
    }

    /// Resolves a selector.
    pub async fn resolve(&self, view: &View, id: &str) -> Result<Resolved, Refused> {
        let in_memory = |run| view.state.runs().contains(run) || self.history.is_in_memory(run);
        if run_number(id).is_some_and(in_memory) {
            resolve(view, &self.history, id)
        } else {
            self.read(|history| resolve(view, history, id)).await
        }
    }

    /// Brings a selection up to date: with the size of its arrays, and with the end of a run that the
    /// view no longer has.
    pub async fn refresh(&self, view: &View, resolved: &mut Resolved) -> Result<(), Refused> {
        let run = resolved.run;
        if resolved.ended.is_some() {
            return Ok(());
        }
        if view.state.runs().contains(run) {
            if view.state.has_graphs()
                && let Some(live) = view.state.run(run)
                && live.graph.is_some()
            {
                resolved.update(live.spec.clone());
            }
            return Ok(());
        }
        resolved.ended = self.read_selected(resolved, |history| ended_run(history, run)).await?;
        if resolved.ended.is_some() && resolved.may_grow() {
            resolved.update(self.read(|history| job(history, run)).await?);
        }
        Ok(())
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
