//! Webhooks that start a job, and watches.

use model::definition::{IncomingWebhook, Watch};

use crate::job::{self, Variable};

impl From<&IncomingWebhook> for job::IncomingWebhook {
    fn from(IncomingWebhook { secret, params, condition }: &IncomingWebhook) -> Self {
        let params = params.iter().cloned().map(|(name, value)| Variable { name, value }).collect();
        job::IncomingWebhook { secret: Some(secret.into()), params, condition: condition.clone() }
    }
}

impl From<job::IncomingWebhook> for IncomingWebhook {
    fn from(job::IncomingWebhook { secret, params, condition }: job::IncomingWebhook) -> Self {
        let params = params.into_iter().map(|param| (param.name, param.value)).collect();
        IncomingWebhook { secret: secret.unwrap_or_default().into(), params, condition }
    }
}

impl From<&Watch> for job::Watch {
    fn from(watch: &Watch) -> Self {
        let Watch { task, param, every_ms, skip_existing, alert_after_failures } = watch.clone();
        job::Watch { task, param, every_ms, skip_existing, alert_after_failures }
    }
}

impl From<job::Watch> for Watch {
    fn from(
        job::Watch { task, param, every_ms, skip_existing, alert_after_failures }: job::Watch,
    ) -> Self {
        let alert_after_failures = if alert_after_failures == 0 {
            Watch::ALERT_AFTER_DEFAULT
        } else {
            alert_after_failures
        };
        Watch { task, param, every_ms, skip_existing, alert_after_failures }
    }
}
