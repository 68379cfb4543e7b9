//! Raises the alerts of a schedule, and remembers those that have not reached their receivers.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::definition::{AlertKind, AlertTarget, Overlap};
use model::job::Handover;
use model::{JobId, JobSpec, Moment, RunId, Source, TickResult, Trigger, level, text};
use proto::record::{Undelivered, Webhook};

use super::Scheduler;
use super::dispatch::Outgoing;
use crate::event::{Event, RaisedAlert};
use crate::jobs::PendingTick;
use crate::run::Run;

/// From this age on, a run for which ticks wait may hang. A younger one may only be slower than a frequent schedule.
const LONG_RUN_MS: u64 = 3_600_000;

impl Scheduler<'_> {
    /// Raises an alert that something has gone wrong, or is right again.
    pub(super) fn raise(
        &mut self,
        kind: AlertKind,
        tick: Moment,
        run: Option<RunId>,
        summary: String,
    ) {
        let tick_ms = tick.at_ms;
        self.schedule.is_alerting = kind != AlertKind::Recovered;
        self.schedule.alerted_tick_ms = if self.schedule.is_alerting && self.has_level_alerts() {
            self.schedule.alerted_tick_ms.max(tick_ms)
        } else {
            0
        };
        let alert = RaisedAlert { schedule: self.id.clone(), kind, tick_ms, run, summary };
        self.context.events.push(Event::Alert(Box::new(alert.clone())));
        self.tell(kind, tick, run, alert.summary);
    }

    /// Passes an alert to the receivers for its kind.
    pub(super) fn tell(
        &mut self,
        kind: AlertKind,
        tick: Moment,
        run: Option<RunId>,
        summary: String,
    ) {
        self.send(self.receivers(kind), kind, tick, run, summary);
    }

    /// Tells those who hear only of failures that a tick has given up waiting: for them, its day has failed.
    pub(super) fn tell_as_failure(&mut self, tick: Moment, summary: String) {
        let told = self.receivers(AlertKind::Missed);
        let mut others = self.receivers(AlertKind::Failed);
        others.retain(|one| told.iter().all(|other| other.receiver() != one.receiver()));
        self.send(others, AlertKind::Missed, tick, None, summary);
    }

    /// Sends the `failed` messages when the cluster is about to pause the schedule for its author's rights. The ticks
    /// of the pause raise only `missed`, for which few jobs have a receiver. It starts no job: no run has failed.
    pub(super) fn tell_of_pause(&mut self, reason: &str) {
        let has_ticks = self.schedule.next_ms.is_some() || self.schedule.queued().next().is_some();
        if !has_ticks || self.context.level < level::JOB_HEALTH {
            return;
        }

        // The next tick is at 0 until the leader has looked at a new schedule.
        let next_ms = self.schedule.next_ms.filter(|next_ms| *next_ms > 0);
        let tick = self.moment(next_ms.unwrap_or(self.context.now_ms));
        let targets = self.message_receivers(&[AlertKind::Failed]);
        let summary = format!("the schedule is paused: {reason}");
        self.send(targets, AlertKind::Failed, tick, None, summary);
    }

    /// Raises `late` once for a run that lets ticks pile up. With `queue_all` no tick is missed until the queue is
    /// full, which takes months for a daily job. One tick that waits is what the policy asks for, and a deadline says
    /// by itself what is late.
    pub(crate) fn check_backlog(&mut self) {
        let is_watched = self.context.level >= level::JOB_HEALTH
            && matches!(self.spec().overlap, Overlap::QueueAll(_))
            && self.spec().deadline.is_none()
            && self.schedule.paused.is_none();
        if !is_watched {
            return;
        }
        let Some(&(run, _)) = self.schedule.active.front() else { return };
        let Some(since_ms) = self.state.run(run).map(|of| of.submitted_ms) else { return };
        let age_ms = self.context.now_ms.saturating_sub(since_ms);
        if age_ms < LONG_RUN_MS {
            return;
        }

        // Older ticks are a backlog that the run works off.
        let queued = self.schedule.blocked.iter().chain(self.schedule.waiting.iter());
        let behind = queued.map(|pending| pending.tick).filter(|tick| tick.at_ms > since_ms);
        let behind = Vec::from_iter(behind);
        let Some(&first) = behind.iter().min_by_key(|tick| tick.at_ms) else { return };
        if behind.len() < 2 || self.schedule.alerted_tick_ms >= first.at_ms {
            return;
        }

        let age = text::duration_ms(age_ms);
        let outline =
            format!("run {run} has not ended after {age}, and {} ticks wait for it", behind.len());
        self.raise(AlertKind::Late, first, Some(run), outline.clone());
        if self.sends_messages(AlertKind::Late) {
            return;
        }

        // Without a deadline, few jobs have a receiver for `late`.
        let others = self.message_receivers(&[AlertKind::Missed, AlertKind::Failed]);
        if others.is_empty() {
            self.tell_default_receivers(AlertKind::Late, first, Some(run), outline);
        } else {
            self.send(others, AlertKind::Late, first, Some(run), outline);
        }
    }

    /// Whether a tick has failed, or has not run although the schedule existed.
    pub(super) fn needs_repair(&self, tick_ms: u64) -> bool {
        match self.result_of_tick(tick_ms) {
            Some(TickResult::Failed | TickResult::Canceled) => true,
            Some(TickResult::Missed | TickResult::Skipped) => {
                tick_ms > self.schedule.first_applied_ms
            }
            _ => false,
        }
    }

    /// Starts the jobs that follow the success of a tick, if this rerun or backfill has brought that about.
    /// The run starts those itself that are among its own alerts.
    pub(super) fn start_jobs_if_succeeded(&mut self, run: RunId, last: &Run, source: &Source) {
        let result = self.result_of_tick(source.tick_ms);
        let has_succeeded = matches!(result, Some(TickResult::Succeeded | TickResult::Stale));
        if !has_succeeded || self.context.level < level::ALERTS_OF_DAYS {
            return;
        }

        let kind = AlertKind::Succeeded;
        let mut jobs = self.receivers(kind);
        let is_own = |id: &JobId| {
            last.spec.alerts.iter().any(|own| match &own.target {
                AlertTarget::Job(named) if own.on == kind => {
                    self.state.jobs.current_id(named, &own.author.owner) == *id
                }
                _ => false,
            })
        };
        jobs.retain(|target| matches!(target, AlertTarget::Job(id) if !is_own(id)));
        let tick = Moment { at_ms: source.tick_ms, offset_s: source.offset_s };
        self.send(jobs, kind, tick, Some(run), format!("run {run} succeeded"));
    }

    fn result_of_tick(&self, tick_ms: u64) -> Option<TickResult> {
        let states = self.schedule.states.as_ref()?;
        let results =
            if states.is_manual(tick_ms) { &states.manual_results } else { &states.results };
        results.result(tick_ms)
    }

    fn receivers(&self, kind: AlertKind) -> Vec<AlertTarget> {
        let wanted = self.definition.alerts_of(self.spec()).filter(|wanted| wanted.on == kind);
        wanted.map(|wanted| wanted.target.clone()).collect()
    }

    /// Those that get messages of any of these kinds, each once.
    fn message_receivers(&self, kinds: &[AlertKind]) -> Vec<AlertTarget> {
        let alerts = self.definition.alerts_of(self.spec());
        let wanted = alerts.filter(|alert| kinds.iter().any(|kind| alert.is_message_for(*kind)));
        let by_name: BTreeMap<_, _> =
            wanted.map(|alert| (alert.target.receiver(), &alert.target)).collect();
        by_name.into_values().cloned().collect()
    }

    fn send(
        &mut self,
        targets: Vec<AlertTarget>,
        kind: AlertKind,
        tick: Moment,
        run: Option<RunId>,
        summary: String,
    ) {
        if targets.is_empty() {
            return;
        }

        let message = Webhook {
            job: self.id.job.to_string(),
            schedule: self.id.name.to_string(),
            kind: kind.to_string(),
            raised_ms: self.context.now_ms,
            tick_ms: tick.at_ms,
            run: run.map_or(0, |run| run.0),
            summary,
            ..Webhook::default()
        };
        let author = self.version.alert_author(&self.definition.job.owner);
        let starts_job = targets.iter().any(|target| matches!(target, AlertTarget::Job(_)));
        let cause = match run {
            Some(run) if starts_job => self.job_of_run(run),
            _ => None,
        };
        let period = cause.as_ref().map(|job| job.period()).unwrap_or_default();
        let params = if starts_job { self.params_of(tick, cause.as_deref()) } else { Vec::new() };
        let handover = Handover { moment: Some(tick), params };

        for target in targets {
            let job = &self.definition.job;
            let outgoing =
                Outgoing { message: &message, job, author: &author, period, handover: &handover };
            let is_webhook = !matches!(target, AlertTarget::Job(_));
            match outgoing.send(self.state, self.context, &target) {
                Ok(()) if is_webhook => {}
                Ok(()) => self.note_delivered(&target.receiver()),
                Err(error) => {
                    let failure = Undelivered {
                        receiver: target.receiver(),
                        is_webhook,
                        kind: kind.to_string(),
                        error,
                        ..Undelivered::default()
                    };
                    self.note_undelivered(failure);
                }
            }
        }
    }

    /// The parameters of a tick: those of its run, to which a backfill or a rerun may have given others.
    fn params_of(&self, tick: Moment, run: Option<&JobSpec>) -> Vec<(String, String)> {
        let is_of_tick =
            |job: &&JobSpec| job.source.as_ref().is_some_and(|source| source.tick_ms == tick.at_ms);
        if let Some(job) = run.filter(is_of_tick) {
            return job.params();
        }
        let instance = self.instantiate(PendingTick::new(tick, Trigger::Schedule));
        instance.map(|job| job.params()).unwrap_or_default()
    }

    /// The job of a run, which may have ended in this batch.
    fn job_of_run(&self, run: RunId) -> Option<Arc<JobSpec>> {
        let if_ended = |event: &Event| match event {
            Event::RunEnded { run: ended, last, .. } if *ended == run => Some(Arc::clone(last)),
            _ => None,
        };
        let ended = || self.context.events.iter().rev().find_map(if_ended);
        self.state.run(run).or_else(ended).map(|found| Arc::clone(&found.spec))
    }

    /// Remembers that an alert has not reached its receiver, until a later one does.
    pub(crate) fn note_undelivered(&mut self, failure: Undelivered) {
        if self.has_level_alerts() {
            self.schedule.undelivered.retain(|earlier| earlier.receiver != failure.receiver);
            let failed_ms = self.context.now_ms;
            self.schedule.undelivered.push_back(Undelivered { failed_ms, ..failure });
        }
    }

    pub(crate) fn note_delivered(&mut self, receiver: &str) {
        self.schedule.undelivered.retain(|earlier| earlier.receiver != receiver);
    }
}
