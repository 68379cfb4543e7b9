//! When a new run may start.
//!
//! The cluster counts a delay itself, so that the clock of this machine does not matter.

/// The earliest start of a run. By default it starts at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartTime {
    /// A date, in Unix milliseconds; 0 for none.
    pub not_before_ms: u64,
    /// The time after the submission, in milliseconds.
    pub delay_ms: u64,
}

impl StartTime {
    /// At this date.
    pub fn at(not_before_ms: u64) -> StartTime {
        StartTime { not_before_ms, delay_ms: 0 }
    }

    /// This long after the submission.
    pub fn after(delay_ms: u64) -> StartTime {
        StartTime { not_before_ms: 0, delay_ms }
    }
}
