//! Webhooks that start jobs, and watches.

use proto::{api, job};
use serde::Serialize;
use utoipa::ToSchema;

use crate::element::Because;
use crate::format::{at_second, text};

/// The jobs that have a webhook or a watch.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Triggers {
    /// One for each job, by its name.
    pub triggers: Vec<Trigger>,
}

/// The webhook and the watch of a job.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Trigger {
    /// The job.
    pub job: String,
    /// Its owner.
    pub owner: String,
    /// The path of its webhook at every node; `null` if it has none.
    #[schema(example = "/hooks/deploy")]
    pub webhook: Option<String>,
    /// How its watch is doing; `null` if it has none.
    pub watch: Option<WatchStatus>,
    /// Who has paused them, and why; `null` unless they are paused.
    pub paused: Option<Because>,
    /// Whether the token or the rule that the job was applied with is still valid. Otherwise nothing starts.
    pub authorized: bool,
    /// The latest deliveries and keys, the latest first: up to 100 of a job that is named, and otherwise one.
    pub events: Vec<TriggerEvent>,
}

/// How a watch is doing.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct WatchStatus {
    /// From the end of one look to the next, in milliseconds.
    pub every_ms: u64,
    /// How many keys it knows.
    pub keys: u64,
    /// When its last look has ended; `null` if one is due.
    #[schema(format = "date-time")]
    pub looked_at: Option<String>,
    /// The failed looks in a row.
    pub failures: u32,
    /// Why the last one has failed.
    pub error: Option<String>,
}

/// What has become of a delivery to a webhook, or of a key of a watch.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct TriggerEvent {
    /// When that was decided.
    #[schema(format = "date-time")]
    pub at: Option<String>,
    /// `github`, `gitlab`, `standard` or `watch`.
    pub sender: String,
    /// The sender's id of the delivery, or the key.
    pub id: Option<String>,
    /// `ran`, `repeated`, `ignored`, `refused`, or `unavailable` if it can be sent again.
    pub outcome: String,
    /// The run that it has started, now or earlier.
    pub run: Option<u64>,
    /// Why it has started none.
    pub detail: Option<String>,
}

impl From<&api::ListTriggersResponse> for Triggers {
    fn from(answer: &api::ListTriggersResponse) -> Triggers {
        Triggers { triggers: answer.triggers.iter().map(Trigger::from).collect() }
    }
}

impl From<&api::TriggerStatus> for Trigger {
    fn from(status: &api::TriggerStatus) -> Trigger {
        let watch = |watch: &api::WatchStatus| WatchStatus {
            every_ms: watch.every_ms,
            keys: watch.keys,
            looked_at: at_second(watch.looked_ms),
            failures: watch.failures,
            error: text(&watch.error),
        };
        Trigger {
            job: status.job.clone(),
            owner: status.owner.clone(),
            webhook: text(&status.webhook),
            watch: status.watch.as_ref().map(watch),
            paused: status.paused.as_ref().map(Because::from),
            authorized: status.is_authorized,
            events: status.events.iter().map(TriggerEvent::from).collect(),
        }
    }
}

impl From<&job::TriggerEvent> for TriggerEvent {
    fn from(
        job::TriggerEvent { at_ms, sender, id, outcome, run, detail }: &job::TriggerEvent,
    ) -> TriggerEvent {
        TriggerEvent {
            at: at_second(*at_ms),
            sender: sender.clone(),
            id: text(id),
            outcome: outcome.clone(),
            run: *run,
            detail: text(detail),
        }
    }
}
