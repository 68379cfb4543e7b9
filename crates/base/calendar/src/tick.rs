//! A tick: an instant at which a schedule runs.

use std::fmt;

use crate::civil::LocalTime;

/// An instant at which a schedule runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tick {
    /// In milliseconds since 1970 in UTC.
    pub at_ms: u64,
    /// What a clock in the zone of the schedule shows then.
    pub local: LocalTime,
    /// How far that clock is ahead of UTC, in seconds.
    pub offset_s: i32,
    /// Set if the clock is changed at this time, so that the local time alone would be misleading.
    pub clock_change: Option<ClockChange>,
}

/// How a change of the clock, such as the start of daylight saving, affects a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockChange {
    /// The clock skips the time at which the schedule should have run, so it runs directly afterwards.
    Moved {
        /// The time that does not exist. If several are skipped at once, it is the first.
        from: LocalTime,
    },
    /// The clock shows this local time twice, and this is the first time.
    First,
    /// The clock shows this local time twice, and this is the second time.
    Second,
}

impl Tick {
    /// The local time at which the schedule should run, even if the clock skips it. A schedule with certain times of
    /// day has only one tick for each.
    pub fn scheduled(&self) -> LocalTime {
        match self.clock_change {
            Some(ClockChange::Moved { from }) => from,
            _ => self.local,
        }
    }
}

impl fmt::Display for Tick {
    /// The local time with its difference from UTC: `2026-03-29T03:00:00+02:00`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let minutes = self.offset_s.unsigned_abs() / 60;
        let sign = if self.offset_s < 0 { '-' } else { '+' };
        write!(f, "{}{sign}{:02}:{:02}", self.local, minutes / 60, minutes % 60)
    }
}
