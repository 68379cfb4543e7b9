//! Raises alerts: as an event, as webhooks for the leader to post, and as runs of other jobs.

use model::definition::{AlertKind, AlertTarget};
use model::{Cause, JobId, JobSpec, Moment, RunId, SecretRef, Source, instant};
use proto::record::{Undelivered, Webhook};

use super::{ACTOR, Scheduler, with_authors_rights};
use crate::event::{Event, JobChange, RaisedAlert};
use crate::new_run;

impl Scheduler<'_> {
    pub(super) fn raise(
        &mut self,
        kind: AlertKind,
        tick_ms: u64,
        run: Option<RunId>,
        summary: String,
    ) {
        self.schedule.is_alerting = kind != AlertKind::Recovered;
        self.schedule.alerted_tick_ms = match self.schedule.is_alerting && self.has_level_alerts() {
            true => self.schedule.alerted_tick_ms.max(tick_ms),
            false => 0,
        };
        let alert = RaisedAlert { schedule: self.id.clone(), kind, tick_ms, run, summary };
        self.context.events.push(Event::Alert(Box::new(alert.clone())));
        let targets = self.spec().alerts.iter().filter(|wanted| wanted.on == kind);
        for target in targets.map(|wanted| wanted.target.clone()).collect::<Vec<_>>() {
            let sent = match &target {
                AlertTarget::Webhook { url, secret } => {
                    self.add_webhook(&alert, url, secret.as_ref())
                }
                AlertTarget::Job(job) => self.start_job(&alert, job),
            };
            let is_webhook = matches!(target, AlertTarget::Webhook { .. });
            match sent {
                Ok(()) if is_webhook => {}
                Ok(()) => self.note_delivered(target.receiver()),
                Err(error) => {
                    let why = Cause::new(ACTOR, format!("the alert `{kind}` was dropped: {error}"));
                    let event = Event::job(&self.id.job, JobChange::AlertUndelivered, &why);
                    self.context.events.push(event);
                    let (receiver, kind) = (target.receiver().to_owned(), kind.to_string());
                    let failure =
                        Undelivered { receiver, is_webhook, kind, error, ..Undelivered::default() };
                    self.note_undelivered(failure);
                }
            }
        }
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

    fn add_webhook(
        &mut self,
        alert: &RaisedAlert,
        url: &str,
        secret: Option<&SecretRef>,
    ) -> Result<(), String> {
        let webhooks = &mut self.state.webhooks;
        if !webhooks.has_room(self.id.job.as_str()) {
            return Err("too many webhooks wait for their delivery".to_owned());
        }
        webhooks.last_id += 1;
        webhooks.insert(Webhook {
            id: webhooks.last_id,
            job: self.id.job.to_string(),
            schedule: self.id.name.to_string(),
            kind: alert.kind.to_string(),
            raised_ms: self.context.now_ms,
            tick_ms: alert.tick_ms,
            run: alert.run.map_or(0, |run| run.0),
            summary: alert.summary.clone(),
            url: url.to_owned(),
            secret: secret.map(Into::into),
            allow_loopback: self.version.is_operator,
        });
        Ok(())
    }

    /// The run belongs to no schedule, so its failure raises no alert and alerts cannot form a loop.
    fn start_job(&mut self, alert: &RaisedAlert, id: &JobId) -> Result<(), String> {
        let owner = &self.definition.job.owner;
        let target = self.state.jobs.get(id).filter(|target| *target.owner == **owner);
        let version = target.ok_or_else(|| format!("`{owner}` has no job `{id}`"))?.current();
        let now = Moment { at_ms: self.context.now_ms, offset_s: 0 };
        let job = version.definition().instantiate(&[], now);
        let mut job = job.map_err(|_| format!("`{id}` needs values for its parameters"))?;
        if self.has_level_alerts() {
            self.check_rights(id, &job)?;
        }
        add_variables(&mut job, alert);
        let source = Source { version: version.number, ..Source::default() };
        let job = with_authors_rights(self.state, version, job, source)?;
        new_run::create(self.state, self.context, job);
        Ok(())
    }

    /// Checks that the author of this schedule could start the job, which somebody with more rights
    /// may have changed since. An author whose token is gone keeps only the user and the owner of
    /// the schedule's own job, so that an alert can still tell about the pause.
    fn check_rights(&self, id: &JobId, job: &JobSpec) -> Result<(), String> {
        if self.version.token.is_empty() {
            return Ok(());
        }
        let (own, token) = (&self.definition.job, self.state.tokens.get(&self.version.token));
        let author = format!("{}, who applied `{}`,", self.version.because.actor, self.id.job);
        if job.run_as != own.run_as && !token.is_some_and(|token| token.allows_user(&job.run_as)) {
            return Err(match job.run_as.as_str() {
                "" => format!("{author} may not start `{id}` as the node's own user"),
                user => format!("{author} may not start `{id}` as `{user}`"),
            });
        }
        let may_use_all = self.version.is_operator && token.is_some();
        match job.used_secrets().find(|secret| !may_use_all && secret.owner != own.owner) {
            Some(SecretRef { name, .. }) => {
                Err(format!("{author} may not start `{id}` with the secret `{name}`"))
            }
            None => Ok(()),
        }
    }
}

/// Tells the tasks what the alert is about.
fn add_variables(job: &mut JobSpec, alert: &RaisedAlert) {
    let variables = [
        ("ALERT_KIND", alert.kind.to_string()),
        ("ALERT_JOB", alert.schedule.job.to_string()),
        ("ALERT_SCHEDULE", alert.schedule.name.to_string()),
        ("ALERT_TICK", instant::rfc3339_seconds(alert.tick_ms)),
        ("ALERT_RUN", alert.run.map(|run| run.to_string()).unwrap_or_default()),
        ("ALERT_SUMMARY", alert.summary.replace('\0', "")),
    ];
    for task in &mut job.tasks {
        task.env.retain(|(name, _)| !variables.iter().any(|(own, _)| own == name));
        variables.iter().for_each(|(name, value)| task.add_variable(name, value));
    }
}
