//! The wall clock. It may jump, so delays are not measured with it.

use std::time::{Duration, UNIX_EPOCH};

/// A time before this source code was written, in Unix milliseconds: 2027-01-01T00:00:00Z. A clock that shows an
/// earlier time is certainly wrong, like that of a machine that has booted without a battery.
///
/// Each release raises it. The time of the commit would be later, but a build script here would have every crate
/// compiled again after each commit, and an archive of the sources has no commit.
pub const CLOCK_MS_MIN: u64 = 1_798_761_600_000;

/// The Unix time in seconds.
pub fn now_s() -> u64 {
    since_epoch().as_secs()
}

/// The Unix time in milliseconds.
pub fn now_ms() -> u64 {
    since_epoch().as_millis() as u64
}

/// The Unix time in microseconds.
pub fn now_us() -> u64 {
    since_epoch().as_micros() as u64
}

/// Zero if the clock is set to before 1970.
fn since_epoch() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}
