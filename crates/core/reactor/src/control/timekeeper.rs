//! Keeps the cluster's time on the leader: stamps batches, says how its wall clock relates to the
//! stamps, and shifts the time forward once it can trust a clock that is ahead.
//!
//! It never shifts the time back by itself. That would make expired credentials valid again, so it
//! takes an admin.

use model::{Actor, Cause};
use proto::record::{LeaderClock, ShiftTime, command::Kind};
use state_machine::State;
use state_machine::cluster_time::{AGREEMENT_MS, KEEP_MS, LEAP_MS};

use crate::Now;
use crate::clocks::{ClusterClock, expected_ms};

/// How long the wall clock has to be ahead before the time is shifted to it, in milliseconds.
const FOLLOW_AFTER_MS: u64 = 15_000;
/// A clock that is further ahead than this is followed only after hours, unless something speaks for
/// it. Any mistake about the time zone is smaller. In milliseconds.
const PLAUSIBLE_LEAD_MS: u64 = 2 * 86_400_000;

#[derive(Debug)]
pub(super) struct Timekeeper {
    clock_ms_min: u64,
    stamps: ClusterClock,
    /// The first stamp of this leader, which was taken from its wall clock.
    first_stamp_ms: u64,
    /// The number of shifts at that time.
    first_shifts: u32,
    /// A time service, or a majority of the voters, agrees with the wall clock.
    pub(super) is_confirmed: bool,
    /// The earliest reading of the wall clock, for as long as this node has seen no time as recent.
    /// After an outage, a clock that has stood still agrees with the old batches all the same.
    unchecked_since_ms: Option<u64>,
    /// When the wall clock last agreed with the stamps. `None` if it has been behind them since, or
    /// is unchecked.
    agreed_at: Option<Now>,
    /// Since when the wall clock is far ahead of the stamps, on the monotonic clock.
    ahead_since_ms: Option<u64>,
}

impl Timekeeper {
    /// A wall clock before `clock_ms_min` is certainly wrong.
    pub(super) fn new(clock_ms_min: u64) -> Timekeeper {
        Timekeeper {
            clock_ms_min,
            stamps: ClusterClock::default(),
            first_stamp_ms: 0,
            first_shifts: 0,
            is_confirmed: false,
            unchecked_since_ms: Some(u64::MAX),
            agreed_at: None,
            ahead_since_ms: None,
        }
    }

    /// Starts again from the wall clock at the election. That clock was checked then, and earlier
    /// stamps of this node say nothing about it.
    ///
    /// A jump forward since it agreed with the stamps is left to [`Timekeeper::follow`], as on a
    /// leader that stays. Otherwise it would end everything that has less time left.
    pub(super) fn begin(&mut self, elected_at: Now, state: &State) {
        let unjumped_ms = self.agreed_at.map_or(u64::MAX, |at| expected_ms(at, elected_at));
        let unix_ms = elected_at.unix_ms.min(unjumped_ms).max(self.clock_ms_min);

        self.stamps = ClusterClock::default();
        self.unchecked_since_ms = None;
        self.ahead_since_ms = None;
        self.first_stamp_ms = self.stamps.stamp(Now { unix_ms, ..elected_at }, state);
        self.first_shifts = state.cluster_time().shifts;
    }

    /// Whether the wall clock is unchecked or has been behind the stamps since they last agreed, so
    /// that a jump forward is likely its correction.
    pub(super) fn may_be_behind(&self) -> bool {
        self.agreed_at.is_none()
    }

    /// Whether the wall clock is certainly wrong.
    pub(super) fn is_unset(&self, now: Now) -> bool {
        now.unix_ms < self.clock_ms_min
    }

    /// The cluster's time.
    pub(super) fn stamp(&mut self, now: Now, state: &State) -> u64 {
        let stamp_ms = self.stamps.stamp(now, state);
        self.compare_clock(now, stamp_ms, state);
        stamp_ms
    }

    fn compare_clock(&mut self, now: Now, stamp_ms: u64, state: &State) {
        if let Some(since_ms) = self.unchecked_since_ms.take() {
            let since_ms = since_ms.min(now.unix_ms);
            if state.cluster().is_none() || state.time_ms() < since_ms {
                self.unchecked_since_ms = Some(since_ms);
                return;
            }
        }

        if now.unix_ms.abs_diff(stamp_ms) <= AGREEMENT_MS {
            self.agreed_at = Some(now);
        } else if now.unix_ms < stamp_ms {
            self.agreed_at = None;
        }
    }

    /// The monotonic time at which the stamp will reach `at_ms`, or slightly before.
    pub(super) fn steady_at(&self, at_ms: u64) -> u64 {
        self.stamps.steady_at(at_ms)
    }

    /// What a batch with this stamp says about the wall clock.
    pub(super) fn report(&self, now: Now, stamp_ms: u64, state: &State) -> LeaderClock {
        let shifts = state.cluster_time().shifts;
        let ahead_ms = now.unix_ms.wrapping_sub(stamp_ms).cast_signed();
        // Once a batch of this leader is applied, the state's time is past its first stamp.
        let has_leapt = state.cluster().is_some()
            && shifts == self.first_shifts
            && self.first_stamp_ms > state.time_ms().saturating_add(LEAP_MS);
        LeaderClock {
            shifts,
            ahead_ms: if ahead_ms.unsigned_abs() > AGREEMENT_MS { ahead_ms } else { 0 },
            is_unset: self.is_unset(now),
            has_leapt,
        }
    }

    /// Whether the state tells something else about the wall clock than a new batch would.
    pub(super) fn has_news(&self, now: Now, stamp_ms: u64, state: &State) -> bool {
        let report = self.report(now, stamp_ms, state);
        let known = state.cluster_time();
        report.is_unset != known.is_clock_unset
            || report.ahead_ms.abs_diff(known.clock_ahead_ms) > AGREEMENT_MS
    }

    /// The command that shifts the time forward to the wall clock, when that is due.
    pub(super) fn follow(&mut self, now: Now, stamp_ms: u64) -> Option<Kind> {
        let lead_ms = now.unix_ms.saturating_sub(stamp_ms);
        if lead_ms <= AGREEMENT_MS {
            self.ahead_since_ms = None;
            return None;
        }

        let is_trusted = self.is_confirmed || self.may_be_behind() || lead_ms <= PLAUSIBLE_LEAD_MS;
        let wait_ms = if is_trusted { FOLLOW_AFTER_MS } else { KEEP_MS };
        let since_ms = *self.ahead_since_ms.get_or_insert(now.steady_ms);
        if now.steady_ms - since_ms < wait_ms {
            return None;
        }

        // If the command is lost, it is proposed again after another wait.
        self.ahead_since_ms = None;
        let because = Cause::new(Actor::Node, "the leader's clock was set forward");
        Some(Kind::ShiftTime(ShiftTime {
            to_ms: now.unix_ms,
            because: Some(because.into()),
            from: None,
        }))
    }
}
