//! `ShiftTime`: sets the cluster's time to the leader's wall clock.
//!
//! What counts from an instant, like a timeout, a backoff, a start delay or a drain, moves with the
//! time and keeps what it has left. Dates stay: the start date of a run, the expiry of a join token,
//! and the ticks of schedules. Nothing that was revoked or deleted comes back.

mod runs;

use std::sync::Arc;

use model::{NodeId, instant};
use proto::record::ShiftTime;

use crate::answer::Answer;
use crate::change::{Action, Change};
use crate::cluster_time::{LEAP_MS, Shift};
use crate::context::Context;
use crate::scheduling;
use crate::state::State;
use crate::timers::Timer;
use crate::token::Token;

pub(crate) fn apply(state: &mut State, context: &mut Context, command: &ShiftTime) -> Answer {
    let from_ms = context.now_ms;
    let to_ms = command.to_ms;
    let undoes_leap = to_ms < from_ms && to_ms < state.cluster_time.leapt_to_ms;
    let shift = Shift { from_ms, to_ms, right_until_ms: if undoes_leap { to_ms } else { 0 } };

    set_time(state, shift);
    context.now_ms = to_ms;

    runs::shift(state, context, shift);
    shift_nodes(state, shift);
    // The deadline of a reboot follows from the placement of its attempt.
    context.reboots_to_review.extend(state.nodes.keys());
    shift_pools(state, shift);
    shift_triggers(state, shift);
    state.sharing.shift(shift);
    state.track_records.shift(shift);
    state.keys.shift(shift);
    state.staged.shift(shift);
    if shift.is_back() {
        shift_tokens(state, shift);
        state.alerts.shift_back(shift);
        scheduling::rewind(state, context, to_ms);
        scheduling::outdate_early_ticks(state, context, to_ms);
    }

    let [from, to] = [from_ms, to_ms].map(instant::rfc3339_seconds);
    let because = command.because.clone().unwrap_or_default();
    let on = format!("from {from} to {to}");
    context.record_change(Change::new(Action::ResetTime, on, &because, command.from.as_ref()));
    Answer::TimeShifted { by_ms: to_ms.wrapping_sub(from_ms).cast_signed() }
}

fn set_time(state: &mut State, shift: Shift) {
    state.time_ms = shift.to_ms;

    let time = &mut state.cluster_time;
    time.shifts = time.shifts.wrapping_add(1);
    time.clock_ahead_ms = 0;
    time.is_clock_unset = false;
    time.leapt_to_ms = time.leapt_to_ms.min(shift.to_ms);
    if shift.to_ms > shift.from_ms.saturating_add(LEAP_MS) {
        time.keep_expired_from(shift.to_ms);
    } else if shift.is_back() {
        time.keeps_expired_until_ms = 0;
    }
}

/// Shifts loans, drains, and since when nodes are unavailable.
fn shift_nodes(state: &mut State, shift: Shift) {
    let ids: Vec<NodeId> = state.nodes.keys().copied().collect();
    for id in ids {
        let Some(node) = state.nodes.get_mut(&id).map(Arc::make_mut) else { continue };
        for (_, borrower) in &node.borrowers {
            if let Some(loan) = node.assigned.get_mut(borrower).and_then(|of| of.loan.as_mut()) {
                loan.since_ms = shift.past(loan.since_ms);
            }
        }

        node.unavailable_since_ms = shift.past(node.unavailable_since_ms);
        let Some(drain) = &mut node.drain else { continue };
        if !drain.stops
            && let Some(until_ms) = &mut drain.until_ms
        {
            state.timers.clear(&Timer::Drain { at_ms: *until_ms, node: id });
            *until_ms = shift.moved(*until_ms);
            state.timers.set(Timer::Drain { at_ms: *until_ms, node: id });
        }
        drain.since_ms = shift.past(drain.since_ms);
    }
}

fn shift_pools(state: &mut State, shift: Shift) {
    for (name, mut pool) in state.pools.0.clone() {
        pool.failures.at_ms = shift.past(pool.failures.at_ms);
        pool.replacements.at_ms = shift.past(pool.replacements.at_ms);
        for (id, mut machine) in pool.machines.clone() {
            Arc::make_mut(&mut machine).requested_ms = shift.past(machine.requested_ms);
            pool.machines.insert(id, machine);
        }
        state.pools.0.insert(name, pool);
    }
}

/// Shifts the looks of watches, and the ages of the deliveries of webhooks.
fn shift_triggers(state: &mut State, shift: Shift) {
    for (job, mut shared) in state.triggers.clone() {
        let triggers = Arc::make_mut(&mut shared);
        let watch = &mut triggers.watch;
        for at_ms in [&mut watch.begun_ms, &mut watch.ended_ms, &mut watch.forget_from_ms] {
            *at_ms = shift.past(*at_ms);
        }
        for (at_ms, _) in triggers.by_age.iter_mut() {
            *at_ms = shift.past(*at_ms);
        }
        state.triggers.insert(job, shared);
    }
}

/// Moves back the expiry of tokens that were issued in what is now the future. No shift gives a
/// token more time than it was issued for, so none is moved forward.
fn shift_tokens(state: &mut State, shift: Shift) {
    let shift = Shift { right_until_ms: shift.to_ms, ..shift };
    for old in state.tokens.clone().iter() {
        let mut token = Token::clone(old);
        let issued_ms = old.rotation.as_ref().map_or(old.created_ms, |rotation| rotation.at_ms);
        if token.expires_ms > 0 && issued_ms > shift.to_ms {
            token.expires_ms = shift.moved(token.expires_ms);
        }
        token.created_ms = shift.past(token.created_ms);
        if let Some(rotation) = &mut token.rotation {
            rotation.at_ms = shift.past(rotation.at_ms);
            // A text that has been replaced must not begin to work again.
            rotation.old_until_ms = shift.moved(rotation.old_until_ms);
        }

        if let Some(timer) = old.timer() {
            state.timers.clear(&timer);
        }
        state.insert_token(token);
    }
}
