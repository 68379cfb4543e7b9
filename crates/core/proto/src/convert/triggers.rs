//! Webhooks that start a job, and watches.

use model::definition::{IncomingWebhook, Watch};

use crate::job::{self, Variable};

impl From<&IncomingWebhook> for job::IncomingWebhook {
    fn from(IncomingWebhook { secret, params, condition, in_order }: &IncomingWebhook) -> Self {
        let params = params.iter().cloned().map(|(name, value)| Variable { name, value }).collect();
        job::IncomingWebhook {
            secret: Some(secret.into()),
            params,
            condition: condition.clone(),
            in_order: *in_order,
        }
    }
}

impl From<job::IncomingWebhook> for IncomingWebhook {
    fn from(
        job::IncomingWebhook { secret, params, condition, in_order }: job::IncomingWebhook,
    ) -> Self {
        let params = params.into_iter().map(|param| (param.name, param.value)).collect();
        IncomingWebhook { secret: secret.unwrap_or_default().into(), params, condition, in_order }
    }
}

impl From<&Watch> for job::Watch {
    fn from(watch: &Watch) -> Self {
        let Watch { task, param, every_ms, skip_existing, alert_after_failures, in_order } =
            watch.clone();
        job::Watch { task, param, every_ms, skip_existing, alert_after_failures, in_order }
    }
}

impl From<job::Watch> for Watch {
    fn from(
        job::Watch { task, param, every_ms, skip_existing, alert_after_failures, in_order }: job::Watch,
    ) -> Self {
        let alert_after_failures = if alert_after_failures == 0 {
            Watch::ALERT_AFTER_DEFAULT
        } else {
            alert_after_failures
        };
        Watch { task, param, every_ms, skip_existing, alert_after_failures, in_order }
    }
}
