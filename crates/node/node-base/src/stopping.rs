//! Records why a node stops. Only the first reason is kept.

use tokio::sync::watch;

/// Why a node has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// It was shut down, and its tasks have ended.
    Down,
    /// It could not continue, for this reason.
    Failed(String),
    /// It was closed, and its tasks continue.
    Closed,
    /// A new daemon should take over: its disk has failed and works again, or its cluster was restored.
    Restart,
}

/// Records why the node stops, unless a reason is set already.
pub fn stop(stopped: &watch::Sender<Option<StopReason>>, why: StopReason) {
    stopped.send_if_modified(|current| {
        let first = current.is_none();
        if first {
            *current = Some(why);
        }
        first
    });
}
