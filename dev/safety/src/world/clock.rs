//! The clock of a single control part, and the stamps that its batches may have.
//!
//! Virtual time is the monotonic clock. The wall clock differs from it by whatever it was set to.
//! During a suspend both advance while nothing else happens. Stamps follow the monotonic clock
//! within an eighth, whatever the wall clock does. They may jump only by the rest of a correction
//! that is below a step, when the control part restarts, or by a committed shift. Every jump is
//! recorded here.

use std::collections::BTreeMap;

use reactor::Now;
use reactor::clocks::voters::SKEW_MS_MAX;
use reactor::control::LeaderId;

use super::{MS, SECOND, World, note};

const MINUTE: u64 = 60 * SECOND;
pub(super) const HOUR_MS: i64 = 3_600_000;
const YEAR_MS: i64 = 365 * 24 * HOUR_MS;
/// The most that a stamp jumps when it has nearly reached the wall clock, in milliseconds.
const STEP_MS: u64 = 2_000;
/// The most suspends in one world, so that idempotency keys do not expire.
const SUSPENDS_MAX: u32 = 4;
/// After a leap of the stamps, keys are kept for six hours. Stamps that run an eighth too fast need a little more than this.
const KEYS_AFTER_LEAP_US: u64 = 300 * MINUTE;
/// The longest delay of a timer without disruptions.
const LATE_US_MAX: u64 = 30 * SECOND;
/// The rounding error of two stamps.
const ROUNDING_MS: u64 = 3;

#[derive(Debug, Default)]
pub(super) struct Clock {
    suspends: u32,
    /// The end of the last suspend.
    resumed_us: u64,
    /// The life of the control part that was last elected.
    life: u64,
    /// That life has made a stamp.
    has_stamped: bool,
    /// How many changes of the wall clock in this life have not led to a jump of the stamps yet.
    steps_left: u32,
    /// How far the wall clock was set forward since the control part started.
    set_forward_ms: u64,
    last: Option<Stamps>,
    /// The number of shifts that the last stamp includes.
    shifts: u32,
    /// The sum of all jumps of the stamps.
    leaps_ms: u64,
    /// The sum of all suspends since those jumps have added up to an hour.
    slept_after_leap_us: u64,
    sealed: BTreeMap<(LeaderId, u64), Moment>,
    /// Since when a timer of the state machine has been overdue.
    overdue_us: Option<u64>,
}

/// The range of possible stamps at a given time.
#[derive(Clone, Copy, Debug)]
struct Stamps {
    low_ms: u64,
    high_ms: u64,
    at_us: u64,
}

/// A point in time: the stamp, the monotonic time, and the sum of all jumps until then.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) stamp_ms: u64,
    pub(super) at_us: u64,
    pub(super) leaps_ms: u64,
}

impl Moment {
    pub(super) fn stamped(self, stamp_ms: u64) -> Moment {
        Moment { stamp_ms, ..self }
    }

    /// Whether less than `wait_ms` have passed since `since`, by the stamps or by the monotonic
    /// clock.
    pub(super) fn is_early(self, since: Moment, wait_ms: u64) -> bool {
        let passed_us = self.at_us.saturating_sub(since.at_us);
        let leapt_ms = self.leaps_ms.saturating_sub(since.leaps_ms);
        self.stamp_ms < since.stamp_ms.saturating_add(wait_ms)
            || fastest_ms(passed_us) + leapt_ms + ROUNDING_MS < wait_ms
    }
}

/// The correct wall clock time in milliseconds.
pub(super) fn right_ms(now_us: u64) -> u64 {
    1_700_000_000_000 + now_us / MS
}

/// The most that stamps may advance in this time, an eighth too fast.
fn fastest_ms(passed_us: u64) -> u64 {
    passed_us * 9 / (8 * MS)
}

/// The least that stamps must advance in this time, an eighth too slow.
fn slowest_ms(passed_us: u64) -> u64 {
    passed_us * 7 / (8 * MS)
}

impl Clock {
    /// When a batch was sealed.
    pub(super) fn sealed(&self, leader: LeaderId, number: u64) -> Option<Moment> {
        self.sealed.get(&(leader, number)).copied()
    }

    /// A lower bound for a stamp made now.
    fn stamp_ms(&self, now_us: u64) -> u64 {
        self.last.map_or(0, |last| last.low_ms + slowest_ms(now_us - last.at_us))
    }

    /// Records that the control part has started.
    pub(super) fn note_start(&mut self) {
        self.set_forward_ms = 0;
    }

    /// Starts a new life of the control part, which adopts the wall clock when it is elected. It may
    /// leave out a jump forward that it has seen.
    fn begin_life(&mut self, life: u64, wall_ms: u64, at_us: u64) {
        self.life = life;
        self.has_stamped = false;
        self.steps_left = u32::from(self.set_forward_ms > 0);
        let low_ms = wall_ms.saturating_sub(self.set_forward_ms);
        let before = self.last.map_or(wall_ms, |last| last.high_ms);
        let high_ms = wall_ms.max(before);
        let ran_to =
            self.last.map_or(wall_ms, |last| last.high_ms + fastest_ms(at_us - last.at_us));
        self.leaps_ms += high_ms.saturating_sub(ran_to);
        self.last = Some(Stamps { low_ms, high_ms, at_us });
    }

    /// Records an election. If the same life is elected again before its first stamp, either
    /// election may have set the clock. It is the later one unless the journal was completely read
    /// in between.
    fn elect(&mut self, life: u64, wall_ms: u64, at_us: u64) {
        if self.life != life {
            return self.begin_life(life, wall_ms, at_us);
        }
        if self.has_stamped {
            return;
        }
        let (steps_left, before) = (self.steps_left, self.last);
        self.begin_life(life, wall_ms, at_us);
        self.steps_left = steps_left;
        if let (Some(last), Some(before)) = (&mut self.last, before) {
            let passed_us = at_us - before.at_us;
            last.low_ms = last.low_ms.min(before.low_ms + slowest_ms(passed_us));
            last.high_ms = last.high_ms.max(before.high_ms + fastest_ms(passed_us));
        }
    }

    /// Records that the wall clock was set. A leader takes its first stamp once it has read the
    /// journal, so a step back until then counts, if it is too small to be held back as a jump.
    fn note_step(&mut self, step_ms: i64) {
        self.steps_left += 1;
        self.set_forward_ms += step_ms.max(0).unsigned_abs();
        if !self.has_stamped
            && (-SKEW_MS_MAX.cast_signed()..0).contains(&step_ms)
            && let Some(last) = &mut self.last
        {
            last.low_ms -= step_ms.unsigned_abs();
        }
    }

    /// Starts again from a stamp that includes another number of shifts than the last one. That of
    /// a shift itself may lag behind the wall clock, and step up to it.
    fn note_shifts(&mut self, shifts: u32, stamp_ms: u64, at_us: u64) {
        if std::mem::replace(&mut self.shifts, shifts) != shifts {
            self.last = Some(Stamps { low_ms: stamp_ms, high_ms: stamp_ms, at_us });
            self.steps_left += 1;
        }
    }

    /// Records the stamp of a sealed batch. Returns a description if it violates the limits.
    fn seal(&mut self, batch: (LeaderId, u64), stamp_ms: u64, at_us: u64) -> Option<String> {
        if self.sealed.contains_key(&batch) {
            return None; // The batch is proposed again.
        }
        let last = self.last?;
        let passed_us = at_us - last.at_us;
        let mut broken = None;
        let mut leap = stamp_ms.saturating_sub(last.high_ms + fastest_ms(passed_us));
        self.leaps_ms += leap;
        while leap > ROUNDING_MS && self.steps_left > 0 {
            leap = leap.saturating_sub(STEP_MS);
            self.steps_left -= 1;
        }
        if leap > ROUNDING_MS {
            broken = Some(format!("stamps jumped by {leap} ms in {} ms", passed_us / MS));
        }
        if stamp_ms + ROUNDING_MS < last.low_ms + slowest_ms(passed_us) {
            broken = Some(format!("stamps stand still: {last:?}, then {stamp_ms} at {at_us}"));
        }
        self.has_stamped = true;
        self.last = Some(Stamps { low_ms: stamp_ms, high_ms: stamp_ms, at_us });
        self.sealed.insert(batch, Moment { stamp_ms, at_us, leaps_ms: self.leaps_ms });
        broken
    }
}

impl Clock {
    /// Whether no stamp was made since the last suspend. The next one may then approach the wall
    /// clock by an eighth of the suspended time.
    pub(super) fn has_just_slept(&self) -> bool {
        self.last.is_some_and(|last| last.at_us < self.resumed_us)
    }

    /// Records a batch of one of several control parts.
    pub(super) fn seal_of_many(&mut self, batch: (LeaderId, u64), moment: Moment) {
        self.sealed.entry(batch).or_insert(moment);
    }

    /// Records that the leader made this batch. Its next stamp is at least `low_ms`.
    pub(super) fn goes_on(&mut self, moment: Moment, low_ms: u64) {
        self.last = Some(Stamps { low_ms, high_ms: moment.stamp_ms, at_us: moment.at_us });
    }
}

impl World {
    /// The current time as the control part sees it.
    pub(super) fn control_now(&self, host: usize) -> Now {
        Now { unix_ms: self.wall_ms(host), steady_ms: self.now_us / MS }
    }

    /// Records the election of a single control part.
    pub(super) fn elect_single(&mut self, life: u64) {
        if self.hosts.len() == 1 {
            self.clock.elect(life, self.wall_ms(0), self.now_us);
        }
    }

    /// The wall clock of a host.
    fn wall_ms(&self, host: usize) -> u64 {
        self.right_ms().saturating_add_signed(self.hosts[host].skew_ms)
    }

    /// The correct wall clock time.
    pub(super) fn right_ms(&self) -> u64 {
        right_ms(self.now_us)
    }

    /// Checks the stamp of a batch that a control part has made.
    pub(super) fn check_stamp(&mut self, number: u64, leader: LeaderId, record: &[u8]) {
        let header = state_machine::decode(0, record).ok().and_then(|batch| batch.header);
        let stamp_ms = header.map_or(0, |header| header.time_ms);
        if self.hosts.len() > 1 {
            return self.seal_of_many((leader, number), stamp_ms);
        }
        if self.clock.sealed(leader, number).is_none() {
            let shifts = header.and_then(|header| header.clock).map_or(0, |clock| clock.shifts);
            self.clock.note_shifts(shifts, stamp_ms, self.now_us);
        }
        if let Some(what) = self.clock.seal((leader, number), stamp_ms, self.now_us) {
            self.broken(format!("batch {number} of {leader:?}: {what}"));
        }
    }

    /// Returns the stamp for a batch that is made without a running control part.
    pub(super) fn offline_ms(&mut self, leader: LeaderId, number: u64) -> u64 {
        self.lives += 1;
        let host = (0..self.hosts.len()).find(|host| self.is_right(*host)).unwrap_or_default();
        let wall_ms = self.wall_ms(host);
        let stamp_ms = self.oracle.state.time_ms().max(wall_ms);
        match self.hosts.len() {
            1 => {
                self.clock.note_start();
                self.clock.begin_life(self.lives, wall_ms, self.now_us);
                self.clock.note_shifts(
                    self.oracle.state.cluster_time().shifts,
                    stamp_ms,
                    self.now_us,
                );
                let broken = self.clock.seal((leader, number), stamp_ms, self.now_us);
                if let Some(what) = broken {
                    self.broken(what);
                }
            }
            _ => self.seal_of_many((leader, number), stamp_ms),
        }
        stamp_ms
    }

    /// Checks that due timers fire after the disruptions have ended, even if nothing else happens.
    pub(super) fn check_timers(&mut self) {
        let due = self.oracle.state.next_timer_ms();
        if due.is_none_or(|due_ms| due_ms > self.clock.stamp_ms(self.now_us)) {
            self.clock.overdue_us = None;
            return;
        }
        let since_us = *self.clock.overdue_us.get_or_insert(self.now_us);
        if self.now_us - since_us > LATE_US_MAX {
            self.broken(format!("a timer is due at {due:?} and has not fired"));
        }
    }

    /// Sets the wall clock of the control part off by seconds, an hour or a year, or corrects it.
    pub(super) fn jump_clock(&mut self) {
        if self.hosts.len() > 1 {
            return self.jump_clock_of_many();
        }
        let skew_ms = match self.rng.below(16) {
            0..4 => self.hosts[0].skew_ms + HOUR_MS,
            4..8 => self.hosts[0].skew_ms - HOUR_MS,
            8 => YEAR_MS,
            9 => -YEAR_MS,
            _ => self.rng.below(20_000) as i64 - 10_000,
        };
        self.clock.note_step(skew_ms - self.hosts[0].skew_ms);
        self.hosts[0].skew_ms = skew_ms;
        note!(self, "control: the clock is off by {skew_ms} ms");
    }

    /// Suspends all machines: the clocks advance, while all pending events are delayed by the same
    /// time.
    pub(super) fn suspend(&mut self) {
        if self.clock.suspends == SUSPENDS_MAX || self.is_one_of_many_wrong() {
            return;
        }
        self.clock.suspends += 1;
        let slept_us = self.rng.skewed(MINUTE, 300 * MINUTE);
        if self.clock.leaps_ms >= HOUR_MS as u64 {
            self.clock.slept_after_leap_us += slept_us;
        }
        if self.clock.slept_after_leap_us >= KEYS_AFTER_LEAP_US {
            self.give_up_keys();
        }
        note!(self, "everything is suspended for {} s", slept_us / SECOND);
        self.skip_time(slept_us);
    }

    /// Advances the clocks, and delays all pending events by the same time.
    pub(super) fn skip_time(&mut self, slept_us: u64) {
        let queue = std::mem::take(&mut self.queue).into_iter();
        self.queue = queue.map(|((at_us, number), e)| ((at_us + slept_us, number), e)).collect();
        self.links.sleep(slept_us);
        self.journal.sleep(slept_us);
        for daemon in self.nodes.iter_mut().filter_map(|node| node.daemon.as_mut()) {
            daemon.last_us = daemon.last_us.map(|last_us| last_us + slept_us);
        }
        self.now_us += slept_us;
        self.clock.resumed_us = self.now_us;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: LeaderId = (1, 1);

    /// Whether a leader may stamp a batch with a clock that is set back a second after its election.
    fn may_follow(step_ms: i64, has_stamped: bool) -> bool {
        let mut clock = Clock::default();
        clock.elect(1, right_ms(0), 0);
        if has_stamped {
            assert_eq!(clock.seal((LEADER, 1), right_ms(0), 0), None);
        }
        clock.note_step(step_ms);
        clock.seal((LEADER, 2), right_ms(SECOND).saturating_add_signed(step_ms), SECOND).is_none()
    }

    #[test]
    fn only_the_first_stamp_may_follow_a_small_step_back() {
        assert!(may_follow(-4_000, false));
        assert!(!may_follow(-4_000, true));
        assert!(!may_follow(-6_000, false));
    }

    #[test]
    fn a_leader_may_leave_out_only_a_jump_forward_that_it_has_seen() {
        let may_leave_out = |has_seen: bool| {
            let mut clock = Clock::default();
            clock.note_step(14_000);
            if !has_seen {
                clock.note_start();
            }
            clock.elect(1, right_ms(0) + 14_000, 0);
            clock.seal((LEADER, 1), right_ms(SECOND), SECOND).is_none()
        };
        assert!(may_leave_out(true));
        assert!(!may_leave_out(false));
    }
}
