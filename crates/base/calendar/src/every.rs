//! Ticks at a fixed interval, independent of clocks and calendars.

/// A fixed interval, counted from an instant. The first tick is one interval after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Every {
    interval_ms: u64,
    from_ms: u64,
}

impl Every {
    /// The shortest interval.
    pub const INTERVAL_MS_MIN: u64 = 1_000;

    /// Shorter intervals are extended to the minimum.
    pub fn new(interval_ms: u64, from_ms: u64) -> Every {
        Every { interval_ms: interval_ms.max(Every::INTERVAL_MS_MIN), from_ms }
    }

    /// The same ticks, and also those that would have come before them.
    #[must_use]
    pub fn since_1970(self) -> Every {
        Every { from_ms: self.from_ms % self.interval_ms, ..self }
    }

    /// The first tick after an instant.
    pub(crate) fn next(&self, after_ms: u64) -> Option<u64> {
        let number = self.count_until(after_ms) + 1;
        number.checked_mul(self.interval_ms)?.checked_add(self.from_ms)
    }

    /// The number of ticks up to an instant.
    pub(crate) fn count_until(&self, until_ms: u64) -> u64 {
        until_ms.saturating_sub(self.from_ms) / self.interval_ms
    }
}
