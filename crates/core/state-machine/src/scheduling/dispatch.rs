//! Passes an alert to its receivers: as a message for the leader to send, or as a run of a job.

use std::collections::BTreeMap;

use model::definition::{Alert, AlertKind, AlertTarget, Inheritance};
use model::job::Handover;
use model::job::alerts::{AlertAuthor, CHAIN_MAX};
use model::{
    Actor, Cause, JobDefinition, JobId, JobSpec, Moment, Period, RunId, SecretRef, Source,
    TaskPosition, TaskSpec, instant, level,
};
use proto::record::Webhook;

use super::messages::{alert_of_end, enqueue};
use super::{default_receivers, with_authors_rights};
use crate::access;
use crate::context::Context;
use crate::event::{Event, JobChange};
use crate::jobs::JobVersion;
use crate::new_run;
use crate::run::Run;
use crate::state::State;

/// An alert, and whose rights it has.
pub(super) struct Outgoing<'a> {
    /// What it says. The fields about its receiver are empty.
    pub(super) message: &'a Webhook,
    /// The job that it is about.
    pub(super) job: &'a JobSpec,
    pub(super) author: &'a AlertAuthor,
    /// The period of the run that it is about; empty without one.
    pub(super) period: Period,
    /// What that run, or else the tick that it is about, passes on to a job.
    pub(super) handover: &'a Handover,
}

/// Raises the alerts that a run has itself.
pub(super) fn run_ended(state: &mut State, context: &mut Context, run: RunId, last: &Run) {
    let Some((kind, summary)) = alert_of_end(run, last) else { return };
    raise(state, context, run, &last.spec, kind, &summary);
}

/// Sends a run's `failed` messages if somebody other than its owner has canceled it, or a part of it. It starts no job,
/// which might undo the cancel.
///
/// An owner who cancels only a part still waits for the rest, so an address that gets mail about each end is told then.
pub(super) fn tell_of_cancel(state: &mut State, context: &mut Context, run: RunId, last: &Run) {
    let is_message = |alert: &Alert| alert.is_message_for(AlertKind::Failed);
    let may_be_told = context.level >= level::JOB_HEALTH
        && last.spec.alerts.iter().any(is_message)
        && alert_of_end(run, last).is_none();
    if !may_be_told {
        return;
    }

    let (what, cause) = match last.canceled.as_deref() {
        Some(cause) if state.is_by_stranger(&last.spec, cause) => ("run", Some(cause)),
        Some(_) => return,
        None => ("a part of run", last.part_canceled.as_deref()),
    };
    let mut job = JobSpec::clone(&last.spec);
    job.alerts.retain(is_message);
    let summary = if let Some(Cause { actor, reason }) = cause {
        let colon = if reason.is_empty() { "" } else { ": " };
        let reason = reason.replace(char::is_control, " ");
        format!("{what} {run} was canceled by {actor}{colon}{reason:.200}")
    } else {
        job.alerts.retain(|alert| is_mailed_on_success(&last.spec, &alert.target));
        format!("run {run} has ended, and a part of it was canceled")
    };
    raise(state, context, run, &job, AlertKind::Failed, &summary);
}

fn is_mailed_on_success(job: &JobSpec, target: &AlertTarget) -> bool {
    matches!(target, AlertTarget::Mail { .. })
        && job.alerts.iter().any(|alert| {
            alert.on == AlertKind::Succeeded && alert.target.receiver() == target.receiver()
        })
}

impl State {
    /// Whether the cause is a user or a token that has neither submitted the job nor acts as its owner.
    pub(crate) fn is_by_stranger(&self, job: &JobSpec, cause: &Cause) -> bool {
        let Actor::Other(actor) = &cause.actor else { return false };
        let actor = actor.as_str();
        if actor.is_empty() || actor == job.actor || actor == access::user_id(&job.owner) {
            return false;
        }
        if let Some(name) = actor.strip_prefix("token:") {
            return !self.tokens.iter().any(|token| token.name == name && token.owner == job.owner);
        }
        !self
            .access
            .people()
            .any(|person| person.owner == job.owner && access::actor(person) == actor)
    }
}

pub(super) fn approval_waits(
    state: &mut State,
    context: &mut Context,
    run: RunId,
    task: TaskPosition,
) {
    let asking = state.runs.get_if_decoded(run).filter(|of| of.awaits_approval(task));
    let Some(job) = asking.map(|of| of.spec.clone()) else { return };
    let TaskSpec { name, graph, .. } = &job.tasks[task as usize];
    let question = graph.approval.as_deref().unwrap_or_default();
    let colon = if question.is_empty() { "" } else { ": " };
    let summary = format!("{run}/{name} waits for an approval{colon}{question}");
    raise(state, context, run, &job, AlertKind::Approval, &summary);
}

pub(super) fn raise(
    state: &mut State,
    context: &mut Context,
    run: RunId,
    job: &JobSpec,
    kind: AlertKind,
    summary: &str,
) {
    for alert in job.alerts.iter().filter(|alert| alert.on == kind) {
        let message = Webhook {
            job: id_of(job).map(|id| id.to_string()).unwrap_or_default(),
            kind: kind.to_string(),
            raised_ms: context.now_ms,
            tick_ms: job.source.as_ref().map_or(0, |source| source.tick_ms),
            run: run.0,
            summary: summary.to_owned(),
            owner: job.owner.clone(),
            ..Webhook::default()
        };
        let handover = match alert.target {
            AlertTarget::Job(_) => state.handover(job, context.now_ms),
            _ => Handover::default(),
        };
        let outgoing = Outgoing {
            message: &message,
            job,
            author: &alert.author,
            period: job.period(),
            handover: &handover,
        };
        // `send` has already recorded any failure.
        let _ = outgoing.send(state, context, &alert.target);
    }
}

/// Sends a job's `failed` alerts for a failure that belongs to no run, once to each receiver.
pub(crate) fn job_failed(
    state: &mut State,
    context: &mut Context,
    version: &JobVersion,
    definition: &JobDefinition,
    summary: String,
) {
    let job = &definition.job;
    let message = Webhook {
        job: definition.id().to_string(),
        kind: AlertKind::Failed.to_string(),
        raised_ms: context.now_ms,
        summary,
        owner: job.owner.clone(),
        ..Webhook::default()
    };
    let author = &version.alert_author(&job.owner);
    let outgoing = Outgoing {
        message: &message,
        job,
        author,
        period: Period::default(),
        handover: &Handover::default(),
    };

    let failed = definition.alerts().filter(|(_, alert)| alert.on == AlertKind::Failed);
    let targets: BTreeMap<_, _> =
        failed.map(|(_, alert)| (alert.target.receiver(), &alert.target)).collect();
    for target in targets.values() {
        let _ = outgoing.send(state, context, target);
    }
}

fn id_of(job: &JobSpec) -> Option<JobId> {
    JobId::new(&job.namespace, &job.name).as_str().parse().ok()
}

impl Outgoing<'_> {
    /// Queues the message or starts the job. A failure is both recorded and returned.
    pub(super) fn send(
        &self,
        state: &mut State,
        context: &mut Context,
        target: &AlertTarget,
    ) -> Result<(), String> {
        // The alerts of an older run may name a job that has been renamed since.
        let target = match target {
            AlertTarget::Job(id) if context.level >= level::ALERTS_OF_DAYS => {
                &AlertTarget::Job(state.jobs.current_id(id, &self.author.owner))
            }
            _ => target,
        };
        let has_level = context.level >= level::ALERTS;
        let webhook = Webhook {
            url: target.receiver(),
            secret: match target {
                AlertTarget::Webhook(webhook) => webhook.secret.as_ref().map(Into::into),
                _ => None,
            },
            allow_loopback: self.author.is_operator,
            receiver: has_level.then(|| target.into()),
            ..self.message.clone()
        };

        let sent = match target {
            AlertTarget::Job(id) => self.start_job(state, context, id),
            _ => enqueue(state, &webhook),
        };

        if has_level && (sent.is_err() || matches!(target, AlertTarget::Job(_))) {
            let error = sent.as_ref().err().map_or("", String::as_str);
            state.alerts.note_end(&webhook, error, context.now_ms);
        }
        if let Err(error) = &sent
            && let Some(id) = id_of(self.job)
        {
            let why = format!("the alert `{}` was dropped: {error}", webhook.kind);
            let why = Cause::new(Actor::Schedule, why);
            context.events.push(Event::job(&id, JobChange::AlertUndelivered, &why));
        }
        if let (Err(error), AlertTarget::Job(id)) = (&sent, target)
            && context.level >= level::JOB_HEALTH
            && !repeats_refusal(state)
        {
            self.tell_of_refusal(state, context, id, error);
        }
        sent
    }

    /// Sends the `failed` messages of both jobs when one could not start the other. It starts no job, which might be
    /// refused in turn.
    fn tell_of_refusal(&self, state: &mut State, context: &mut Context, id: &JobId, error: &str) {
        let owner = &self.author.owner;
        let find = |id: &JobId| {
            let version = state.jobs.get(id).filter(|job| *job.owner == **owner)?.current();
            Some((version.definition(), version.alert_author(owner)))
        };
        let refused = find(id);
        let cause = id_of(self.job).as_ref().and_then(find);

        let of_run = self.job.alerts.iter().map(|alert| (alert, self.author));
        let of_jobs = cause.iter().chain(&refused).flat_map(|(definition, author)| {
            definition.alerts().map(move |(_, alert)| (alert, author))
        });
        let receivers: BTreeMap<_, _> = of_run
            .chain(of_jobs)
            .filter(|(alert, _)| alert.is_message_for(AlertKind::Failed))
            .map(|(alert, author)| (alert.target.receiver(), (&alert.target, author)))
            .collect();

        let Webhook { job, kind, tick_ms, .. } = self.message;
        let of_job = if job.is_empty() { String::new() } else { format!(" of `{job}`") };
        let outline = format!("the alert `{kind}`{of_job} could not start `{id}`");
        let message = Webhook {
            job: if refused.is_some() { id.to_string() } else { job.clone() },
            kind: AlertKind::Failed.to_string(),
            raised_ms: context.now_ms,
            tick_ms: *tick_ms,
            summary: format!("{outline}: {error}"),
            owner: self.job.owner.clone(),
            ..Webhook::default()
        };
        for &(target, author) in receivers.values() {
            let outgoing = Outgoing { message: &message, author, ..*self };
            let _ = outgoing.send(state, context, target);
        }

        if let Some((definition, _)) = &refused {
            // They must not get the error's text, but this reason quotes nothing.
            let lacks_author =
                state.jobs.get(id).is_some_and(|job| !state.is_authorized(job.current()));
            let outline = if lacks_author {
                format!("{outline}: its author's token or rule is no longer valid; apply it again")
            } else {
                outline
            };
            default_receivers::job_failed(state, context, definition, outline);
        } else if let Some((definition, _)) = cause.as_ref().filter(|_| receivers.is_empty()) {
            default_receivers::job_is_missing(state, context, definition, outline);
        }
    }

    /// Starts the job that an alert names. Its run belongs to no schedule, so only that job's alerts can start more.
    fn start_job(
        &self,
        state: &mut State,
        context: &mut Context,
        id: &JobId,
    ) -> Result<(), String> {
        let AlertAuthor { owner, chain, .. } = self.author;
        // `apply` refuses circles, but it does not see other requests, or the runs of old versions.
        if chain.contains(id) {
            return Err(format!("`{id}` has led to this run, so it would go round in a circle"));
        }
        if chain.len() + 1 >= CHAIN_MAX {
            return Err(format!("{CHAIN_MAX} runs in a row have started one another"));
        }

        let target = state.jobs.get(id).filter(|target| *target.owner == **owner);
        let version = target.ok_or_else(|| format!("`{owner}` has no job `{id}`"))?.current();
        let now = Moment { at_ms: context.now_ms, offset_s: 0 };
        let definition = version.definition();
        let has_level = context.level >= level::ALERTS_OF_DAYS;
        let received = if has_level { self.received()? } else { Handover::default() };
        let params = received.params_for(&definition);
        let job =
            definition.instantiate_as(context.edition(), &params, received.moment.unwrap_or(now));
        let mut job = job.map_err(|faults| match faults.first() {
            // The problem would quote the value, to people who may not see it.
            Some(fault) if has_level => format!("`{id}` gets no value that fits `{}`", fault.field),
            _ => format!("`{id}` needs values for its parameters"),
        })?;
        if context.level >= level::ALERTS {
            self.check_rights(state, id, &job)?;
        }

        add_variables(&mut job, self.message);
        job.source = Some(Box::new(Source {
            version: version.number,
            period: self.period,
            received,
            ..Source::default()
        }));
        state.pass_on_aim(self.job, &mut job);
        let source = *job.source.take().expect("it was just set");
        let mut job = with_authors_rights(state, version, job, source)?;
        for alert in &mut job.alerts {
            alert.author.chain = chain.iter().chain([id]).cloned().collect();
        }
        new_run::create(state, context, job);
        Ok(())
    }

    /// What a started job receives. It has the rights of its own author, so another owner's run gives it only dates.
    fn received(&self) -> Result<Handover, String> {
        let mut received = self.handover.clone();
        if self.job.owner != self.author.owner {
            received.params.retain(|(_, value)| Inheritance::is_date(value));
        }
        if received.bytes() > Handover::BYTES_MAX {
            return Err("the parameters to pass on are larger than 1 MiB".to_owned());
        }
        Ok(received)
    }

    /// Checks that the author of the alert could start the job, which somebody with more rights may
    /// have changed since. An author whose token is gone keeps only the user and the owner of the
    /// alert's own job, so that an alert can still tell about the pause of its schedule.
    fn check_rights(&self, state: &State, id: &JobId, job: &JobSpec) -> Result<(), String> {
        if self.author.token.is_empty() {
            return Ok(());
        }
        let token = state.valid_token(&self.author.token, state.time_ms);
        let author = "the author of the alert";
        let rights = state.access.rights_by_id(&self.author.token);
        let is_allowed = token.is_some_and(|token| token.allows_user(&job.run_as))
            || rights.as_ref().is_some_and(|rights| rights.may_run_as(&job.run_as));
        if job.run_as != self.job.run_as && !is_allowed {
            return Err(match job.run_as.as_str() {
                "" => format!("{author} may not start `{id}` as the node's own user"),
                user => format!("{author} may not start `{id}` as `{user}`"),
            });
        }
        let may_use_all = self.author.is_operator
            && (token.is_some()
                || rights.is_some_and(|rights| rights.role >= model::Role::Operator));
        match job.used_secrets().find(|secret| !may_use_all && secret.owner != self.author.owner) {
            Some(SecretRef { name, .. }) => {
                Err(format!("{author} may not start `{id}` with the secret `{name}`"))
            }
            None => Ok(()),
        }
    }
}

/// Whether the alert that has just ended follows one from the same job to the same receiver that has failed too.
fn repeats_refusal(state: &State) -> bool {
    let ended = state.alerts.ended().rev();
    let mut ended = ended.filter_map(|one| Some((&one.receiver, one.alert.as_ref()?)));
    let Some((receiver, latest)) = ended.next() else { return false };
    ended
        .find(|(other, earlier)| *other == receiver && earlier.job == latest.job)
        .is_some_and(|(_, earlier)| !earlier.error.is_empty())
}

/// Tells the tasks what the alert is about.
fn add_variables(job: &mut JobSpec, alert: &Webhook) {
    let has_tick = !alert.schedule.is_empty() || alert.tick_ms > 0;
    let tick = has_tick.then(|| instant::rfc3339_seconds(alert.tick_ms));
    let variables = [
        ("ALERT_KIND", alert.kind.clone()),
        ("ALERT_JOB", alert.job.clone()),
        ("ALERT_SCHEDULE", alert.schedule.clone()),
        ("ALERT_TICK", tick.unwrap_or_default()),
        ("ALERT_RUN", if alert.run > 0 { alert.run.to_string() } else { String::new() }),
        ("ALERT_SUMMARY", alert.summary.replace('\0', "")),
    ];
    for task in &mut job.tasks {
        task.env.retain(|(name, _)| !variables.iter().any(|(own, _)| own == name));
        for (name, value) in &variables {
            task.add_variable(name, value);
        }
    }
}
