//! Waiting for space on a full disk.
//!
//! Preallocated space normally keeps the journal writing for a while. But copy-on-write file systems (btrfs,
//! ZFS) can reject any write for lack of space. Rejected data is still in memory and unacknowledged, so it
//! can be written again once there is space. All other write errors are final.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use super::error::DiskError;

/// How often a write to a full disk is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Retries writes while the disk is full, until the log is closed.
#[derive(Debug, Default)]
pub(super) struct DiskFullRetry {
    stopped: Mutex<bool>,
    stopping: Condvar,
}

impl DiskFullRetry {
    /// Ends all waiting, now and in the future.
    pub(super) fn stop(&self) {
        *self.stopped.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.stopping.notify_all();
    }

    /// Waits before the next attempt. Returns false if the log is being closed.
    fn wait(&self) -> bool {
        let stopped = self.stopped.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self.stopping.wait_timeout_while(stopped, RETRY_INTERVAL, |stopped| !*stopped);
        !*waited.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Runs `work`, and repeats it while the disk is full. `work` must be safe to repeat after a failure at
    /// any point.
    pub(super) fn run(
        &self,
        mut work: impl FnMut() -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        let mut warned = false;
        loop {
            match work() {
                Err(error) if error.is_full() => {
                    if !std::mem::replace(&mut warned, true) {
                        let reason = error.reason();
                        tracing::warn!(%reason, "the journal waits for free disk space; it resumes automatically");
                    }
                    if !self.wait() {
                        return Err(error);
                    }
                }
                done => {
                    if warned && done.is_ok() {
                        tracing::info!("there is room for the journal again");
                    }
                    return done;
                }
            }
        }
    }
}
