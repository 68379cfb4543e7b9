//! The wall clock. It may jump, so delays are not measured with it.

use std::time::{Duration, UNIX_EPOCH};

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
