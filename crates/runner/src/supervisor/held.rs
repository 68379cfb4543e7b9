//! The attempts that the supervisor holds, and the assignments it has seen: pure bookkeeping.

use std::collections::HashMap;
use std::sync::Arc;

use model::{Attempt, Outcome, StopCause};
use proto::supervisor::Start;

use super::prepared_task::PreparedTask;

/// Attempts beyond this are refused: a control part that assigns so many is faulty.
pub(super) const HELD_MAX: usize = 200_000;

/// The state of an attempt.
#[derive(Debug)]
pub(super) enum State {
    /// It waits for its directory or its image.
    Staging { start: Arc<Start>, seq: u64, item: Option<Box<[u8]>> },
    /// It waits for free resources.
    Waiting { prepared: Arc<PreparedTask>, item: Option<Box<[u8]>> },
    /// Its process is being spawned. With a cause, it is stopped as soon as that is done.
    Starting(Option<StopCause>),
    /// It runs, under this key in the [`RunningTable`](super::running::RunningTable).
    Running(usize),
    /// It has ended, and its outcome is being written to disk.
    Ending { urgent: bool },
    /// It has ended; the daemon has not told the supervisor to forget it yet.
    Ended(Outcome),
}

/// The last assignment that was seen. Older ones are ignored, so that a repeated request starts an
/// attempt only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LastAssignment {
    pub(super) epoch: u64,
    pub(super) seq: u64,
}

impl LastAssignment {
    /// Records the `count` assignments from `seq` on; returns how many of them had been seen
    /// before.
    pub(super) fn record(&mut self, epoch: u64, seq: u64, count: usize) -> usize {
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

/// All attempts that the supervisor holds.
pub(super) type HeldAttempts = HashMap<Attempt, State>;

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
