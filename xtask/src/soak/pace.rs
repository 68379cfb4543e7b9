//! How long the clients pause, and when they stop.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Shared by the threads of all clients.
pub(super) struct Pace {
    /// Each pause is this many times as long.
    slow: u32,
    is_stopped: AtomicBool,
}

/// Stops the clients when it is dropped.
pub(super) struct StopOnDrop<'a>(&'a Pace);

impl Pace {
    pub(super) fn new(slow: u32) -> Pace {
        Pace { slow, is_stopped: AtomicBool::new(false) }
    }

    pub(super) fn pause(&self, usual: Duration) {
        std::thread::sleep(usual * self.slow);
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    pub(super) fn stop_on_drop(&self) -> StopOnDrop<'_> {
        StopOnDrop(self)
    }
}

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::Relaxed);
    }
}
