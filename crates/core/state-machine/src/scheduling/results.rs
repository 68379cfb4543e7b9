//! What a schedule does when its runs end, its deadlines pass, or its author loses their token.

use std::sync::Arc;

use model::definition::AlertKind;
use model::{
    Actor, Cause, JobId, JobSpec, Moment, RunId, Source, TaskState, TickOutcome, TickResult,
    Trigger, instant, level,
};
use proto::record::Rerun;

use super::messages::alert_of_end;
use super::{Scheduler, default_receivers, dispatch, failed_days, failed_keys, waits};
use crate::context::Context;
use crate::event::Event;
use crate::jobs::{JobVersion, RegisteredJob, Schedule, Succession};
use crate::run::Run;
use crate::state::State;

/// Lets graphs and schedules follow up on what has ended. Each may give the other more to do.
pub(crate) fn settle_all(state: &mut State, context: &mut Context) {
    loop {
        crate::end::reboot::settle(state, context);
        crate::graph::settle(state, context);
        settle(state, context);
        waits::wake_downstream(state, context);
        if context.unsettled.is_empty() && context.reboots_to_review.is_empty() {
            return;
        }
    }
}

/// Tells the schedules about the runs that have ended since the last call, and raises their alerts.
///
/// This follows each command, and is not part of the end of a run: a schedule may end a run itself,
/// in the middle of its own change.
fn settle(state: &mut State, context: &mut Context) {
    for (run, task) in std::mem::take(&mut context.asking) {
        dispatch::approval_waits(state, context, run, task);
        default_receivers::approval_waits(state, context, run, task);
    }
    while let Some(event) = context.events.get(context.settled) {
        context.settled += 1;
        let Event::RunEnded { run, last, .. } = event else { continue };
        if last.spec.source.is_none() && last.spec.alerts.is_empty() {
            continue;
        }
        let run = *run;
        let last = last.clone();
        let is_tick = tell_schedule(state, context, run, &last);
        if !is_tick && !last.spec.alerts.is_empty() {
            dispatch::run_ended(state, context, run, &last);
        }
        dispatch::tell_of_cancel(state, context, run, &last);
        if !is_tick && let Some(outline) = outline_of_failed_child(run, &last, context.level) {
            dispatch::raise(state, context, run, &last.spec, AlertKind::Failed, &outline);
            default_receivers::run_failed(state, context, run, &last, outline);
        }
        tell_job(state, context, run, &last, is_tick);
    }
}

/// What to say about a run that has succeeded although one below it has failed.
fn outline_of_failed_child(run: RunId, last: &Run, level: u32) -> Option<String> {
    let child = last.failed_below(level)?;
    Some(format!("run {run} succeeded, but run {child} below it failed"))
}

/// Notes the end of a run in its registered job, if it has one.
fn tell_job(state: &mut State, context: &Context, run: RunId, last: &Run, is_tick: bool) {
    if last.spec.source.is_none() || context.level < level::JOB_HEALTH {
        return;
    }
    let id = JobId::new(&last.spec.namespace, &last.spec.name);
    let has_failed = matches!(alert_of_end(run, last), Some((AlertKind::Failed, _)));
    if has_failed && state.jobs.get(&id).is_none() {
        let outline = default_receivers::outline_of_failure(run, last);
        default_receivers::run_failed(state, context, run, last, outline);
    }

    failed_keys::run_ended(state, &id, run, last);
    failed_days::run_ended(state, &id, run, last);
    let has_schedules = state.jobs.get(&id).is_some_and(|job| !job.schedules.is_empty());
    let Some(before) = state.jobs.health_mut(&id).cloned() else { return };
    let has_succeeded = last.verdict().state == model::TaskState::Succeeded;
    let has_skipped_failure = before.failed_nodes.iter().any(|name| has_skipped(state, last, name));
    if has_succeeded && (has_skipped_failure || !before.is_proved_by(last, has_schedules)) {
        return;
    }
    let Some(health) = state.jobs.health_mut(&id) else { return };
    health.note_end(run, last, context.now_ms);
    default_receivers::run_ended(state, context, &id, run, last, is_tick);
}

/// Whether a run that ends now has skipped the node with this name. A run only counts its skipped elements, so this
/// goes by whether the node still takes no such work.
fn has_skipped(state: &State, run: &Run, name: &str) -> bool {
    let nodes = state.element_nodes();
    let Some(node) = nodes.get(name) else { return false };
    run.tasks.iter().zip(&run.spec.tasks).any(|(task, spec)| {
        task.ended.get(&model::TaskState::Skipped).is_some_and(|count| *count > 0)
            && spec.each_node.is_some()
            && spec.sweep.list.iter().any(|own| own == name)
            && (!node.takes_work_like(spec) || node.planned_drain.is_some())
    })
}

/// Returns whether the run was that of a tick, whose schedule has raised its alerts.
fn tell_schedule(state: &mut State, context: &mut Context, run: RunId, last: &Run) -> bool {
    let Some(source) = &last.spec.source else { return false };
    let id = JobId::new(&last.spec.namespace, &last.spec.name);
    let position = state.jobs.get(&id).and_then(|job| match last.rerun_of {
        Some(_) => position_of_rerun(job, run, source, context.level),
        None => position_with_run(job, run, source),
    });
    position.is_some_and(|position| {
        Scheduler::with(state, context, &id, position, |scheduler| {
            let needed_repair = scheduler.needs_repair(source.tick_ms);
            let active = &scheduler.schedule.active;
            let is_asked_for = active.iter().any(|(of, pending)| *of == run && pending.starts_jobs);
            let is_tick = scheduler.run_ended(run, last);
            if (needed_repair || is_asked_for) && !is_tick {
                scheduler.start_jobs_if_succeeded(run, last, source);
            }
            is_tick
        })
    })
}

/// Raises `printed` for the run of a tick that only waits for background processes. Cron mails then too,
/// and a daemon may never end. A run with several elements has more to come, and is told of at its end.
pub(crate) fn tell_output(state: &mut State, context: &mut Context, id: RunId) {
    let Some(run) = state.runs.get_if_decoded(id) else { return };
    let is_single = matches!(&run.spec.tasks[..], [task] if task.array.is_none());
    if context.level < level::SAFE_DEFAULTS || run.is_output_told || !is_single {
        return;
    }

    let Some(source) = &run.spec.source else { return };
    let job = JobId::new(&run.spec.namespace, &run.spec.name);
    let position = state.jobs.get(&job).and_then(|job| position_with_run(job, id, source));
    let Some(position) = position else { return };

    if let Some(run) = state.runs.get_mut(id) {
        run.is_output_told = true;
    }
    Scheduler::with(state, context, &job, position, |of| of.tell_output(id));
}

/// The schedule that waits for the end of this run. It may have had another name when that began.
fn position_with_run(job: &RegisteredJob, run: RunId, source: &Source) -> Option<usize> {
    let has_run = |at: &usize| job.schedules[*at].active.iter().any(|(active, _)| *active == run);
    job.position(&source.schedule).into_iter().chain(0..job.schedules.len()).find(has_run)
}

/// Tells a schedule about a rerun of one of its ticks. A job from a file has no source, and so never counts.
pub(crate) fn rerun_created(
    state: &mut State,
    context: &mut Context,
    run: RunId,
    spec: &JobSpec,
    rerun: &Rerun,
) {
    let Some(source) = spec.source.as_ref().filter(|_| context.level >= level::TICK_STATES) else {
        return;
    };
    let id = JobId::new(&spec.namespace, &spec.name);
    let job = state.jobs.get(&id).filter(|job| *job.owner == *spec.owner);
    let keeps_results = context.level >= level::PERIODS
        && rerun.tasks.iter().any(|task| !task.carried_over.is_empty());
    if let Some(position) = job.and_then(|job| position_of_rerun(job, run, source, context.level)) {
        Scheduler::with(state, context, &id, position, |of| {
            of.note_rerun(run, source.tick_ms, keeps_results)
        });
    }
}

/// The schedule whose tick a rerun repeats.
fn position_of_rerun(
    job: &RegisteredJob,
    run: RunId,
    source: &Source,
    level: u32,
) -> Option<usize> {
    if let Some(at) = job.schedules.iter().position(|one| one.tick_states().has_run(run)) {
        return Some(at);
    }
    if level >= level::TICK_STATES && job.version(source.version).is_none() {
        return job.position(&source.schedule);
    }
    position_now(job, source, level)
}

/// The schedule that continues the one that a run came from.
fn position_now(job: &RegisteredJob, source: &Source, level: u32) -> Option<usize> {
    let earlier = job.version(source.version)?.definition().schedules;
    let position = earlier.iter().position(|spec| spec.name == source.schedule)?;
    Succession::new(&earlier, &job.current().definition().schedules, level).successor(position)
}

/// Pauses the schedules whose author had this token.
pub(crate) fn pause_unauthorized(state: &mut State, context: &mut Context, token: &str, why: &str) {
    let of_token = state.jobs.iter().filter(|(_, job)| *job.current().token == *token);
    let jobs: Vec<(JobId, Arc<RegisteredJob>)> =
        of_token.map(|(id, job)| (id.clone(), job.clone())).collect();
    let reason = format!("{why}; apply the job again with a valid one");
    let because = Cause::new(Actor::TokenRevoked, reason);
    for (id, job) in jobs.iter() {
        pause_all(state, context, id, job, &because);
    }
}

/// Pauses the schedules whose author, a person, has lost the rights for them, and resumes those whose author has them
/// again. Likewise for those whose Unix user is another account now. With an id it looks only at those of one person.
pub(crate) fn follow_rights(
    state: &mut State,
    context: &mut Context,
    only: Option<&str>,
    because: &Cause,
) {
    for (id, job) in state.jobs.clone().iter().filter(|(_, job)| !job.schedules.is_empty()) {
        let version = job.current();
        let author = &*version.token;
        if only.is_some_and(|only| only != author) {
            continue;
        }
        if state.access.person(author).is_none()
            && !state.access.replaced_users.contains_key(version.other_user())
        {
            continue;
        }

        if state.is_authorized(version) {
            let is_waiting = |at: &usize| {
                job.schedules[*at].paused.as_ref().is_some_and(|pause| pause.is_for_token())
            };
            for position in (0..job.schedules.len()).filter(is_waiting) {
                Scheduler::with(state, context, id, position, |scheduler| {
                    scheduler.resume(because)
                });
            }
            continue;
        }

        if let Some(reason) = why_unauthorized(state, version) {
            pause_all(state, context, id, job, &Cause::new(Actor::NoRights, reason));
        }
    }
}

/// The reason for the pause of a version that is not authorized, unless that is the end of a token.
fn why_unauthorized(state: &State, version: &JobVersion) -> Option<String> {
    if let Some(user) = state.access.replacement(version.other_user(), version.applied_ms) {
        return Some(format!(
            "its user `{0}` has got another uid, and may be another person; if the job is meant for that account, apply it again, or use `windlass access allow user:{0} --role submitter --owner {1}`",
            user.name, user.owner
        ));
    }

    let person = state.access.person(&version.token)?;
    let why = match state.access.rights(person) {
        Ok(_) => "no longer has the rights for it".to_owned(),
        Err(why) => why.to_string(),
    };
    Some(format!(
        "`{}`, who has applied the job, {why}; it goes on when that changes, or when somebody else applies it",
        crate::access::actor(person)
    ))
}

/// Pauses the schedules of a job. An existing pause keeps its cause, so that applying the job again does not end a
/// person's pause.
fn pause_all(
    state: &mut State,
    context: &mut Context,
    id: &JobId,
    job: &RegisteredJob,
    because: &Cause,
) {
    for position in (0..job.schedules.len()).filter(|at| job.schedules[*at].paused.is_none()) {
        Scheduler::with(state, context, id, position, |scheduler| {
            scheduler.tell_of_pause(&because.reason);
            scheduler.pause(because.clone());
        });
    }
}

/// Notes that ticks up to now may have run in an earlier incarnation of the cluster. That
/// includes those that wait, whose turn may have come there.
pub(crate) fn mark_restored(state: &mut State, context: &mut Context) {
    let unknown_until_ms = context.now_ms;
    for (id, job) in state.jobs.clone().iter() {
        for (position, schedule) in job.schedules.iter().enumerate() {
            let marked = Schedule { unknown_until_ms, ..Schedule::clone(schedule) };
            state.jobs.set_schedule(id, position, marked);
            if schedule.queued().next().is_some() {
                Scheduler::with(state, context, id, position, |of| of.give_up_waiting());
            }
        }
    }
}

impl Scheduler<'_> {
    fn give_up_waiting(&mut self) {
        self.note_lost_backfill();
        let waiting = self.schedule.take_waiting();
        for pending in waiting.into_iter().chain(self.schedule.backfill.take()) {
            self.record(pending, TickOutcome::Restore, None, "");
        }
    }

    fn tell_output(&mut self, run: RunId) {
        let active = self.schedule.active.iter().find(|(active, _)| *active == run);
        let Some(&(_, pending)) = active else { return };
        if pending.trigger != Trigger::Backfill {
            let summary = format!("run {run} has written output, and goes on in the background");
            self.tell(AlertKind::Printed, pending.tick, Some(run), summary);
        }
    }

    /// Returns whether it counts as the run of a tick. Reruns and backfills do not.
    fn run_ended(&mut self, run: RunId, last: &Run) -> bool {
        self.note_ended(run, last);
        if last.rerun_of.is_some() {
            self.rerun_ended(run, last);
            return false;
        }
        let at = self.schedule.active.iter().position(|(active, _)| *active == run);
        let Some((_, pending)) = at.and_then(|at| self.schedule.active.remove(at)) else {
            return false;
        };
        let tick_ms = pending.tick.at_ms;
        let alert = alert_of_end(run, last);
        if matches!(alert, Some((AlertKind::Failed, _))) && self.context.level >= level::REPAIRS {
            self.schedule.note_failure(pending, Some(run));
        }
        if matches!(alert, Some((AlertKind::Succeeded, _))) {
            self.schedule.note_repair(tick_ms, run);
            self.schedule.deadlines.retain(|(_, of_tick_ms)| *of_tick_ms > tick_ms);
        }
        if pending.trigger != Trigger::Backfill && self.context.level >= level::JOB_HEALTH {
            let is_by_tick = last.canceled.as_ref().is_some_and(|by| by.actor == Actor::Schedule);
            if alert.is_none() && is_by_tick {
                self.replaced(run, pending.tick);
            } else {
                self.schedule.replaced_runs = 0;
            }
        }
        match alert {
            Some((AlertKind::Succeeded, _)) if pending.trigger == Trigger::Backfill => {
                self.repaired(run, pending.tick);
                return false;
            }
            _ if pending.trigger == Trigger::Backfill => return false,
            Some((AlertKind::Succeeded, summary)) => {
                if let Some(outline) = outline_of_failed_child(run, last, self.context.level) {
                    self.schedule.failures = 0;
                    self.raise_failed(pending.tick, run, outline);
                } else {
                    self.succeeded(run, pending.tick);
                }
                self.tell(AlertKind::Succeeded, pending.tick, Some(run), summary);
                if last.has_printed {
                    let summary = format!("run {run} succeeded, and has written output");
                    self.tell(AlertKind::Printed, pending.tick, Some(run), summary);
                }
            }
            Some((_, summary)) => self.failed(run, last, pending.tick, &summary),
            None => {}
        }
        true
    }

    /// A rerun does not belong to the schedule, but its success counts for its tick. It is no
    /// recovery if a later tick has raised an alert.
    fn rerun_ended(&mut self, run: RunId, last: &Run) {
        let counts = self.has_level_alerts()
            && last.spec.owner == self.definition.job.owner
            && last.verdict().state == TaskState::Succeeded;
        if !counts {
            return;
        }
        let Some(source) = &last.spec.source else { return };

        self.schedule.note_repair(source.tick_ms, run);
        self.schedule.deadlines.retain(|(_, of_tick_ms)| *of_tick_ms > source.tick_ms);
        let tick = Moment { at_ms: source.tick_ms, offset_s: source.offset_s };
        if source.tick_ms >= self.schedule.alerted_tick_ms {
            self.succeeded(run, tick);
        } else {
            self.repaired(run, tick);
        }
    }

    fn succeeded(&mut self, run: RunId, tick: Moment) {
        self.schedule.failures = 0;
        let has_level = self.context.level >= level::ALERTS_OF_DAYS;
        if self.schedule.is_alerting && !(has_level && self.blocks_others()) {
            self.raise(AlertKind::Recovered, tick, Some(run), format!("run {run} succeeded"));
        }
    }

    /// A repair is a recovery if it is for the tick of the latest alert, or if a tick after that has succeeded.
    fn repaired(&mut self, run: RunId, tick: Moment) {
        if self.context.level < level::ALERTS_OF_DAYS {
            return;
        }
        if self.schedule.is_alerting && tick.at_ms == self.schedule.alerted_tick_ms {
            return self.succeeded(run, tick);
        }

        let later = self.schedule.alerted_tick_ms + 1..=u64::MAX;
        let has_gone_on = self
            .schedule
            .tick_states()
            .results
            .within(later)
            .any(|span| span.result == TickResult::Succeeded);
        let is_awaited = self.state.jobs.waiting_for(&self.id.job).next().is_some();
        if is_awaited && has_gone_on && self.schedule.failures == 0 {
            self.succeeded(run, tick);
        }
    }

    /// One replaced run is what the policy asks for. Several in a row may mean that none will ever finish.
    fn replaced(&mut self, run: RunId, tick: Moment) {
        self.schedule.replaced_runs = self.schedule.replaced_runs.saturating_add(1);
        let count = self.schedule.replaced_runs;
        if count >= self.spec().alert_after_failures.max(2) {
            let outline = format!(
                "run {run} was replaced by a later tick before it ended, as {count} runs in a row were"
            );
            self.raise_failed(tick, run, outline);
        }
    }

    /// Raises `failed` in words that anybody may read.
    fn raise_failed(&mut self, tick: Moment, run: RunId, outline: String) {
        self.raise(AlertKind::Failed, tick, Some(run), outline.clone());
        self.tell_default_receivers(AlertKind::Failed, tick, Some(run), outline);
    }

    fn failed(&mut self, run: RunId, last: &Run, tick: Moment, summary: &str) {
        self.schedule.failures = self.schedule.failures.saturating_add(1);
        let failures = self.schedule.failures;
        let most = self.spec().pause_after_failures;
        let pauses = most > 0 && failures >= most && self.schedule.paused.is_none();
        let consequence = if pauses { "; the schedule is paused" } else { "" };
        let patience = self.spec().alert_after_failures;
        let streak =
            if patience > 1 { format!("; failures in a row: {failures}") } else { String::new() };
        if failures >= patience || pauses {
            self.raise(
                AlertKind::Failed,
                tick,
                Some(run),
                format!("{summary}{streak}{consequence}"),
            );
            let outline = default_receivers::outline_of_failure(run, last);
            let outline = format!("{outline}{streak}{consequence}");
            self.tell_default_receivers(AlertKind::Failed, tick, Some(run), outline);
        }
        if pauses {
            let reason = match failures {
                1 => format!("run {run} has failed"),
                _ => format!("{failures} runs in a row have failed, the last was run {run}"),
            };
            self.pause(Cause::new(Actor::Failures, reason));
        }
    }

    /// Expects a run of this tick, or of a later one, to succeed by the deadline; 0 stands for none.
    pub(super) fn watch_deadline(&mut self, deadline_ms: u64, tick_ms: u64) {
        let deadlines = &mut self.schedule.deadlines;
        if let Err(at) = deadlines.binary_search_by_key(&deadline_ms, |(known_ms, _)| *known_ms)
            && deadline_ms > 0
            && deadlines.len() < Schedule::DEADLINES_MAX
        {
            deadlines.insert(at, (deadline_ms, tick_ms));
        }
    }

    /// The same for a tick that does not run, unless a person has paused the schedule.
    pub(super) fn watch_missed(&mut self, deadline_ms: u64, tick_ms: u64) {
        let paused = self.schedule.paused.as_ref();
        if self.has_level_alerts() && paused.is_none_or(|pause| pause.is_automatic()) {
            self.watch_deadline(deadline_ms, tick_ms);
        }
    }

    /// Raises an alert for each deadline that has passed.
    pub(crate) fn check_deadlines(&mut self, now_ms: u64) {
        let passed =
            self.schedule.deadlines.partition_point(|(deadline_ms, _)| *deadline_ms <= now_ms);
        for (deadline_ms, tick_ms) in self.schedule.deadlines.drain(..passed).collect::<Vec<_>>() {
            let of_tick =
                self.schedule.active.iter().find(|(_, active)| active.tick.at_ms == tick_ms);
            let run = of_tick.map(|(run, _)| *run);
            let [tick, deadline] = [tick_ms, deadline_ms].map(instant::rfc3339_seconds);
            let outline = format!("the tick of {tick} has not succeeded by {deadline}");
            let mut summary = outline.clone();
            if self.context.level >= level::ALERTS_OF_DAYS {
                summary = format!("{summary}: {}", self.cause_of_delay(tick_ms, run));
            }
            let moment = self.moment(tick_ms);
            self.raise(AlertKind::Late, moment, run, summary);
            self.tell_default_receivers(AlertKind::Late, moment, run, outline);
        }
    }

    fn cause_of_delay(&self, tick_ms: u64, run: Option<RunId>) -> String {
        if let Some(run) = run {
            return format!("run {run} has not ended");
        }
        if let Some(pending) = self.schedule.queued().find(|pending| pending.tick.at_ms == tick_ms)
        {
            let awaited =
                self.gate().obstacles(*pending).next().map(|one| waits::name_obstacle(&one));
            let in_the_way = self.schedule.active.front().map(|(run, _)| format!("run {run}"));
            let cause = awaited.or(in_the_way);
            return format!("it waits for {}", cause.as_deref().unwrap_or("its turn"));
        }

        let failed = self.schedule.unrepaired().rfind(|failed| failed.of.tick.at_ms == tick_ms);
        match (
            failed.and_then(|failed| failed.run),
            self.schedule.tick_states().results.result(tick_ms),
        ) {
            (Some(run), _) => format!("run {run} has failed"),
            (_, Some(TickResult::Canceled)) => "its run was canceled".to_owned(),
            _ if self.schedule.paused.is_some() => "the schedule is paused".to_owned(),
            _ => "it has not run".to_owned(),
        }
    }

    /// A tick with the offset of its zone, or else with that of the latest tick.
    pub(super) fn moment(&self, at_ms: u64) -> Moment {
        let Schedule { active, failed, last, .. } = &self.schedule;
        let started =
            active.iter().map(|(_, pending)| pending).chain(failed.iter().map(|one| &one.of));
        let known =
            self.schedule.queued().chain(started).find(|pending| pending.tick.at_ms == at_ms);
        let offset_s = last.as_ref().map_or(0, |last| last.tick.offset_s);
        known.map_or(Moment { at_ms, offset_s }, |pending| pending.tick)
    }
}
