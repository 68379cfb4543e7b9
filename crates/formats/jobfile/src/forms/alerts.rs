//! `on`: who is told about the runs of a job, or about the ticks of a schedule.

use model::definition::{Alert, AlertKind, AlertTarget};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::lists::OneOrList;
use super::report::Report;

/// The keys of which a receiver has one.
const KINDS: [&str; 8] =
    ["webhook", "slack", "discord", "teams", "ntfy", "mail", "receiver", "job"];

/// The receivers for each kind of alert.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Alerts {
    /// A tick did not run.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<json::Receiver>)]
    missed: Option<Receivers>,
    /// No run of a tick has succeeded by the `deadline`. Without one, ticks pile up behind a run with `queue_all`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<json::Receiver>)]
    late: Option<Receivers>,
    /// A run has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<json::Receiver>)]
    failed: Option<Receivers>,
    /// A run has succeeded, for the first time after `missed`, `late` or `failed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<json::Receiver>)]
    recovered: Option<Receivers>,
    /// A run has succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<json::Receiver>)]
    succeeded: Option<Receivers>,
    /// The run of a tick has succeeded, and has written output.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<json::Receiver>)]
    printed: Option<Receivers>,
    /// A task of any run has begun to wait for an approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Vec<json::Receiver>)]
    approval: Option<Receivers>,
    /// Whether `failed` and `succeeded` are about the runs of ticks, or about all. If omitted, `ticks` in a job with a
    /// schedule and without a webhook or a watch.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = String)]
    pub(super) runs: Option<Runs>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Runs {
    Ticks,
    All,
}

type Receivers = OneOrList<Receiver>;

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Receiver {
    Word(String),
    Fields(json::Receiver),
}

impl Alerts {
    /// How many receivers a kind has, if it is named.
    pub(super) fn count(&self, kind: AlertKind) -> Option<usize> {
        self.receivers(kind).map(|receivers| receivers.items().len())
    }

    /// Rewrites the names of the jobs that it starts.
    pub(super) fn rewrite_job_names(&mut self, rewrite: &dyn Fn(&str) -> String) {
        let Alerts { missed, late, failed, recovered, succeeded, printed, approval, runs: _ } =
            self;
        let lists = [missed, late, failed, recovered, succeeded, printed, approval];
        for receiver in lists.into_iter().flatten().flat_map(OneOrList::items_mut) {
            match receiver {
                Receiver::Fields(fields) => fields.job = fields.job.as_deref().map(rewrite),
                Receiver::Word(word) => {
                    if let Some(name) = word.strip_prefix("job:") {
                        *word = format!("job:{}", rewrite(name));
                    }
                }
            }
        }
    }

    fn receivers(&self, kind: AlertKind) -> Option<&Receivers> {
        match kind {
            AlertKind::Missed => self.missed.as_ref(),
            AlertKind::Late => self.late.as_ref(),
            AlertKind::Failed => self.failed.as_ref(),
            AlertKind::Recovered => self.recovered.as_ref(),
            AlertKind::Succeeded => self.succeeded.as_ref(),
            AlertKind::Printed => self.printed.as_ref(),
            AlertKind::Approval => self.approval.as_ref(),
        }
    }

    /// The alerts of the field `{path}on`, and the defaults for the kinds that it does not name.
    pub(super) fn to_spec(
        &self,
        path: &str,
        defaults: &[Alert],
        faults: &mut dyn Report,
    ) -> Vec<Alert> {
        let mut alerts = Vec::new();
        for kind in AlertKind::ALL {
            let Some(receivers) = self.receivers(kind) else {
                alerts.extend(defaults.iter().filter(|alert| alert.on == kind).cloned());
                continue;
            };
            for (at, receiver) in receivers.items().iter().enumerate() {
                let target = receiver.to_spec(&format!("{path}on.{kind}[{at}]"), faults);
                alerts.extend(target.map(|target| Alert::new(kind, target)));
            }
        }
        alerts
    }
}

impl From<&[Alert]> for Alerts {
    fn from(alerts: &[Alert]) -> Alerts {
        let of = |kind: AlertKind| {
            let alerts = alerts.iter().filter(|alert| alert.on == kind);
            OneOrList::of(alerts.map(|alert| Receiver::Fields((&alert.target).into())).collect())
        };
        Alerts {
            missed: of(AlertKind::Missed),
            late: of(AlertKind::Late),
            failed: of(AlertKind::Failed),
            recovered: of(AlertKind::Recovered),
            succeeded: of(AlertKind::Succeeded),
            printed: of(AlertKind::Printed),
            approval: of(AlertKind::Approval),
            runs: None,
        }
    }
}

impl Receiver {
    fn to_spec(&self, field: &str, faults: &mut dyn Report) -> Option<AlertTarget> {
        let fields = match self {
            Receiver::Word(word) => {
                return json::parse_receiver(word)
                    .map_err(|problem| faults.add(field, &problem))
                    .ok();
            }
            Receiver::Fields(fields) => fields.clone(),
        };
        match fields.into_spec(field) {
            Ok(target) => return Some(target),
            Err(_) if KINDS.iter().any(|key| faults.is_left_out(&format!("{field}.{key}"))) => {}
            Err(found) => {
                for fault in found {
                    faults.add(&fault.field, &fault.problem);
                }
            }
        }
        None
    }
}
