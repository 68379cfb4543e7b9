//! Waits for conditions that take seconds, without taking the CPU from five nodes meanwhile.

use std::time::Duration;

use testkit::{find_within, pause};

/// Most looks start several processes.
const INTERVAL: Duration = Duration::from_millis(250);

/// Polls until there is a result, and fails with the last error after the time limit.
#[track_caller]
pub(crate) fn within<T>(timeout: Duration, mut look: impl FnMut() -> Result<T, String>) -> T {
    find_within(timeout, || look().inspect_err(|_| pause(INTERVAL)))
}
