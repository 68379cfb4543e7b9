//! Decides what becomes of the ticks of a schedule.
//!
//! ```text
//!  due tick ──paused───────────────────────────────> missed(paused)
//!      ├──blocked ──released────────> start
//!      │     └──its wait expires───────────────────> missed(window)
//!      ├──no run is in its way──────> start ───────> ran
//!      ├──waiting ──its turn────────> start
//!      │     └──a later tick, with `replace`───────> skipped(replaced)
//!      └──a run is in its way, and it may not wait─> skipped(overlap), missed(max)
//! ```
//!
//! Each arrow to the right is an entry of the ledger. All of this is decided here, in the step that
//! changes the state, so that a new leader has nothing to reconstruct.

mod alerts;
pub(crate) mod default_receivers;
mod dispatch;
mod dropped;
mod failed_days;
mod failed_keys;
mod messages;
mod overlap;
mod pause;
mod removal;
mod restate;
mod results;
mod rewind;
mod stale;
mod states;
mod waits;

use std::sync::Arc;

use model::definition::{AlertKind, MANUAL_ORIGIN};
use model::{
    Actor, JobDefinition, JobId, JobSpec, RunId, ScheduleId, ScheduleSpec, Source, TickOutcome,
    TickRecord, TickResult, Trigger, instant, level,
};
use proto::record::DueTick;

use crate::context::Context;
use crate::event::Event;
use crate::jobs::{JobVersion, PendingTick, Schedule, TickSpans};
use crate::state::State;
use crate::{each_node, new_run};

pub(crate) use dispatch::job_failed;
pub(crate) use dropped::cancel_backfill;
pub(crate) use messages::enqueue;
pub(crate) use removal::keep_default_receivers;
pub(crate) use restate::{check_restated, restate};
pub(crate) use results::{
    follow_rights, mark_restored, pause_unauthorized, rerun_created, settle_all, tell_output,
};
pub(crate) use rewind::{note_wall_clock, outdate_early_ticks, reopen, rewind};
pub(crate) use stale::outdate;

/// Changes one schedule.
pub(crate) struct Scheduler<'a> {
    state: &'a mut State,
    context: &'a mut Context,
    id: ScheduleId,
    version: Arc<JobVersion>,
    definition: JobDefinition,
    position: usize,
    /// The schedule, which is written back at the end.
    pub(crate) schedule: Schedule,
}

impl Scheduler<'_> {
    /// Changes the schedule at this position of a job, and then starts the ticks whose turn it is.
    pub(crate) fn with<T>(
        state: &mut State,
        context: &mut Context,
        job: &JobId,
        position: usize,
        change: impl FnOnce(&mut Scheduler<'_>) -> T,
    ) -> T {
        let registered = state.jobs.get(job).expect("the caller has found the job");
        let version = registered.current().clone();
        let before = registered.schedules[position].clone();
        let mut schedule = Schedule::clone(&before);
        if context.level >= level::TICK_STATES {
            schedule.begin_states();
        }

        let id = ScheduleId { job: job.clone(), name: schedule.name.clone() };
        let definition = version.definition();
        let mut scheduler =
            Scheduler { state, context, id, version, definition, position, schedule };
        let result = change(&mut scheduler);
        scheduler.begin_waits();
        scheduler.start_waiting();
        scheduler.set_wait_timer();

        let Scheduler { state, context, mut schedule, .. } = scheduler;
        let is_awaited = state.jobs.waiting_for(job).next().is_some();
        if let Some(states) = &mut schedule.states {
            let keeps_more = is_awaited && context.level >= level::AWAITED_TICKS;
            let most = if keeps_more { TickSpans::AWAITED_MAX } else { TickSpans::MAX };
            states.results.sum_up(states.known_after_ms, most);
        }
        state.jobs.set_schedule(job, position, schedule);
        if is_awaited && state.jobs.get(job).is_some_and(|job| job.schedules[position] != before) {
            context.changed_upstream.insert(job.clone());
        }
        result
    }

    fn spec(&self) -> &ScheduleSpec {
        &self.definition.schedules[self.position]
    }

    /// Whether the batch has the rules of [`model::level::ALERTS`].
    fn has_level_alerts(&self) -> bool {
        self.context.level >= level::ALERTS
    }

    /// Creates the run of a tick, whatever else runs.
    pub(crate) fn start(&mut self, pending: PendingTick) -> TickRecord {
        match self.job_of(pending) {
            Ok(job) => {
                let run = new_run::create(self.state, self.context, job);
                self.schedule.active.push_back((run, pending));
                self.note_started(pending, run);
                self.record(pending, TickOutcome::Ran, Some(run), "")
            }
            Err(why) => {
                if pending.trigger == Trigger::Backfill && self.context.level >= level::REPAIRS {
                    self.alert_refused_backfill(pending, &why);
                    self.schedule.note_failure(pending, None);
                    self.set_result(pending, TickResult::Failed);
                }
                self.record(pending, TickOutcome::Refused, None, &why)
            }
        }
    }

    /// Raises `failed` for the first of the ticks of a backfill that are refused in a row.
    fn alert_refused_backfill(&mut self, pending: PendingTick, why: &str) {
        let latest = self.schedule.unrepaired().next_back();
        let is_told = self.schedule.is_alerting && latest.is_some_and(|one| one.run.is_none());
        if is_told || self.context.level < level::JOB_HEALTH {
            return;
        }
        let tick = instant::rfc3339_seconds(pending.tick.at_ms);
        let outline =
            format!("a backfill could not start its runs, beginning with the tick of {tick}");
        self.raise(AlertKind::Failed, pending.tick, None, format!("{outline}: {why}"));
        self.tell_default_receivers(AlertKind::Failed, pending.tick, None, outline);
    }

    /// The job for a tick, or why it cannot run.
    fn job_of(&self, pending: PendingTick) -> Result<JobSpec, String> {
        if self.schedule.active.len() >= Schedule::ACTIVE_MAX {
            return Err(format!("{} runs of the schedule have not ended", Schedule::ACTIVE_MAX));
        }
        let job = self.instantiate(pending)?;
        let source = Source {
            version: self.version.number,
            schedule: self.id.name.to_string(),
            tick_ms: pending.tick.at_ms,
            offset_s: if self.context.level >= level::PERIODS { pending.tick.offset_s } else { 0 },
            period: pending.period,
            ..Source::default()
        };
        let mut job = with_authors_rights(self.state, &self.version, job, source)?;
        if pending.trigger == Trigger::Manual && self.context.level >= level::SAFE_DEFAULTS {
            MANUAL_ORIGIN.clone_into(&mut job.origin);
        }
        Ok(job)
    }

    /// The job with the parameters for a tick.
    fn instantiate(&self, pending: PendingTick) -> Result<JobSpec, String> {
        let params = match pending.trigger {
            Trigger::Backfill => self
                .spec()
                .with_params(self.schedule.backfill_params.iter())
                .params_at(pending.tick),
            _ => self.spec().params_at(pending.tick),
        };
        let job = self.definition.instantiate_as(self.context.edition(), &params, pending.tick);
        job.map_err(|faults| faults.first().map(ToString::to_string).unwrap_or_default())
    }

    /// Adds a tick to the ledger.
    fn record(
        &mut self,
        pending: PendingTick,
        outcome: TickOutcome,
        run: Option<RunId>,
        detail: &str,
    ) -> TickRecord {
        let record = TickRecord { run, detail: detail.to_owned(), ..self.entry(pending, outcome) };
        self.note_not_run(pending, outcome);
        self.add_to_ledger(record.clone());
        record
    }

    /// Adds a tick that does not run to the ledger, without an alert.
    pub(crate) fn record_quietly(
        &mut self,
        pending: PendingTick,
        outcome: TickOutcome,
        detail: &str,
    ) {
        let record = TickRecord { detail: detail.to_owned(), ..self.entry(pending, outcome) };
        self.note_not_run(pending, outcome);
        self.context.events.push(Event::Tick(Box::new(record.clone())));
        self.note_last(record);
    }

    /// Adds consecutive ticks that do not run to the ledger.
    pub(crate) fn record_range(
        &mut self,
        first: PendingTick,
        sent: &DueTick,
        outcome: TickOutcome,
    ) {
        // The leader may have counted the ticks of a pause just before it ended.
        let was_resumed = outcome == TickOutcome::Paused && self.schedule.paused.is_none();
        if !was_resumed {
            for deadline in &sent.deadlines {
                self.watch_missed(deadline.deadline_ms, deadline.tick_ms);
            }
        }

        self.note_range_not_run(first, sent, outcome);
        self.record_due(TickRecord {
            last_ms: sent.last_ms.max(first.tick.at_ms),
            count: sent.more + 1,
            ..self.entry(first, outcome)
        });
    }

    fn entry(
        &self,
        PendingTick { tick, trigger, .. }: PendingTick,
        outcome: TickOutcome,
    ) -> TickRecord {
        TickRecord {
            schedule: self.id.clone(),
            tick,
            last_ms: tick.at_ms,
            count: 1,
            trigger,
            outcome,
            run: None,
            detail: String::new(),
            decided_ms: self.context.now_ms,
        }
    }

    fn add_to_ledger(&mut self, record: TickRecord) {
        self.context.events.push(Event::Tick(Box::new(record.clone())));
        self.alert_if_missed(&record);
        self.note_last(record);
    }

    fn alert_if_missed(&mut self, record: &TickRecord) {
        // Those who request a tick or a pause know what they have done.
        let is_requested = matches!(record.trigger, Trigger::Backfill | Trigger::Manual)
            || (record.outcome == TickOutcome::Paused
                && !self.schedule.paused.as_ref().is_some_and(|pause| pause.is_automatic()));
        if record.outcome.is_missed() && !is_requested {
            let outline = describe_missed(record);
            let colon = if record.detail.is_empty() { "" } else { ": " };
            let summary = format!("{outline}{colon}{}", record.detail);
            self.raise(AlertKind::Missed, record.tick, record.run, summary);
            self.tell_default_receivers(AlertKind::Missed, record.tick, record.run, outline);
        }
    }

    fn note_last(&mut self, record: TickRecord) {
        let is_latest =
            self.schedule.last.as_ref().is_none_or(|last| last.last_ms <= record.last_ms);
        if is_latest && record.trigger != Trigger::Backfill {
            self.schedule.last = Some(Box::new(record));
        }
    }

    /// Refuses all ticks that wait, without an alert: nobody needs one for a schedule that they remove. Those that
    /// run keep their messages.
    pub(crate) fn drop_all(&mut self, why: &str) {
        self.hand_over_messages();
        self.end_paused_range();
        for pending in self.schedule.take_waiting() {
            self.record_quietly(pending, TickOutcome::Refused, why);
        }
        // Nothing would release them later.
        for rerun in self.held_reruns() {
            self.release(rerun);
        }
        self.drop_backfill(why);
    }

    /// Refuses the ticks of backfills that have not started; returns how many there were.
    pub(crate) fn drop_backfill(&mut self, why: &str) -> u64 {
        let dropped = self.schedule.backfill.take();
        for pending in dropped.iter() {
            self.record(*pending, TickOutcome::Refused, None, why);
        }
        dropped.len() as u64
    }
}

/// The job as the cluster itself starts it for the author of its version, or why it may not.
pub(crate) fn with_authors_rights(
    state: &State,
    version: &JobVersion,
    mut job: JobSpec,
    source: Source,
) -> Result<JobSpec, String> {
    if !state.is_authorized(version) {
        return Err("the token or the rule of the job's author is no longer valid".to_owned());
    }
    if state.runs.is_full() {
        return Err("the cluster has as many unfinished runs as it can hold".to_owned());
    }
    if state.level >= level::QUEUE_BY_OWNER
        && let Some(why) = state.runs.refuses(&job.owner, 0)
    {
        return Err(why);
    }
    if let Some(why) = state.sharing.refuses(&job, state.owner_run_count(&job.owner)) {
        return Err(why);
    }
    each_node::fill(state, &mut job)?;
    job.set_alert_author(&version.alert_author(&job.owner));
    let job = JobSpec {
        actor: Actor::Schedule.to_string(),
        origin: "schedule".to_owned(),
        source: Some(Box::new(source)),
        ..job
    };
    if state.level >= level::PERIODS {
        version.require_period(&job).map_err(|refusal| refusal.to_string())?;
    }
    Ok(job)
}

fn describe_missed(record: &TickRecord) -> String {
    let first = instant::rfc3339_seconds(record.tick.at_ms);
    let ticks = match record.count {
        1 => format!("the tick of {first}"),
        count => {
            format!("{count} ticks from {first} to {}", instant::rfc3339_seconds(record.last_ms))
        }
    };
    let verb =
        if record.outcome == TickOutcome::Restore { "may not have run" } else { "did not run" };
    format!("{ticks} {verb}: {}", record.outcome)
}
