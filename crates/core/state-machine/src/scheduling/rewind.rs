//! Lets schedules go on after the leader's clock has gone back, without running a tick twice.

use model::{JobId, TickResult, level};
use proto::record::ReopenTicks;

use super::Scheduler;
use crate::answer::Answer;
use crate::cluster_time::AGREEMENT_MS;
use crate::context::Context;
use crate::jobs::Schedule;
use crate::state::State;

/// Takes back all schedules that are ahead of `to_ms`.
pub(crate) fn rewind(state: &mut State, context: &mut Context, to_ms: u64) -> Answer {
    for (id, job) in state.jobs.clone().iter() {
        for (position, schedule) in job.schedules.iter().enumerate() {
            if schedule.until_ms > to_ms
                || schedule.wait_ends_ms().is_some()
                || schedule.unknown_until_ms > context.now_ms
            {
                Scheduler::with(state, context, id, position, |scheduler| scheduler.rewind(to_ms));
            }
        }
    }
    state.cluster_time.ticked_until_ms = to_ms;
    Answer::Done
}

/// Makes the ticks stale that have run ahead of their time, and tells of them. It takes an admin's word that
/// `to_ms` is right: after a mere rewind, it may be the new time that is wrong.
pub(crate) fn outdate_early_ticks(state: &mut State, context: &mut Context, to_ms: u64) {
    if context.level < level::PERIODS {
        return;
    }
    let from_ms = to_ms.saturating_add(AGREEMENT_MS);
    for (id, job) in state.jobs.clone().iter() {
        for (position, schedule) in job.schedules.iter().enumerate() {
            let states = schedule.tick_states();
            let ended = states.results.within(from_ms..=u64::MAX);
            let ended = ended
                .filter(|span| matches!(span.result, TickResult::Succeeded | TickResult::Settled));
            let live = states.runs.iter().filter(|live| !live.is_manual && live.tick_ms >= from_ms);
            let ranges = ended.map(|span| (span.first_ms, span.last_ms));
            let ranges = ranges.chain(live.map(|live| (live.tick_ms, live.tick_ms)));
            if let Some((first_ms, last_ms)) = ranges.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))) {
                Scheduler::with(state, context, id, position, |of| {
                    of.outdate_early(first_ms, last_ms)
                });
            }
        }
    }
}

/// Takes note of ticks that an earlier version has recorded as missed. The leader's next rewind
/// then finds them.
pub(crate) fn reopen(state: &mut State, reopen: &ReopenTicks) -> Answer {
    // A repeated command must not free ticks that have run since the first.
    if state.cluster_time.legacy_ticks_until_ms == 0 {
        return Answer::Done;
    }

    for missed in &reopen.missed {
        let Ok(id) = missed.job.parse::<JobId>() else { continue };
        let Some(range) = missed.range else { continue };
        let Some(job) = state.jobs.get(&id) else { continue };
        let Some(position) = job.position(&missed.schedule) else { continue };

        let mut schedule = Schedule::clone(&job.schedules[position]);
        let mut spent = schedule.spent();
        spent.remove(range);
        schedule.set_progress(schedule.until_ms, spent);
        state.jobs.set_schedule(&id, position, schedule);
    }

    if reopen.is_last {
        let time = &mut state.cluster_time;
        time.ticked_until_ms = time.ticked_until_ms.max(time.legacy_ticks_until_ms);
        time.legacy_ticks_until_ms = 0;
    }
    Answer::Done
}

/// Notes the leader's wall clock, up to which it has advanced a schedule.
pub(crate) fn note_wall_clock(state: &mut State, context: &Context, wall_ms: u64) {
    if context.level >= level::CLOCKS {
        let time = &mut state.cluster_time;
        time.ticked_until_ms = time.ticked_until_ms.max(wall_ms);
    }
}

impl Scheduler<'_> {
    fn outdate_early(&mut self, first_ms: u64, last_ms: u64) {
        if let Some(states) = &mut self.schedule.states {
            states.results.make_stale(first_ms..=last_ms);
            for live in &mut states.runs {
                live.is_stale |= !live.is_manual && live.tick_ms >= first_ms;
            }
        }
        let what =
            "ticks have run early under a wrong clock, and need a repeat once their time has come";
        self.ask_for_backfill(what, self.moment(first_ms), last_ms);
    }

    fn rewind(&mut self, to_ms: u64) {
        let now_ms = self.context.now_ms;
        // Only a shift back leaves the time of a restore in the future.
        self.schedule.unknown_until_ms = self.schedule.unknown_until_ms.min(now_ms);
        for pending in self.schedule.blocked.iter_mut().chain(self.schedule.backfill.iter_mut()) {
            pending.waits_since_ms = pending.waits_since_ms.min(to_ms.max(1));
        }
        if self.schedule.until_ms <= to_ms {
            return;
        }

        self.end_paused_range();
        let schedule = &mut self.schedule;
        let spent = schedule.spent();
        // A schedule has no ticks before it was applied, unless that was by a clock that was ahead.
        if schedule.first_applied_ms > now_ms.saturating_add(AGREEMENT_MS) {
            schedule.first_applied_ms = schedule.first_applied_ms.min(to_ms);
        }
        let until_ms = spent.progress_at(to_ms).unwrap_or(0).max(schedule.first_applied_ms);
        let has_gone_back = until_ms < schedule.until_ms;
        schedule.set_progress(until_ms, spent);
        if !has_gone_back {
            return;
        }

        schedule.next_ms = Some(0);
        schedule.local_s = 0;
        schedule.deadlines.retain(|(_, tick_ms)| *tick_ms <= until_ms);
        schedule.alerted_tick_ms = schedule.alerted_tick_ms.min(until_ms);
        schedule.last.take_if(|last| last.last_ms > until_ms);
        if let Some(states) = &mut schedule.states {
            states.results.reopen_after(until_ms);
            states.known_after_ms = states.known_after_ms.min(until_ms);
        }
    }
}
