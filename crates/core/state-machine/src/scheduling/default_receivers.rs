//! Tells the default receivers of the alerts that a registered job sends to nobody, and of its recovery.
//!
//! They hear of the jobs of all owners, and anybody may read their chat. So a message has only what
//! every user may see of a job: its name, a tick, a run, a state and an exit code. It must never have
//! an error's text, which can quote a command or a parameter.

use model::definition::{AlertKind, AlertTarget};
use model::{
    Actor, JobDefinition, JobId, JobSpec, Moment, RunId, TaskPosition, TaskState, Trigger,
};
use proto::record::{FailedKey, Webhook};

use super::Scheduler;
use super::messages::{alert_of_end, enqueue};
use crate::context::Context;
use crate::jobs::triggers::{Hash, hash};
use crate::jobs::{FailedTick, JobHealth, Unsent};
use crate::run::Run;
use crate::state::State;

/// How many jobs send their held alert in one batch; the rest are left to the next.
const HELD_PER_BATCH_MAX: usize = 1_024;

impl Scheduler<'_> {
    /// Passes on an alert of the schedule, unless that sends messages of this kind itself.
    pub(super) fn tell_default_receivers(
        &mut self,
        kind: AlertKind,
        tick: Moment,
        run: Option<RunId>,
        outline: String,
    ) {
        if self.sends_messages(kind) {
            return;
        }
        let message = Webhook {
            schedule: self.id.name.to_string(),
            kind: kind.to_string(),
            tick_ms: tick.at_ms,
            run: run.map_or(0, |run| run.0),
            summary: outline,
            ..Webhook::default()
        };
        alert(self.state, self.context, &self.definition, message);
    }

    /// Whether the schedule has receivers of its own for messages of this kind.
    pub(super) fn sends_messages(&self, kind: AlertKind) -> bool {
        self.definition.alerts_of(self.spec()).any(|alert| alert.is_message_for(kind))
    }
}

/// Follows up on the end of a registered job's run, after its schedule has. For the run of a tick,
/// that has already decided about an alert.
pub(super) fn run_ended(
    state: &mut State,
    context: &Context,
    id: &JobId,
    run: RunId,
    last: &Run,
    is_tick: bool,
) {
    let Some((kind, _)) = alert_of_end(run, last) else { return };
    if kind == AlertKind::Succeeded {
        forget_params(state, id, &last.spec);
    }
    let Some(job) = state.jobs.get(id) else { return };
    let tick_ms = last.spec.source.as_ref().map_or(0, |source| source.tick_ms);
    let message = Webhook { tick_ms, run: run.0, ..Webhook::default() };

    if kind == AlertKind::Failed {
        let is_told = is_tick || last.spec.alerts.iter().any(|alert| alert.is_message_for(kind));
        if !is_told && !state.alerts.for_jobs.is_empty() {
            let definition = job.current().definition();
            if tick_ms == 0 && !definition.skips_default_receivers {
                note_params(state, id, run, &last.spec);
            }
            let summary = outline_of_failure(run, last);
            alert(
                state,
                context,
                &definition,
                Webhook { kind: kind.to_string(), summary, ..message },
            );
        }
        return;
    }

    // The success of one schedule says nothing about another, nor that of one past tick about another.
    let is_of_past_tick = !is_tick && tick_ms > 0;
    let is_open =
        |tick: &FailedTick| tick.of.trigger == Trigger::Backfill && tick.repaired_by.is_none();
    let has_failed_backfill =
        || job.schedules.iter().any(|schedule| schedule.failed.iter().any(is_open));
    let has_recovered = job.health.as_ref().is_some_and(|health| health.has_alerted())
        && !job.schedules.iter().any(|schedule| schedule.is_alerting)
        && !(is_of_past_tick && has_failed_backfill())
        && last.failed_below(context.level).is_none();
    if has_recovered {
        let definition = job.current().definition();
        let source = if is_tick { last.spec.source.as_deref() } else { None };
        let remarks =
            String::from_iter(unrepaired(state, id).map(|(what, failed)| remark(what, failed)));
        let message = Webhook {
            schedule: source.map(|source| source.schedule.clone()).unwrap_or_default(),
            kind: AlertKind::Recovered.to_string(),
            summary: format!("run {run} succeeded{remarks}"),
            ..message
        };
        recover(state, context, &definition, message);
    }
}

/// The failed runs of a job that only a success with the same key, day or parameters repairs.
fn unrepaired<'a>(state: &'a State, id: &JobId) -> [(&'static str, &'a [FailedKey]); 3] {
    let keys = state.triggers.get(id).map(|triggers| triggers.failed_keys.as_slice());
    let health = state.jobs.get(id).and_then(|job| job.health.as_deref());
    [
        ("of other keys", keys.unwrap_or_default()),
        ("of other days", health.map(|health| health.failed_days.as_slice()).unwrap_or_default()),
        (
            "with other parameters",
            health.map(|health| health.failed_params.as_slice()).unwrap_or_default(),
        ),
    ]
}

/// What a recovery has to add about such runs; empty if there are none.
fn remark(what: &str, failed: &[FailedKey]) -> String {
    if failed.is_empty() {
        return String::new();
    }
    let runs = Vec::from_iter(failed.iter().map(|failed| failed.run.to_string()));
    format!(", but the failed runs {what} still need a rerun: {}", runs.join(", "))
}

/// Remembers the parameters of a failed run, unless its key or its day stands for it.
fn note_params(state: &mut State, id: &JobId, run: RunId, job: &JobSpec) {
    let is_named =
        unrepaired(state, id).iter().any(|(_, failed)| failed.iter().any(|one| one.run == run.0));
    let Some(params) = hash_of_params(job).filter(|_| !is_named) else { return };
    forget_params(state, id, job);
    if let Some(health) = state.jobs.health_mut(id) {
        health.note_failed_params(&params, run);
    }
}

/// Forgets the failed run with the same parameters.
fn forget_params(state: &mut State, id: &JobId, job: &JobSpec) {
    if let Some(health) = state.jobs.health_mut(id)
        && !health.failed_params.is_empty()
        && let Some(params) = hash_of_params(job)
    {
        health.failed_params.retain(|failed| failed.key != params);
    }
}

fn hash_of_params(job: &JobSpec) -> Option<Hash> {
    let mut params =
        Vec::from_iter(job.params().iter().map(|(name, value)| format!("{name}={value}")));
    params.sort();
    (!params.is_empty()).then(|| hash(params.join("\0").as_bytes()))
}

/// Passes on that a run which no person has started waits for an approval. Each needs an answer of its
/// own, so none is held back.
pub(super) fn approval_waits(state: &mut State, context: &Context, run: RunId, task: TaskPosition) {
    let asking = state.runs.get_if_decoded(run).filter(|of| of.awaits_approval(task));
    let Some(asking) = asking else { return };
    let actor = Actor::parse(&asking.spec.actor);
    if !matches!(actor, Actor::Schedule | Actor::Watch | Actor::Webhook) {
        return;
    }

    let outline = format!("run {run} waits for an approval");
    if let Some((definition, message)) = untold(state, run, asking, AlertKind::Approval, outline)
        && !definition.skips_default_receivers
    {
        send(state, context, &definition, message, &Unsent::default());
    }
}

/// Passes on a failure that the health of no job records: one below a run that has succeeded, or that of a run
/// whose job is gone.
pub(super) fn run_failed(
    state: &mut State,
    context: &Context,
    run: RunId,
    last: &Run,
    outline: String,
) {
    if let Some((definition, message)) = untold(state, run, last, AlertKind::Failed, outline) {
        alert(state, context, &definition, message);
    }
}

/// The job of a run and a message about the run, unless that sends messages of this kind itself.
fn untold(
    state: &State,
    run: RunId,
    of: &Run,
    kind: AlertKind,
    outline: String,
) -> Option<(JobDefinition, Webhook)> {
    let job = &*of.spec;
    let source = job.source.as_ref()?;
    if job.alerts.iter().any(|alert| alert.is_message_for(kind)) {
        return None;
    }
    let definition = match state.jobs.get(&JobId::new(&job.namespace, &job.name)) {
        Some(registered) => registered.current().definition(),
        None if of.keeps_default_receivers => JobDefinition::new(job.clone()),
        None => return None,
    };
    let message = Webhook {
        kind: kind.to_string(),
        tick_ms: source.tick_ms,
        run: run.0,
        summary: outline,
        ..Webhook::default()
    };
    Some((definition, message))
}

/// Passes on a failure that belongs to no run, unless the job sends messages about failures itself.
pub(crate) fn job_failed(
    state: &mut State,
    context: &Context,
    definition: &JobDefinition,
    outline: String,
) {
    let kind = AlertKind::Failed;
    if !definition.alerts().any(|(_, alert)| alert.is_message_for(kind)) {
        let message = Webhook { kind: kind.to_string(), summary: outline, ..Webhook::default() };
        alert(state, context, definition, message);
    }
}

/// Passes on that an alert of a job names one that does not exist. The job's own successes are no recovery from that.
pub(super) fn job_is_missing(
    state: &mut State,
    context: &Context,
    definition: &JobDefinition,
    outline: String,
) {
    if !definition.skips_default_receivers {
        let kind = AlertKind::Failed.to_string();
        let message = Webhook { kind, summary: outline, ..Webhook::default() };
        send(state, context, definition, message, &Unsent::default());
    }
}

/// Passes on that a registered job's message was not delivered: one about a failure at its first try, and any other
/// when it is given up.
pub(crate) fn delivery_failed(
    state: &mut State,
    context: &Context,
    webhook: &Webhook,
    is_final: bool,
) {
    let is_bad_news =
        matches!(webhook.kind.parse(), Ok(AlertKind::Failed | AlertKind::Missed | AlertKind::Late));
    let is_due = if is_bad_news { webhook.error.is_empty() } else { is_final };
    if state.alerts.for_jobs.is_empty() || webhook.is_outline || !is_due {
        return;
    }
    let Ok(id) = webhook.job.parse::<JobId>() else { return };
    let Some(job) = state.jobs.get(&id) else { return };
    // Somebody else's run may only have the job's name. The alert of a schedule names no owner.
    if webhook.schedule.is_empty() && *job.owner != *webhook.owner {
        return;
    }

    let definition = job.current().definition();
    let message = Webhook {
        schedule: webhook.schedule.clone(),
        kind: webhook.kind.clone(),
        tick_ms: webhook.tick_ms,
        run: webhook.run,
        summary: format!("the job's own alert `{}` could not be delivered", webhook.kind),
        ..Webhook::default()
    };
    if is_bad_news {
        alert(state, context, &definition, message);
    } else if !definition.skips_default_receivers
        && state.jobs.health_mut(&id).is_some_and(|health| health.admit_refusal(context.now_ms))
    {
        let message = Webhook { kind: AlertKind::Failed.to_string(), ..message };
        send(state, context, &definition, message, &Unsent::default());
    }
}

/// How a run has failed, in words that anybody may read.
pub(super) fn outline_of_failure(run: RunId, last: &Run) -> String {
    let verdict = last.verdict();
    match verdict.state {
        TaskState::Dead if last.started_us == 0 => format!("run {run} could not start"),
        TaskState::Failed => format!("run {run} failed: exit code {}", verdict.exit_code),
        state => format!("run {run} ended as {state}"),
    }
}

/// Sends an alert to the default receivers, unless the job has opted out or has just sent them one.
fn alert(state: &mut State, context: &Context, definition: &JobDefinition, message: Webhook) {
    if state.alerts.for_jobs.is_empty() || definition.skips_default_receivers {
        return;
    }
    if state.jobs.get(&definition.id()).is_none() {
        return send(state, context, definition, message, &Unsent::default());
    }

    let admit = |health: &mut JobHealth| health.admit_alert(&message, context.now_ms);
    if let Some(unsent) = state.jobs.change_alerts(&definition.id(), admit) {
        send(state, context, definition, message, &unsent);
    }
}

/// Sends the alerts that were held back, and whose hour has ended.
pub(crate) fn send_held(state: &mut State, context: &Context) {
    for _ in 0..HELD_PER_BATCH_MAX {
        let due = state.jobs.next_held_alert().filter(|(at_ms, _)| *at_ms <= context.now_ms);
        let Some((_, id)) = due.cloned() else { return };
        let held = state.jobs.change_alerts(&id, |health| health.release_held(context.now_ms));
        let definition = state.jobs.get(&id).map(|job| job.current().definition());
        if let Some((mut message, unsent)) = held
            && let Some(definition) = definition.filter(|of| !of.skips_default_receivers)
        {
            message.summary += " (delayed by the hourly limit)";
            send(state, context, &definition, message, &unsent);
        }
    }
}

fn recover(state: &mut State, context: &Context, definition: &JobDefinition, message: Webhook) {
    let admit = |health: &mut JobHealth| health.admit_recovery(context.now_ms);
    let Some(unsent) = state.jobs.change_alerts(&definition.id(), admit) else { return };

    let is_told = definition.alerts().any(|(_, alert)| alert.is_message_for(AlertKind::Recovered));
    if !is_told && !definition.skips_default_receivers {
        send(state, context, definition, message, &unsent);
    }
}

fn send(
    state: &mut State,
    context: &Context,
    definition: &JobDefinition,
    mut message: Webhook,
    unsent: &Unsent,
) {
    if unsent.count > 0 {
        message.summary += &format!("; alerts held back since the last message: {}", unsent.count);
    }
    if !unsent.runs.is_empty() {
        let runs = Vec::from_iter(unsent.runs.iter().map(u64::to_string));
        message.summary += &format!(", including the failed runs {}", runs.join(", "));
    }
    for name in state.alerts.for_jobs.clone() {
        let target = AlertTarget::Receiver(name);
        let webhook = Webhook {
            job: definition.id().to_string(),
            owner: definition.job.owner.clone(),
            raised_ms: context.now_ms,
            url: target.receiver(),
            receiver: Some((&target).into()),
            is_outline: true,
            ..message.clone()
        };
        if let Err(error) = enqueue(state, &webhook) {
            state.alerts.note_end(&webhook, &error, context.now_ms);
        }
    }
}
