//! Makes simulated time the only time in this process.
//!
//! Nodes are given the time with each event, and `turmoil` controls the time of `tokio`. The rest
//! asks the C library: the duration of operations, timeouts of HTTP/2 streams, the dates of history
//! files. This module answers with the same simulated time.

use std::ffi::c_int;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The start of the simulation. Any fixed time would do.
pub(crate) const EPOCH: Duration = Duration::from_secs(1_800_000_000);

/// The simulated time since the start, in nanoseconds.
static ELAPSED: AtomicU64 = AtomicU64::new(0);

/// Sets the simulated time since the start.
pub(crate) fn set_elapsed(elapsed: Duration) {
    ELAPSED.store(elapsed.as_nanos() as u64, Ordering::SeqCst);
}

/// Replaces the function of this name in the C library for this process. All clocks show the same
/// time.
///
/// # Safety
///
/// `time` must be valid for writes, as the C library requires.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(_clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    let now = EPOCH + Duration::from_nanos(ELAPSED.load(Ordering::SeqCst));
    let timespec =
        libc::timespec { tv_sec: now.as_secs() as i64, tv_nsec: i64::from(now.subsec_nanos()) };
    // SAFETY: the caller guarantees that `time` is valid for writes.
    unsafe { time.write(timespec) };
    0
}

#[cfg(test)]
mod tests {
    use std::time::{Instant, SystemTime, UNIX_EPOCH};

    use super::*;

    #[test]
    fn the_standard_library_uses_simulated_time() {
        let before = Instant::now();
        set_elapsed(Duration::from_millis(4));
        assert_eq!(before.elapsed(), Duration::from_millis(4));
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        assert_eq!(wall, EPOCH + Duration::from_millis(4));
    }
}
