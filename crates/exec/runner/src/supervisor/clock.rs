//! The two clocks: one for deadlines, one for timestamps.

use rustix::time::{ClockId, Timespec, clock_gettime};

/// Microseconds since boot, including time in suspend. Deadlines use this clock.
pub(super) fn boot_us() -> u64 {
    micros(clock_gettime(ClockId::Boottime))
}

/// Unix time in microseconds. It is only reported; no decision depends on it.
pub(super) fn unix_us() -> u64 {
    micros(clock_gettime(ClockId::Realtime))
}

fn micros(time: Timespec) -> u64 {
    time.tv_sec.unsigned_abs() * 1_000_000 + time.tv_nsec.unsigned_abs() / 1000
}
