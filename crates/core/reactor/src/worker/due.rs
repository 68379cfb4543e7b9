//! What a worker sends when its time has come, and the timer for that.

use proto::session::{Heartbeat, Offer};

use super::{Effect, Now, Worker, to_control};

impl Worker {
    pub(super) fn report(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if self.epoch.is_some()
            && self.session_open
            && let Some(report) = self.outbox.report(now.steady_ms, self.held.len())
        {
            effects.push(to_control(to_control::Kind::Report(report)));
        }
    }

    /// Sends a heartbeat if one is due, or leaves a session without answers.
    pub(super) fn heartbeat(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if !self.session_open || self.supervisor.is_none() {
            return;
        }
        if self.lease.is_silent(now.steady_ms) {
            self.session_open = false;
            self.lease.session_closed();
            self.leave_session();
            return effects.push(Effect::LeaveSession);
        }
        if let Some(number) = self.lease.heartbeat(self.held.is_empty(), now.steady_ms) {
            effects.push(to_control(to_control::Kind::Heartbeat(Heartbeat { number })));
        }
    }

    /// Makes an offer if one is due.
    pub(super) fn offer(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if self.epoch.is_some() && self.session_open && self.offers.take_due(now.steady_ms) {
            effects.push(to_control(to_control::Kind::Offer(Offer {})));
        }
    }

    pub(super) fn set_timer(&mut self, effects: &mut Vec<Effect>) {
        if !self.session_open {
            return;
        }

        let is_registered = self.epoch.is_some();
        let lease_ms =
            if self.supervisor.is_some() { self.lease.due_ms(self.held.is_empty()) } else { None };
        let report_ms = if is_registered { self.outbox.due_ms() } else { None };
        let offer_ms = if is_registered { self.offers.due_ms() } else { None };
        let due_ms =
            [lease_ms, report_ms, offer_ms, self.failing_gpus.due_ms()].into_iter().flatten().min();
        let Some(due_ms) = due_ms else { return };

        if self.timer_at_ms.is_none_or(|at_ms| due_ms < at_ms) {
            self.timer_at_ms = Some(due_ms);
            effects.push(Effect::Timer(due_ms));
        }
    }
}
