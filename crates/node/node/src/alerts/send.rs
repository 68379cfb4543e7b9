//! One try to send an alert, with the receivers, secrets and mail server that the cluster has now.

use alert_sender::oauth::Tokens;
use alert_sender::{Body, Error, Message, chat};
use model::SecretRef;
use model::instant::{rfc3339_ms, rfc3339_seconds};
use model::job::alerts::{self, AlertTarget, Format, TextOrSecret};
use node_base::secrets::Secrets;
use node_services::alerts::mail;
use proto::record::Webhook;
use serde_json::{Value, json};
use state_machine::{State, receiver_of};

use super::cause::Cause;

/// An alert, and all that its message is made of.
pub(super) struct Sender<'a> {
    pub(super) state: &'a State,
    pub(super) secrets: &'a Secrets,
    pub(super) mail_tokens: &'a Tokens,
    /// Where people reach the API.
    pub(super) url: &'a str,
    pub(super) alert: &'a Webhook,
    pub(super) cause: &'a Cause,
}

impl Sender<'_> {
    pub(super) async fn send(&self) -> Result<(), Error> {
        let (target, is_of_operator) = match receiver_of(self.alert) {
            AlertTarget::Receiver(name) => {
                let missing = || Error::Permanent(format!("there is no receiver `{name}`"));
                (self.state.alerts().receiver(&name).ok_or_else(missing)?.clone(), true)
            }
            target => (target, self.alert.allow_loopback),
        };
        match target {
            AlertTarget::Webhook(webhook) => {
                alert_sender::post(self.request(&webhook, is_of_operator)?).await
            }
            AlertTarget::Mail { address, output } => {
                let server = mail::server_for(self.state, &address).map_err(Error::Permanent)?;
                let server = mail::connection(server, |secret| self.open(secret))?;
                let mut message = self.message(false);
                if output {
                    message = message.with_streams(&self.cause.stdout, &self.cause.stderr);
                }
                alert_sender::mail::send(&server, self.mail_tokens, &address, &self.id(), &message)
                    .await
            }
            AlertTarget::Receiver(_) | AlertTarget::Job(_) => {
                Err(Error::Permanent(format!("no message can be sent to `{target}`")))
            }
        }
    }

    /// After a restore the same number may be used again, but not at the same time.
    fn id(&self) -> String {
        let cluster =
            self.state.cluster().map(|cluster| cluster.id.to_string()).unwrap_or_default();
        format!("{cluster}_{}_{}", self.alert.raised_ms, self.alert.id)
    }

    fn open(&self, secret: &SecretRef) -> Result<String, Error> {
        let opened = self.secrets.unseal(&self.state.secrets().sealed(&secret.name, secret));
        opened.map(|variable| variable.value).map_err(|error| Error::Retry(error.to_string()))
    }

    fn request(
        &self,
        to: &alerts::Webhook,
        allow_loopback: bool,
    ) -> Result<alert_sender::Request, Error> {
        let text = |text: &TextOrSecret| match text {
            TextOrSecret::Text(text) => Ok(text.clone()),
            TextOrSecret::Secret(secret) => self.open(secret).map(|text| text.trim().to_owned()),
        };
        let url = text(&to.url)?;
        if !alerts::is_url(&url) {
            return Err(Error::Permanent(format!(
                "`{}` is not an `http://` or `https://` URL",
                to.url
            )));
        }

        let message = self.message(to.output);
        let body = match to.format {
            Format::Webhook => Body::json(&self.json(to.output.then(|| message.output()))),
            Format::Slack => chat::slack(&message),
            Format::Discord => chat::discord(&message),
            Format::Teams => chat::teams(&message),
            Format::Ntfy => chat::ntfy(&message),
        };

        let header = |(name, value): &(String, TextOrSecret)| Ok((name.clone(), text(value)?));
        Ok(alert_sender::Request {
            url,
            id: self.id(),
            timestamp_s: system::now_s(),
            body,
            headers: to.headers.iter().map(header).collect::<Result<_, Error>>()?,
            secret: to.secret.as_ref().map(|secret| self.open(secret)).transpose()?,
            allow_loopback,
        })
    }

    fn title(&self) -> String {
        let Webhook { job, summary, .. } = self.alert;
        if job.is_empty() { summary.clone() } else { format!("{job}: {summary}") }
    }

    fn link(&self) -> String {
        let Webhook { job, run, .. } = self.alert;
        let screen = match (run, job.as_str()) {
            _ if !self.alert.subject.is_empty() => "nodes".to_owned(),
            (0, "") => String::new(),
            (0, job) => format!("jobs/{}", job.replace('/', "%2F")),
            (run, _) => format!("runs/{run}"),
        };
        format!("{}/ui/#/{screen}", self.url)
    }

    fn message(&self, has_output: bool) -> Message {
        let output = if has_output { &self.cause.output } else { "" };
        Message::new(&self.title(), &self.cause.details, output, &self.link())
    }

    /// `docs/concepts/alerts.md` describes it. Chat programs show `text`.
    fn json(&self, output: Option<&str>) -> Value {
        let Webhook { job, schedule, kind, summary, tick_ms, run, test, .. } = self.alert;
        let mut data = json!({
            "job": (!job.is_empty()).then_some(job),
            "schedule": (!schedule.is_empty()).then_some(schedule),
            "tick": (!schedule.is_empty() || *tick_ms > 0).then(|| rfc3339_seconds(*tick_ms)),
            "run": (*run > 0).then_some(run),
            "summary": summary,
        });
        if let Some(output) = output {
            data["output"] = output.into();
            data["link"] = self.link().into();
        }
        if !self.alert.subject.is_empty() {
            data["subject"] = self.alert.subject.as_str().into();
        }
        let of = match schedule.as_str() {
            _ if !self.alert.subject.is_empty() => "cluster",
            _ if *test > 0 => "alert",
            "" => "run",
            _ => "schedule",
        };
        let kind = format!("{of}.{kind}");
        let timestamp = rfc3339_ms(self.alert.raised_ms);
        json!({ "type": kind, "timestamp": timestamp, "text": self.title(), "data": data })
    }
}
