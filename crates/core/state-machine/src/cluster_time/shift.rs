//! How a shift of the cluster's time changes the instants in the state.

/// Maps instants from before a shift to the time after it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shift {
    /// The time before the shift, Unix milliseconds.
    pub(crate) from_ms: u64,
    /// The time after it.
    pub(crate) to_ms: u64,
    /// Instants up to this one stay. They are from before a leap that the shift undoes, and were
    /// right all along.
    pub(crate) right_until_ms: u64,
}

impl Shift {
    /// The new value of an instant in the past. 0 stands for none, and stays.
    pub(crate) fn past(self, at_ms: u64) -> u64 {
        if at_ms <= self.right_until_ms { at_ms } else { self.moved(at_ms) }
    }

    /// The instant that is as far from the new time as `at_ms` is from the old one.
    pub(crate) fn moved(self, at_ms: u64) -> u64 {
        at_ms.saturating_add(self.to_ms).saturating_sub(self.from_ms).max(1)
    }

    pub(crate) fn is_back(self) -> bool {
        self.to_ms < self.from_ms
    }
}
