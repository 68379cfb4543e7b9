//! Where the journal runs blocking work: on separate threads, or inline in a simulation.
//!
//! Simulations have to be deterministic, and work on another thread finishes at an unpredictable moment.

use tokio::task::JoinHandle;

/// Where blocking work is done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Blocking {
    /// On a thread for blocking work.
    #[default]
    OnThreads,
    /// Inline on the async runtime, which is blocked meanwhile.
    InPlace,
}

impl Blocking {
    /// Starts the work. Dropping the handle does not cancel it.
    pub(crate) fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        match self {
            Self::OnThreads => tokio::task::spawn_blocking(work),
            Self::InPlace => background::Isolated.spawn("blocking work", async move { work() }),
        }
    }
}
