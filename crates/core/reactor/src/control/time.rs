//! What the control part does as time passes, and which time it goes by.

use proto::record::command::Kind;
use state_machine::{Refusal, TimeFault};

use super::batch::Origin;
use super::{Control, Effect, Event, ticker};
use crate::Now;

/// The longest timer, in milliseconds. During a suspend the monotonic clock goes on but a sleep
/// does not, so this limits how late an expired timer is noticed.
const TIMER_MS_MAX: u64 = 10_000;

impl Control {
    /// The time to go by. A jump of the wall clock counts at once if an admin vouches for it, or if
    /// it may be the correction that has let this node be elected.
    pub(super) fn believed_time(&mut self, now: Now, event: &Event) -> Now {
        let settled = self.wall_clock.read(now);
        let may_be_correction = now.unix_ms < settled.unix_ms || self.timekeeper.may_be_behind();
        match event {
            Event::Leadership(Some(_)) if may_be_correction => self.wall_clock.believe(now),
            Event::Request { command: Kind::ShiftTime(_), .. } => self.wall_clock.believe(now),
            _ => settled,
        }
    }

    /// Puts the leader's wall clock into a request that needs it.
    pub(super) fn with_time(&mut self, mut command: Kind, now: Now) -> Result<Kind, Refusal> {
        let is_unset = self.timekeeper.is_unset(now);
        match &mut command {
            Kind::ShiftTime(_) if is_unset => {
                return Err(Refusal::NotNow(TimeFault::ClockUnset.to_string()));
            }
            Kind::ShiftTime(shift) => shift.to_ms = now.unix_ms,
            // No ticks are made, so a change of a job does not wait for them.
            Kind::ApplyJobs(apply) if is_unset => {
                apply.now_ms = self.timekeeper.stamp(now, &self.state);
                apply.ticks_until_ms = None;
            }
            Kind::RemoveJob(remove) if is_unset => remove.ticks_until_ms = None,
            _ => return Ok(ticker::stamped(command, now)),
        }
        Ok(command)
    }

    /// Commits what has become due: lost nodes, ticks, and the current time if the state waits for
    /// it and no other batch would bring it.
    pub(super) fn advance_time(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let stamp_ms = self.timekeeper.stamp(now, &self.state);
        if self.leader.is_none() || !self.caught_up {
            return;
        }

        for lost in self.leases.expire(&self.state, now.steady_ms, &mut self.batcher) {
            self.sessions.lose_node(lost, effects);
        }
        self.sessions.review_extensions(&self.state, stamp_ms, &mut self.batcher);
        let lease_ms = self.config.lease_ms;
        self.leases.end_recovery(&self.state, lease_ms, now.steady_ms, &mut self.batcher);
        // A clock that has just jumped may have been corrected, and a shift is not taken back.
        if self.wall_clock.is_settled()
            && let Some(shift) = self.timekeeper.follow(now, stamp_ms)
        {
            let _ = self.batcher.push(Origin::Internal, shift);
        }
        if !self.timekeeper.is_unset(now) {
            let is_sole_voter = self.sessions.has_sole_voter();
            self.ticker.propose(&self.state, now, is_sole_voter, &mut self.batcher);
        }
        self.take_back_parked(now, stamp_ms, effects);
        if !self.batcher.is_idle() {
            return; // This is called again when the batch is delivered.
        }

        self.plan_again_ms.take_if(|at_ms| *at_ms <= self.state.time_ms());
        let next_timer_ms = self.state.next_timer_ms().into_iter().chain(self.plan_again_ms).min();
        let is_due = next_timer_ms.is_some_and(|next_timer_ms| next_timer_ms <= stamp_ms);
        // Jobs can use the features of a new level once a batch of that level is committed.
        let is_upgraded = self.state.cluster().is_some() && self.level() > self.state.level();
        if is_due || is_upgraded || self.timekeeper.has_news(now, stamp_ms, &self.state) {
            let _ = self.batcher.push(Origin::Internal, Kind::AdvanceTime(Default::default()));
        }
        if self.batcher.is_idle() {
            self.set_timer(now, next_timer_ms, effects);
        }
    }

    /// Asks to be woken for the next thing that is due. `next_timer_ms` is by the cluster's time.
    fn set_timer(&mut self, now: Now, next_timer_ms: Option<u64>, effects: &mut Vec<Effect>) {
        let ticks_ms =
            if self.timekeeper.is_unset(now) { None } else { ticker::wake_ms(&self.state, now) };
        let due_ms = [
            next_timer_ms.map(|at_ms| self.timekeeper.steady_at(at_ms)),
            self.leases.due_ms(),
            ticks_ms,
            self.parked_look_ms,
            self.plan_pace.held_until_ms(now.steady_ms),
        ];
        let Some(at_ms) = due_ms.into_iter().flatten().min() else { return };

        let at_ms = at_ms.min(now.steady_ms + TIMER_MS_MAX);
        if self.timer_at_ms.is_none_or(|asked| asked > at_ms) {
            self.timer_at_ms = Some(at_ms);
            effects.push(Effect::Timer(at_ms));
        }
    }
}
