//! The wall clocks of several control parts.
//!
//! They differ by less than the cluster allows, and change within that limit. Now and then, one is
//! set an hour off. Its control part is not elected, and if it is the leader, another one takes
//! over once the clocks have been compared. The cluster's time therefore stays close to the correct
//! one under every leader.

use reactor::control::LeaderId;

use super::clock::{HOUR_MS, Moment, right_ms};
use super::event::{ControlEvent, Event};
use super::{SECOND, World, note};

/// The largest error of an accepted clock, so that two clocks differ by less than 5 s.
const SKEW_MS_MAX: u64 = 2_400;
/// How long a leader with a wrong clock may go on at most, which is how long it trusts its last
/// comparison.
const WRONG_US_MAX: u64 = 15 * SECOND;
/// The largest error of the cluster's time, in milliseconds: that of an accepted clock, plus what a
/// leader adds while it follows a wrong clock unnoticed, twice.
pub(super) const AHEAD_MS_MAX: u64 = SKEW_MS_MAX + 2 * (WRONG_US_MAX / 1_000 / 8 + 200);

impl World {
    /// Records the stamp of a batch of one of several control parts. A deposed leader may have any
    /// clock, because its batches are never applied.
    pub(super) fn seal_of_many(&mut self, batch: (LeaderId, u64), stamp_ms: u64) {
        let ahead_ms = stamp_ms.cast_signed() - self.right_ms().cast_signed();
        // The difference between two clocks is what their stamps differ by, apart from the elapsed
        // time.
        let leaps_ms = ahead_ms.saturating_add_unsigned(AHEAD_MS_MAX).max(0).cast_unsigned();
        let moment = Moment { stamp_ms, at_us: self.now_us, leaps_ms };
        self.clock.seal_of_many(batch, moment);
        if batch.0 == self.journal.leader {
            self.clock.goes_on(moment, stamp_ms - 2 * AHEAD_MS_MAX);
        }
    }

    /// Checks the cluster's time after a batch made at `now`.
    pub(super) fn check_time(&mut self, now: Moment) {
        let ahead_ms = now.stamp_ms.cast_signed() - right_ms(now.at_us).cast_signed();
        if self.hosts.len() > 1 && ahead_ms.unsigned_abs() > AHEAD_MS_MAX {
            self.broken(format!("the time of the cluster is {ahead_ms} ms ahead of the right one"));
        }
    }

    /// Whether the clock is correct enough for this host to lead.
    pub(super) fn is_right(&self, host: usize) -> bool {
        self.hosts[host].skew_ms.unsigned_abs() <= SKEW_MS_MAX
    }

    /// Whether one of several clocks is wrong. A suspend would prolong the time until a leader
    /// notices.
    pub(super) fn is_one_of_many_wrong(&self) -> bool {
        let count = self.hosts.len();
        count > 1 && !(0..count).all(|host| self.is_right(host))
    }

    /// Changes the clock of one control part within the limit, or by an hour if all others are
    /// correct.
    pub(super) fn jump_clock_of_many(&mut self) {
        let host = self.rng.below(self.hosts.len() as u64) as usize;
        let mut others = (0..self.hosts.len()).filter(|other| *other != host);
        let can_be_wrong = !self.clock.has_just_slept() && others.all(|other| self.is_right(other));
        let skew_ms = match self.rng.below(4) {
            0 if can_be_wrong => HOUR_MS,
            1 if can_be_wrong => -HOUR_MS,
            _ => self.rng.within(0, 2 * SKEW_MS_MAX) as i64 - SKEW_MS_MAX as i64,
        };
        self.hosts[host].skew_ms = skew_ms;
        note!(self, "host {host}: the clock is off by {skew_ms} ms");
        if !self.is_right(host) {
            let delay = self.rng.within(0, WRONG_US_MAX);
            self.after(delay, Event::Control(ControlEvent::CompareClocks { host }));
        }
    }

    /// Replaces a leader with a wrong clock. If no other host can lead, an operator corrects the
    /// clock.
    pub(super) fn compare_clocks(&mut self, host: usize) {
        let leads = self.journal.leader_life == self.hosts[host].life;
        if !self.is_right(host) && leads && !self.elect_another() {
            note!(self, "host {host}: the clock is set");
            self.hosts[host].skew_ms = 0;
            self.elect(host);
        }
    }
}
