//! Tells new assignments from repeated ones, for every executor and for the simulated one.

/// The last assignment that was seen. Older ones are ignored, so that a repeated request starts an
/// attempt only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LastAssignment {
    /// The epoch of the node.
    pub epoch: u64,
    /// The highest number in that epoch; 0 for none.
    pub seq: u64,
}

impl LastAssignment {
    /// Records the `count` assignments from `seq` on; returns how many of them had been seen
    /// before.
    pub fn record(&mut self, epoch: u64, seq: u64, count: usize) -> usize {
        if epoch < self.epoch {
            return count;
        }
        if epoch > self.epoch {
            *self = LastAssignment { epoch, seq: 0 };
        }
        let end = seq.saturating_add(count as u64);
        // Numbers start at 1, and `self.seq` is the highest one seen.
        let old = (self.seq + 1).saturating_sub(seq).min(count as u64);
        self.seq = self.seq.max(end.saturating_sub(1));
        old as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_counts_as_new_only_once() {
        let mut seen = LastAssignment::default();
        assert_eq!(seen.record(1, 1, 3), 0);
        assert_eq!(seen, LastAssignment { epoch: 1, seq: 3 });
        assert_eq!(seen.record(1, 1, 3), 3, "the same again");
        assert_eq!(seen.record(1, 3, 4), 1, "one of them again");
        assert_eq!(seen, LastAssignment { epoch: 1, seq: 6 });
        assert_eq!(seen.record(2, 1, 1), 0, "a new epoch counts from the start");
        assert_eq!(seen, LastAssignment { epoch: 2, seq: 1 });
        assert_eq!(seen.record(1, 7, 2), 2, "the old epoch is over");
        assert_eq!(seen.record(2, 1, 0), 0);
        assert_eq!(seen, LastAssignment { epoch: 2, seq: 1 });
    }
}
