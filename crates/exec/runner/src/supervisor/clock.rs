//! The clocks: one for deadlines, one for timestamps, and that of files.

use rustix::time::{ClockId, Timespec, clock_gettime};

/// Microseconds since boot, including time in suspend. Deadlines use this clock.
pub(super) fn boot_us() -> u64 {
    micros(clock_gettime(ClockId::Boottime))
}

/// Unix time in microseconds. It is reported, and compared with the times of files.
pub(super) fn unix_us() -> u64 {
    micros(clock_gettime(ClockId::Realtime))
}

/// Unix time in microseconds, as coarse as that of files: none that changes from now on gets an earlier one.
pub(super) fn file_us() -> u64 {
    micros(clock_gettime(ClockId::RealtimeCoarse))
}

fn micros(time: Timespec) -> u64 {
    time.tv_sec.unsigned_abs() * 1_000_000 + time.tv_nsec.unsigned_abs() / 1000
}
