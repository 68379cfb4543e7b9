//! The lease: when its deadline passes, every running task has ended, with or without a daemon.
//!
//! The deadline is on a clock that includes suspend, so a machine that wakes up too late ends its
//! tasks at once. Tasks with `on_lost: wait` go on, because nothing replaces them.

use model::{lease_kill_ms, lease_term_ms};
use proto::supervisor::Lease;

/// How far an expiring lease has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// There is time left, or no lease.
    #[default]
    Kept,
    /// Tasks have been asked to end; nothing starts.
    Ends,
    /// Remaining tasks have been killed.
    Killed,
}

/// The lease, and how far its expiry has got.
#[derive(Debug, Default)]
pub(super) struct LeaseTimer {
    current: Lease,
    stage: Stage,
}

impl LeaseTimer {
    /// The lease that the daemon sent last.
    pub(super) fn current(&self) -> Lease {
        self.current
    }

    /// Whether nothing may start any more.
    pub(super) fn is_ending(&self) -> bool {
        self.stage >= Stage::Ends
    }

    /// Whether remaining tasks are killed at once.
    pub(super) fn is_killing(&self) -> bool {
        self.stage == Stage::Killed
    }

    /// When the next stage begins, in microseconds since boot.
    pub(super) fn next(&self) -> Option<u64> {
        let Lease { lease_ms, deadline_ms, .. } = self.current;
        let before_ms = match self.stage {
            Stage::Kept => lease_term_ms(lease_ms),
            Stage::Ends => lease_kill_ms(lease_ms),
            Stage::Killed => return None,
        };
        (lease_ms > 0).then(|| deadline_ms.saturating_sub(before_ms).saturating_mul(1000))
    }

    pub(super) fn renew(&mut self, current: Lease) {
        *self = LeaseTimer { current, stage: Stage::Kept };
    }

    /// Moves on to the stage that `now` calls for; returns it if it is a new one.
    pub(super) fn advance(&mut self, now: u64) -> Option<Stage> {
        let before = self.stage;
        while self.next().is_some_and(|at| at <= now) {
            self.stage = if self.stage == Stage::Kept { Stage::Ends } else { Stage::Killed };
        }
        (self.stage != before).then_some(self.stage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_end_six_seconds_before_the_lease_and_are_killed_one_second_before() {
        let mut timer = LeaseTimer::default();
        assert_eq!((timer.next(), timer.advance(u64::MAX)), (None, None), "there is none");
        timer.renew(Lease { lease_ms: 30_000, deadline_ms: 100_000, term: 1 });
        assert_eq!(timer.next(), Some(94_000_000));
        assert_eq!(timer.advance(93_999_999), None);
        assert_eq!(timer.advance(94_000_000), Some(Stage::Ends));
        assert!(timer.is_ending() && !timer.is_killing());
        assert_eq!(timer.next(), Some(99_000_000));
        assert_eq!(timer.advance(99_000_000), Some(Stage::Killed));
        assert_eq!((timer.advance(u64::MAX), timer.next()), (None, None));
        timer.renew(Lease { lease_ms: 1_000, deadline_ms: 200_000, term: 1 });
        assert_eq!((timer.is_ending(), timer.next()), (false, Some(199_500_000)));
        assert_eq!(timer.advance(300_000_000), Some(Stage::Killed), "it woke up too late");
    }
}
