//! The webhook and the watch of a job.

use std::collections::BTreeMap;

use model::text::{exact_duration_ms, parse_duration_ms};
use model::{SecretRef, definition};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::report::Report;

/// How requests from outside start a job.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct IncomingWebhook {
    /// The named secret that requests are signed with.
    secret: String,
    /// Values of its parameters, which may refer to `${body.PATH}` and `${header.NAME}`.
    #[serde(default)]
    #[schema(default = json!({}))]
    params: BTreeMap<String, String>,
    /// A condition, which may use the same references as `params`. Requests for which it is false are ignored.
    #[serde(default, rename = "if")]
    #[schema(default = "")]
    condition: String,
    /// Whether its runs go one at a time, in the order in which the requests arrived.
    #[serde(default)]
    #[schema(default = false)]
    in_order: bool,
}

/// A task that runs at an interval, and whose new keys start runs.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Watch {
    /// The task that prints keys, one on each line. It is not part of the job's runs.
    task: String,
    /// The parameter that is set to the new key.
    param: String,
    /// The time from the end of one look to the next, such as `30s`.
    every: String,
    /// Whether the keys of the first look are only recorded, without starting runs.
    #[serde(default)]
    #[schema(default = false)]
    skip_existing: bool,
    /// The number of consecutive failed looks (executions of the task) that raises the alert `failed`.
    #[serde(default = "alert_after_default")]
    #[schema(default = alert_after_default)]
    alert_after_failures: u32,
    /// Whether its runs go one at a time, in the order in which the keys were printed.
    #[serde(default)]
    #[schema(default = false)]
    in_order: bool,
}

fn alert_after_default() -> u32 {
    definition::Watch::ALERT_AFTER_DEFAULT
}

impl From<IncomingWebhook> for definition::IncomingWebhook {
    fn from(webhook: IncomingWebhook) -> Self {
        let IncomingWebhook { secret, params, condition, in_order } = webhook;
        let params = params.into_iter().collect();
        Self { secret: SecretRef::new(&secret), params, condition, in_order }
    }
}

impl From<&definition::IncomingWebhook> for IncomingWebhook {
    fn from(webhook: &definition::IncomingWebhook) -> Self {
        let definition::IncomingWebhook { secret, params, condition, in_order } = webhook.clone();
        Self { secret: secret.name, params: params.into_iter().collect(), condition, in_order }
    }
}

impl Watch {
    pub(super) fn into_spec(self, faults: &mut dyn Report) -> definition::Watch {
        let Watch { task, param, every, skip_existing, alert_after_failures, in_order } = self;
        let every_ms = parse_duration_ms(&every).unwrap_or_else(|why| {
            faults.add("watch.every", &why.to_string());
            u64::MAX
        });
        definition::Watch { task, param, every_ms, skip_existing, alert_after_failures, in_order }
    }
}

impl From<&definition::Watch> for Watch {
    fn from(watch: &definition::Watch) -> Self {
        let definition::Watch {
            task,
            param,
            every_ms,
            skip_existing,
            alert_after_failures,
            in_order,
        } = watch.clone();
        let every = exact_duration_ms(every_ms).replace(' ', "");
        Watch { task, param, every, skip_existing, alert_after_failures, in_order }
    }
}
