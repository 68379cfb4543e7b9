//! Keeps the states of ticks up to date, and lets a second run of a tick wait for the first.
//!
//! Below [`model::level::TICK_STATES`] a schedule has no states, and nothing here has an effect.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::definition::AlertKind;
use model::{Actor, Cause, Moment, RunId, TickOutcome, TickResult, TickState, Trigger, level};
use proto::record::{DueTick, TickRun};

use super::Scheduler;
use super::messages::alert_of_end;
use crate::jobs::{Neighbors, PendingTick, TickSpan};
use crate::run::Run;

impl Scheduler<'_> {
    /// Notes the run that a tick has started.
    pub(super) fn note_started(&mut self, pending: PendingTick, run: RunId) {
        let is_manual = self.is_manual(pending);
        let Some(states) = &mut self.schedule.states else { return };
        let tick_ms = pending.tick.at_ms;
        let has_waited = pending.waits_since_ms > 0 && pending.trigger != Trigger::Backfill;
        states.runs.push(TickRun {
            run: run.0,
            tick_ms,
            is_manual,
            has_waited,
            ..TickRun::default()
        });

        // The tick gets its own place now, because its neighbors are not known at the end of the run.
        if !states.results_mut(is_manual).find(tick_ms).is_some_and(TickSpan::is_exact) {
            self.set_result(pending, TickResult::Missed);
        }
    }

    /// Notes a rerun of a tick, and holds it while another run does the same.
    pub(super) fn note_rerun(&mut self, id: RunId, tick_ms: u64, keeps_results: bool) {
        let Some(states) = &self.schedule.states else { return };
        let is_manual = states.is_manual(tick_ms);
        let mut rerun =
            TickRun { run: id.0, tick_ms, is_manual, keeps_results, ..TickRun::default() };

        if let Some(first) = self.run_ahead_of(rerun)
            && let Some(run) = self.state.run_mut(id).filter(|run| run.held.is_none())
        {
            let reason =
                format!("it starts by itself after run {first}, which is for the same tick");
            run.held = Some(Arc::new(Cause::new(Actor::Schedule, reason)));
            self.state.update_queue_of_run(id);
            rerun.is_held = true;
        }
        if let Some(states) = &mut self.schedule.states {
            states.runs.push(rerun);
        }
    }

    /// Takes the end of a run as the result of its tick, unless a later run has ended before it.
    pub(super) fn note_ended(&mut self, run: RunId, last: &Run) {
        let Some(states) = &mut self.schedule.states else { return };
        let Some(tick_ms) = last.spec.source.as_ref().map(|source| source.tick_ms) else { return };
        let ended = match states.runs.iter().position(|live| live.run == run.0) {
            Some(at) => states.runs.remove(at),
            // A rerun that began before the schedule kept states.
            None if last.spec.owner == self.definition.job.owner => TickRun::default(),
            None => return,
        };

        let result = match alert_of_end(run, last) {
            Some((AlertKind::Succeeded, _)) if ended.is_stale => TickResult::Stale,
            Some((AlertKind::Succeeded, _)) => TickResult::Succeeded,
            Some(_) => TickResult::Failed,
            None => TickResult::Canceled,
        };
        let never_ran = ended.is_held && result == TickResult::Canceled;
        let counts = !ended.is_superseded && !never_ran;
        if counts {
            states.results_mut(ended.is_manual).set(tick_ms, result);
            for earlier in states.runs.iter_mut().filter(|live| live.run < run.0) {
                earlier.is_superseded |=
                    earlier.tick_ms == tick_ms && earlier.is_manual == ended.is_manual;
            }
        }

        // Nothing can have run on a tick before its due run has ended. `schedule run` covers the period of another.
        let is_repeat = if ended.is_manual {
            self.definition.has_periods(self.spec())
        } else {
            self.schedule.running().all(|(due, _)| due != run)
        };
        let has_data = matches!(result, TickResult::Succeeded | TickResult::Stale);
        if counts && has_data && is_repeat && self.context.level >= level::PERIODS {
            self.renew(tick_ms, tick_ms);
        }

        for rerun in self.held_reruns() {
            if rerun.tick_ms == tick_ms && self.run_ahead_of(rerun).is_none() {
                self.release(rerun);
            }
        }
    }

    /// Notes that a tick gets no run. It keeps the result of an earlier run.
    pub(super) fn note_not_run(&mut self, pending: PendingTick, outcome: TickOutcome) {
        let Some(states) = &self.schedule.states else { return };
        let Some(result) = self.result_of(outcome) else { return };
        let at_ms = pending.tick.at_ms;
        let is_news = match (pending.trigger, states.results.result(at_ms)) {
            _ if self.is_manual(pending) => false,
            // The ledger may know of an earlier run.
            (Trigger::Backfill, None) => at_ms > states.known_after_ms,
            // A tick in the span of an outage gets its own place, so that its waiters are found.
            (Trigger::Backfill, Some(earlier)) => {
                matches!(earlier, TickResult::BeforeJob | TickResult::Missed)
            }
            // Old spans may have been summed up around it while it waited.
            (_, None | Some(TickResult::Settled)) => true,
            (_, Some(earlier)) => earlier.state() == TickState::Missing,
        };
        if is_news {
            self.set_result(pending, result);
        }
    }

    /// The same for consecutive ticks.
    pub(super) fn note_range_not_run(
        &mut self,
        first: PendingTick,
        sent: &DueTick,
        outcome: TickOutcome,
    ) {
        if sent.more == 0 {
            return self.note_not_run(first, outcome);
        }
        let Some(result) = self.result_of(outcome) else { return };
        let Some(states) = &mut self.schedule.states else { return };
        let first_ms = sent.first_missed_ms.max(sent.at_ms);
        let last_ms = if sent.last_missed_ms > 0 { sent.last_missed_ms } else { sent.last_ms };
        states.results.add_around(TickSpan::range(first_ms, last_ms.max(first_ms), result));
    }

    /// The result of a tick that got no run. A skipped tick has left no data, so others have to wait for it.
    fn result_of(&self, outcome: TickOutcome) -> Option<TickResult> {
        match outcome.result()? {
            TickResult::Skipped if self.context.level >= level::AWAITED_TICKS => {
                Some(TickResult::Missed)
            }
            result => Some(result),
        }
    }

    /// Lets ticks count as succeeded. Those that are queued do not run.
    pub(crate) fn mark(&mut self, ticks: &[PendingTick], why: &str) {
        let marked = BTreeSet::from_iter(ticks.iter().map(|pending| pending.tick.at_ms));
        let is_marked = |pending: &PendingTick| marked.contains(&pending.tick.at_ms);
        for pending in Vec::from_iter(self.schedule.queued().copied().filter(is_marked)) {
            self.record_quietly(pending, TickOutcome::Refused, why);
        }

        let schedule = &mut self.schedule;
        for queue in [&mut schedule.blocked, &mut schedule.waiting, &mut schedule.backfill] {
            queue.retain(|pending| !is_marked(pending));
        }
        schedule.failed.retain(|failed| failed.repaired_by.is_some() || !is_marked(&failed.of));
        schedule.deadlines.retain(|(_, tick_ms)| !marked.contains(tick_ms));
        for pending in ticks {
            self.set_result(*pending, TickResult::Marked);
        }
    }

    /// Whether a person has marked a tick before it was due. A daily tick keeps its mark if an edit moves it.
    pub(super) fn is_marked_ahead(&self, pending: PendingTick) -> bool {
        const DAY_MS: u64 = 86_400_000;

        let Some(states) = &self.schedule.states else { return false };
        let Moment { at_ms, offset_s } = pending.tick;
        let since_midnight_ms = at_ms.saturating_add_signed(i64::from(offset_s) * 1_000) % DAY_MS;
        let midnight_ms = at_ms.saturating_sub(since_midnight_ms);
        let day = midnight_ms..=midnight_ms + DAY_MS - 1;
        let Neighbors { previous_ms, next_ms } = pending.neighbors;
        let is_daily = next_ms > 0 && !day.contains(&previous_ms) && !day.contains(&next_ms);

        let results = states.results.within(if is_daily { day } else { at_ms..=at_ms });
        let mut results = results.filter(|span| span.result != TickResult::BeforeJob);
        let is_only_mark = results
            .next()
            .is_some_and(|span| span.result == TickResult::Marked && span.count() == 1);
        self.context.level >= level::PERIODS && is_only_mark && results.next().is_none()
    }

    /// Keeps what a tick that is about to be queued waits for by its period.
    pub(crate) fn note_windows(&mut self, sent: &DueTick) {
        let Some(states) = &mut self.schedule.states else { return };
        if sent.windows.is_empty() || self.context.level < level::PERIODS {
            states.windows.remove(&sent.at_ms);
        } else {
            states.windows.insert(sent.at_ms, sent.windows[..].into());
        }
    }

    pub(super) fn set_result(&mut self, pending: PendingTick, result: TickResult) {
        let is_manual = self.is_manual(pending);
        if let Some(states) = &mut self.schedule.states {
            states.results_mut(is_manual).set_between(
                pending.tick.at_ms,
                pending.neighbors,
                result,
            );
        }
    }

    /// Whether `schedule run` has made this tick. A backfill can repeat such a tick.
    pub(super) fn is_manual(&self, pending: PendingTick) -> bool {
        match (pending.trigger, &self.schedule.states) {
            (Trigger::Backfill, Some(states)) => states.is_manual(pending.tick.at_ms),
            (trigger, _) => trigger == Trigger::Manual,
        }
    }

    /// Whether a tick has a live run with the parameters that its next run would get.
    pub(super) fn is_running_already(&self, pending: PendingTick) -> bool {
        let mut runs = self.runs_of(pending.tick.at_ms, self.is_manual(pending)).peekable();
        if pending.trigger == Trigger::Manual || runs.peek().is_none() {
            return false;
        }
        let Ok(job) = self.instantiate(pending) else { return false };
        runs.any(|run| self.state.has_params_of(run, &job))
    }

    /// The latest live run before a rerun that has its tick and its parameters.
    fn run_ahead_of(&self, rerun: TickRun) -> Option<RunId> {
        let job = self.state.run(RunId(rerun.run))?.spec.clone();
        let earlier = self.runs_of(rerun.tick_ms, rerun.is_manual).filter(|run| run.0 < rerun.run);
        earlier.filter(|run| self.state.has_params_of(*run, &job)).max()
    }

    fn runs_of(&self, tick_ms: u64, is_manual: bool) -> impl Iterator<Item = RunId> {
        let of_tick = self
            .live_runs()
            .iter()
            .filter(move |live| live.tick_ms == tick_ms && live.is_manual == is_manual);
        of_tick.map(|live| RunId(live.run))
    }

    pub(super) fn live_runs(&self) -> &[TickRun] {
        self.schedule.states.as_ref().map_or(&[][..], |states| &states.runs)
    }

    pub(super) fn held_reruns(&self) -> Vec<TickRun> {
        self.live_runs().iter().filter(|live| live.is_held).copied().collect()
    }

    /// Lets a rerun start, unless a person has held it since.
    pub(super) fn release(&mut self, rerun: TickRun) {
        let id = RunId(rerun.run);
        let Some(run) = self.state.run_mut(id) else { return };
        run.held.take_if(|because| because.actor == Actor::Schedule);
        self.state.update_queue_of_run(id);

        let mut runs = self.schedule.states.iter_mut().flat_map(|states| &mut states.runs);
        if let Some(live) = runs.find(|live| live.run == rerun.run) {
            live.is_held = false;
        }
    }
}

impl crate::State {
    /// Whether a run has not ended, and has the same parameters as a job.
    pub fn has_params_of(&self, run: RunId, job: &model::JobSpec) -> bool {
        let params = BTreeSet::from_iter(job.params());
        self.run(run).is_some_and(|run| BTreeSet::from_iter(run.spec.params()) == params)
    }
}
