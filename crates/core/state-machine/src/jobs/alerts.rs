//! What the cluster has for all alerts: named receivers, a mail server, and the latest outcomes.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::RunId;
use model::definition::AlertTarget;
use model::job::alerts::Trouble;
use proto::job::MailServer;
use proto::record::{EndedAlert, Webhook};

use super::health::is_recent;
use crate::cluster_time::Shift;

/// The settings for alerts, and those that have ended last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Alerts {
    pub(crate) receivers: OrdMap<String, AlertTarget>,
    /// The names of those that get the alerts about the cluster.
    pub(crate) for_cluster: OrdSet<String>,
    /// The troubles that they were told about and that are not over, each with its subject.
    pub(crate) troubles: OrdSet<(Trouble, String)>,
    /// When they were last told of stranded runs, and which those were; `None` if that trouble is over.
    pub(crate) stranded: Option<(u64, OrdSet<u64>)>,
    /// The names of the default receivers of registered jobs.
    pub(crate) for_jobs: OrdSet<String>,
    pub(crate) mail_server: Option<Arc<MailServer>>,
    ended: imbl::Vector<Arc<EndedAlert>>,
}

impl Alerts {
    /// The maximum number of named receivers.
    pub(crate) const RECEIVERS_MAX: usize = 1_000;
    /// How many of them can be default receivers, each of which gets a message about each job.
    pub(crate) const DEFAULT_RECEIVERS_MAX: usize = model::job::alerts::ALERTS_MAX;
    /// How many ended alerts are kept.
    const ENDED_MAX: usize = 1_000;

    /// The named receivers, by name.
    pub fn receivers(&self) -> impl Iterator<Item = (&String, &AlertTarget)> {
        self.receivers.iter()
    }

    /// The receiver with this name.
    pub fn receiver(&self, name: &str) -> Option<&AlertTarget> {
        self.receivers.get(name)
    }

    /// The names of the receivers that get the alerts about the cluster.
    pub fn for_cluster(&self) -> &OrdSet<String> {
        &self.for_cluster
    }

    /// The troubles that they were told about and that are not over, each with its subject.
    pub fn troubles(&self) -> &OrdSet<(Trouble, String)> {
        &self.troubles
    }

    /// Whether a stranded run raises an alert now: the last one did not cover it, and is an hour old.
    pub fn is_stranded_run_due(&self, run: RunId, now_ms: u64) -> bool {
        self.stranded.as_ref().is_none_or(|(told_ms, runs)| {
            !runs.contains(&run.0) && !is_recent(Some(*told_ms), now_ms)
        })
    }

    /// The names of the default receivers of registered jobs.
    pub fn for_jobs(&self) -> &OrdSet<String> {
        &self.for_jobs
    }

    /// The mail server, if an operator has set one.
    pub fn mail_server(&self) -> Option<&MailServer> {
        self.mail_server.as_deref()
    }

    /// The alerts that were delivered or given up, in the order of their ends.
    pub fn ended(&self) -> impl DoubleEndedIterator<Item = &EndedAlert> {
        self.ended.iter().map(|ended| &**ended)
    }

    /// Keeps the outcome of an alert, but nothing that could be a credential.
    pub(crate) fn note_end(&mut self, webhook: &Webhook, error: &str, ended_ms: u64) {
        let receiver = receiver_of(webhook).to_string();
        // An alert keeps its time through a shift while it waits, because that is part of its message id.
        let raised_ms = webhook.raised_ms.min(ended_ms);
        let alert = Webhook {
            raised_ms,
            url: String::new(),
            secret: None,
            receiver: None,
            error: error.to_owned(),
            ..webhook.clone()
        };
        self.push_ended(EndedAlert { alert: Some(alert), receiver, ended_ms });
    }

    /// Moves back the times of ended alerts that a shift would leave in the future, above all later alerts.
    pub(crate) fn shift_back(&mut self, shift: Shift) {
        let shift = Shift { right_until_ms: shift.to_ms, ..shift };
        for ended in self.ended.iter_mut().map(Arc::make_mut) {
            ended.ended_ms = shift.past(ended.ended_ms);
            if let Some(alert) = &mut ended.alert {
                alert.raised_ms = shift.past(alert.raised_ms).min(ended.ended_ms);
            }
        }
    }

    pub(crate) fn push_ended(&mut self, ended: EndedAlert) {
        self.ended.push_back(Arc::new(ended));
        if self.ended.len() > Alerts::ENDED_MAX {
            self.ended.pop_front();
        }
    }
}

/// Where an alert goes. One from before level 11 has only a URL and a secret.
pub fn receiver_of(webhook: &Webhook) -> AlertTarget {
    let known = webhook.receiver.clone().and_then(|receiver| receiver.try_into().ok());
    known.unwrap_or_else(|| {
        let mut plain = AlertTarget::webhook(&webhook.url);
        if let AlertTarget::Webhook(plain) = &mut plain {
            plain.secret = webhook.secret.clone().map(Into::into);
        }
        plain
    })
}
