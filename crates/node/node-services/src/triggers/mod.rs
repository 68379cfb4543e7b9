//! Webhooks and watches: takes deliveries, and lists and pauses both.

mod signature;
mod unsigned;

use model::{Cause, Hinted, JobId, Refused};
use node_base::random::random_bytes;
use node_base::secrets::Secrets;
use node_cluster::commit::{Committer, unexpected};
use node_cluster::read::StateReader;
use proto::api::{TriggerStatus, WatchStatus};
use proto::job::{TriggerEvent, Variable};
use proto::record::control_triggers::Verb;
use proto::record::{ChangeTriggers, ControlTriggers, Delivery, change_triggers, command};
use query::View;
use query::jobs::FoundJob;
pub use signature::Headers;
use state_machine::Answer;
use state_machine::triggers::Hash;
use system::blocking::in_place;
pub(crate) use unsigned::is_latest_unsigned;

/// The most jobs that are listed.
const LISTED_MAX: usize = 10_000;

/// Takes deliveries, and lists and pauses triggers.
#[derive(Clone, Copy)]
pub struct Triggers<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) committer: &'a Committer,
    pub(crate) secrets: &'a Secrets,
}

/// The command for a change to the triggers of a job.
pub fn change(job: &FoundJob, kind: change_triggers::Kind) -> command::Kind {
    command::Kind::ChangeTriggers(Box::new(ChangeTriggers {
        job: job.id.to_string(),
        kind: Some(kind),
        offset_s: timetable::moment(&job.definition, system::now_ms()).offset_s,
    }))
}

impl Triggers<'_> {
    /// The job that gets the deliveries to `/hooks/NAMED`. It asks no other node.
    pub fn job_of_webhook(&self, named: &JobId) -> JobId {
        self.state.applied_view().state.job_of_webhook(named)
    }

    /// A job that has a webhook, with the secret of that.
    fn webhook(&self, view: &View, id: &JobId) -> Option<(FoundJob, String)> {
        view.state.triggers().get(id)?;
        let found = FoundJob::find(view, id, None).ok()?;
        let secret = &found.definition.webhook.as_ref()?.secret;
        let secret =
            self.secrets.unseal(&view.state.secrets().sealed(&secret.name, secret)).ok()?;
        Some((found, secret.value.trim_end_matches(['\r', '\n']).to_owned()))
    }

    /// Whether a request with these headers could be a delivery to this job. It asks no other node.
    pub fn may_be_delivery(&self, id: &JobId, header: Headers<'_>) -> bool {
        self.webhook(&self.state.applied_view(), id)
            .is_some_and(|(_, secret)| signature::may_be_signed(&secret, header))
    }

    /// Commits what becomes of a delivery; `None`, and nothing committed, if it is not signed with the job's secret.
    pub async fn deliver(
        &self,
        id: &JobId,
        header: Headers<'_>,
        body: &[u8],
    ) -> Result<Option<TriggerEvent>, Refused> {
        // A delivery without an id needs a key too, because its command may be sent to the leader twice.
        let own_key = random_bytes()?;
        let read = |view: &View| in_place(|| self.read(view, id, header, body, own_key));
        let Some(delivery) = read(&self.state.applied_view()) else { return Ok(None) };
        let answer = match self.committer.commit(delivery).await {
            // The job has a new version.
            Err(Refused::Conflict(_)) => match read(&*self.state.view().await?) {
                Some(delivery) => self.committer.commit(delivery).await,
                None => return Ok(None),
            },
            answer => answer,
        };
        match answer? {
            Answer::Delivered(event) => Ok(Some(*event)),
            other => Err(unexpected(other)),
        }
    }

    fn read(
        &self,
        view: &View,
        id: &JobId,
        header: Headers<'_>,
        body: &[u8],
        own_key: Hash,
    ) -> Option<command::Kind> {
        let (found, secret) = self.webhook(view, id)?;
        let verified = signature::verify(&secret, header, body, system::now_s())?;

        let webhook = found.definition.webhook.as_ref()?;
        let read = match webhook.read(body, header) {
            Ok(Some(params)) => check_params(&found, &params).map(|()| Some(params)),
            other => other,
        };
        // GitHub sends this when somebody saves the webhook.
        let is_ping = header("x-github-event").is_some_and(|event| event == "ping");
        let (outcome, detail, params) = match read {
            _ if is_ping => ("ignored", "it is a ping".to_owned(), Vec::new()),
            Ok(Some(params)) => ("", String::new(), params),
            Ok(None) => {
                let missing = webhook.missing_in_condition(body);
                let remark = missing.map(|path| format!("; the body has no `{path:.100}`"));
                (
                    "ignored",
                    format!("the condition is false{}", remark.unwrap_or_default()),
                    Vec::new(),
                )
            }
            Err(why) => ("refused", format!("{why:.300}"), Vec::new()),
        };

        let delivery = Delivery {
            version: found.version.number,
            key: verified.key.unwrap_or(own_key).to_vec(),
            key_with_body: verified.key_with_body.map(Vec::from).unwrap_or_default(),
            event: Some(TriggerEvent {
                sender: verified.sender.to_owned(),
                id: format!("{:.100}", verified.id),
                outcome: outcome.to_owned(),
                detail,
                ..TriggerEvent::default()
            }),
            params: params.into_iter().map(|(name, value)| Variable { name, value }).collect(),
        };
        Some(change(&found, change_triggers::Kind::Delivery(delivery)))
    }

    /// The jobs that have triggers, each with its latest event.
    pub async fn list(&self) -> Result<Vec<TriggerStatus>, Refused> {
        let view = self.state.view().await?;
        let of = |id| status(&view, &FoundJob::find(&view, id, None).ok()?, 1);
        Ok(in_place(|| view.state.triggers().keys().filter_map(of).take(LISTED_MAX).collect()))
    }

    /// One of them, with all events that are kept.
    pub async fn get(&self, id: &JobId) -> Result<TriggerStatus, Refused> {
        let view = self.state.view().await?;
        status(&view, &FoundJob::find(&view, id, None)?, usize::MAX).ok_or_else(|| has_none(id))
    }

    /// Pauses or resumes them, or has the watch forget keys.
    pub async fn control(
        &self,
        found: &FoundJob,
        verb: Verb,
        because: Cause,
    ) -> Result<TriggerStatus, Refused> {
        if !found.definition.has_triggers() {
            return Err(has_none(&found.id));
        }
        let control = ControlTriggers {
            verb: verb.into(),
            owner: found.job.owner.to_string(),
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.committer.commit_done(change(found, change_triggers::Kind::Control(control))).await?;
        self.get(&found.id).await
    }
}

fn has_none(id: &JobId) -> Refused {
    Refused::Invalid(Hinted::new(
        format!("`{id}` has no webhook and no watch"),
        "`windlass help triggers` shows how a job file gets them",
    ))
}

fn status(view: &View, found: &FoundJob, events_max: usize) -> Option<TriggerStatus> {
    let id = &found.id;
    let definition = &found.definition;
    if !definition.has_triggers() {
        return None;
    }

    let triggers = view.state.triggers().get(id)?;
    let watch = &triggers.watch;
    let with_failure = |mut event: TriggerEvent| {
        if triggers.failed_keys.iter().any(|failed| Some(failed.run) == event.run) {
            "failed, and needs a rerun".clone_into(&mut event.detail);
        }
        event
    };
    Some(TriggerStatus {
        job: id.to_string(),
        owner: found.job.owner.to_string(),
        webhook: definition.webhook.iter().map(|_| format!("/hooks/{id}")).collect(),
        watch: definition.watch.as_ref().map(|_| WatchStatus {
            every_ms: watch.every_ms,
            keys: triggers.keys.len() as u64,
            looked_ms: watch.ended_ms,
            failures: watch.failures,
            error: watch.error.clone(),
        }),
        paused: triggers.paused.clone().map(Into::into),
        is_authorized: view.state.is_authorized(&found.version),
        events: triggers
            .events
            .iter()
            .rev()
            .take(events_max)
            .map(|event| with_failure((**event).clone()))
            .collect(),
        missed_deliveries: missed_deliveries(triggers).count() as u32,
    })
}

/// The deliveries that should have started a run since one last has, the latest first.
pub(crate) fn missed_deliveries(
    triggers: &state_machine::triggers::Triggers,
) -> impl Iterator<Item = &TriggerEvent> {
    let events = triggers.events.iter().rev().map(|event| &**event);
    let deliveries = events.filter(|event| event.sender != "watch");
    let since_run = deliveries.take_while(|event| event.outcome != "ran");
    since_run.filter(|event| matches!(event.outcome.as_str(), "refused" | "unavailable"))
}

/// Returns the first fault that the job has with these parameters.
fn check_params(found: &FoundJob, params: &[(String, String)]) -> Result<(), String> {
    found.definition.require_dates(params)?;
    let moment = timetable::moment(&found.definition, system::now_ms());
    let faults = match found.definition.instantiate(params, moment) {
        Ok(job) => job.faults(),
        Err(faults) => faults,
    };
    faults.first().map_or(Ok(()), |fault| Err(fault.to_string()))
}
