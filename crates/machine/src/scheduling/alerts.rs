//! Raises alerts: as an event, as webhooks for the leader to post, and as runs of other jobs.

use model::definition::{AlertKind, AlertTarget};
use model::{Cause, JobId, JobSpec, Moment, RunId, SecretRef, Source, instant};
use proto::record::Webhook;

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
            if let Err(why) = sent {
                let because = Cause::new(ACTOR, format!("the alert `{kind}` was dropped: {why}"));
                self.context.events.push(Event::job(
                    &self.id.job,
                    JobChange::AlertUndelivered,
                    &because,
                ));
            }
        }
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
        add_variables(&mut job, alert);
        let source = Source { version: version.number, ..Source::default() };
        let job = with_authors_rights(self.state, version, job, source)?;
        new_run::create(self.state, self.context, job);
        Ok(())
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
