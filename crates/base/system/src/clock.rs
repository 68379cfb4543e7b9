//! The wall clock. It may jump, so delays are not measured with it.

use std::time::{Duration, UNIX_EPOCH};

/// A time before this source code was written, in Unix milliseconds: 2027-01-08T00:00:00Z. A clock that shows an
/// earlier time is certainly wrong, like that of a machine that has booted without a battery.
///
/// Each release raises it. The time of the commit would be later, but a build script here would have every crate
/// compiled again after each commit, and an archive of the sources has no commit.
pub const CLOCK_MS_MIN: u64 = 1_799_366_400_000;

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

/// Whether a time service keeps the clock right.
///
/// The kernel's estimate of the error is at its maximum of 16 s unless such a service lowers it, and
/// returns there when the clock is set. systemd decides in the same way. The flag `STA_UNSYNC` says
/// less, since chrony may leave it set.
pub fn is_clock_synchronized() -> bool {
    const ERROR_US_MAX: libc::c_long = 16_000_000;

    // SAFETY: `timex` consists of integers, for which zero is a valid value.
    let mut state: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: `state` is valid for reads and writes. Its `modes` are zero, so nothing is set.
    let result = unsafe { libc::adjtimex(&raw mut state) };
    result >= 0 && state.maxerror < ERROR_US_MAX
}

/// Zero if the clock is set to before 1970.
fn since_epoch() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}
