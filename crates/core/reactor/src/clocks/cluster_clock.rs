//! The cluster's time, which follows the wall clock as long as that does not jump.
//!
//! Deadlines and backoffs are measured with the stamps. A clock that is set an hour forward must not
//! end a task that has an hour left, and one that is set back must not delay everything by an hour.
//! After a jump, stamps therefore advance with the monotonic clock. They make up for a small
//! difference slowly, and for a large one only by a committed shift.

use state_machine::State;

use crate::Now;

/// The wall clock is followed at once if it is ahead by no more than this, in milliseconds.
const STEP_MS: u64 = 2_000;
/// Stamps approach the wall clock by one millisecond in this many.
const SLEW: u64 = 8;
/// They do not approach a clock that is further off than this, in milliseconds. It would take hours,
/// during which all timers would be too fast or too slow.
const SLEW_RANGE_MS: u64 = 600_000;

/// Makes the stamps. The first one is taken from the wall clock.
#[derive(Debug, Default)]
pub(crate) struct ClusterClock {
    stamp_ms: u64,
    /// The time of the last stamp.
    steady_ms: Option<u64>,
    /// Elapsed time that has not been used for approaching the wall clock yet.
    credit_ms: u64,
    /// How many shifts of the cluster's time the last stamp includes.
    shifts: u32,
}

impl ClusterClock {
    /// Returns the stamp for `now`, which is at least the time of the state.
    pub(crate) fn stamp(&mut self, now: Now, state: &State) -> u64 {
        let shifts = state.cluster_time().shifts;
        if std::mem::replace(&mut self.shifts, shifts) != shifts && self.steady_ms.is_some() {
            self.stamp_ms = state.time_ms();
            self.steady_ms = Some(now.steady_ms);
        }
        self.stamp_after(now, state.time_ms())
    }

    fn stamp_after(&mut self, now: Now, known_ms: u64) -> u64 {
        let Some(before) = self.steady_ms.replace(now.steady_ms) else {
            self.stamp_ms = now.unix_ms.max(known_ms);
            return self.stamp_ms;
        };
        let passed = now.steady_ms.saturating_sub(before);
        self.stamp_ms = self.stamp_ms.saturating_add(passed).max(known_ms);
        let lead_ms = now.unix_ms.saturating_sub(self.stamp_ms);
        let lag_ms = self.stamp_ms.saturating_sub(now.unix_ms);
        if lead_ms <= STEP_MS && lag_ms == 0 {
            self.stamp_ms = now.unix_ms;
            self.credit_ms = 0;
            return self.stamp_ms;
        }
        if lead_ms.max(lag_ms) > SLEW_RANGE_MS {
            return self.stamp_ms;
        }
        self.credit_ms += passed;
        let slew = self.credit_ms / SLEW;
        self.credit_ms %= SLEW;
        self.stamp_ms += slew.min(lead_ms);
        // Stamps still never decrease, because at least as much time has passed since the last one.
        self.stamp_ms -= slew.min(lag_ms).min(passed);
        self.stamp_ms = self.stamp_ms.max(known_ms);
        self.stamp_ms
    }

    /// The monotonic time at which the stamp will reach `at_ms`, or slightly before.
    pub(crate) fn steady_at(&self, at_ms: u64) -> u64 {
        self.steady_ms.unwrap_or(0).saturating_add(at_ms.saturating_sub(self.stamp_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes stamps every `step_ms` for `total_ms`, with the wall clock off by `off_ms`.
    fn run(
        clock: &mut ClusterClock,
        from_ms: u64,
        total_ms: u64,
        step_ms: u64,
        off_ms: i64,
    ) -> u64 {
        let mut last = 0;
        for steady_ms in (from_ms..from_ms + total_ms).step_by(step_ms as usize) {
            let unix_ms = (1_000_000_000 + steady_ms).saturating_add_signed(off_ms);
            let stamp = clock.stamp_after(Now { unix_ms, steady_ms }, last);
            assert!(stamp >= last);
            last = stamp;
        }
        last
    }

    #[test]
    fn stamps_follow_a_wall_clock_that_does_not_jump() {
        let mut clock = ClusterClock::default();
        let end = run(&mut clock, 0, 10_000, 7, 0);
        assert!((1_000_009_990..=1_000_010_000).contains(&end), "{end}");
    }

    #[test]
    fn a_jump_of_minutes_hardly_changes_stamps_within_a_minute() {
        for off_ms in [300_000, -300_000] {
            for step_ms in [1, 3, 100] {
                let mut clock = ClusterClock::default();
                run(&mut clock, 0, 1_000, step_ms, 0);
                let end = run(&mut clock, 1_000, 60_000, step_ms, off_ms);
                let off = end.abs_diff(1_000_061_000);
                assert!(off < 8_000, "{off} ms off after a minute of {off_ms}");
                assert!(off > 6_000, "it approaches: {off}");
            }
        }
    }

    #[test]
    fn a_clock_that_is_off_by_an_hour_neither_speeds_up_nor_slows_down_the_stamps() {
        for off_ms in [3_600_000, -3_600_000] {
            let mut clock = ClusterClock::default();
            run(&mut clock, 0, 1_000, 100, 0);
            assert_eq!(run(&mut clock, 1_000, 60_000, 100, off_ms), 1_000_060_900);
        }
    }

    #[test]
    fn stamps_reach_the_wall_clock() {
        let mut clock = ClusterClock::default();
        run(&mut clock, 0, 1_000, 10, 0);
        let end = run(&mut clock, 1_000, 100_000, 10, 10_000);
        assert!(end.abs_diff(1_000_111_000) < 20, "{end}");
        let end = run(&mut clock, 101_000, 200_000, 10, -5_000);
        assert!(end.abs_diff(1_000_296_000) < 20, "{end}");
    }
}
