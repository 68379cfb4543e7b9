//! The fields `webhook` and `watch`, in both directions.

use model::SecretRef;
use model::definition::{IncomingWebhook, Watch};
use model::text::parse_duration_ms;
use serde_json::{Map, Value, json};

use crate::faults::Faults;

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(crate) fn are_in(job: &Map<String, Value>) -> bool {
    ["webhook", "watch"].iter().any(|key| job.contains_key(*key))
}

pub(crate) fn take_webhook(job: &mut Map<String, Value>) -> Option<Box<IncomingWebhook>> {
    let webhook = job.remove("webhook")?;
    let params = webhook["params"].as_object().into_iter().flatten();
    Some(Box::new(IncomingWebhook {
        secret: SecretRef::new(&text(&webhook["secret"])),
        params: params.map(|(name, value)| (name.clone(), text(value))).collect(),
        condition: text(&webhook["if"]),
        in_order: webhook["in_order"] == true,
    }))
}

pub(crate) fn take_watch(job: &mut Map<String, Value>, faults: &mut Faults) -> Option<Box<Watch>> {
    let watch = job.remove("watch")?;
    let every = parse_duration_ms(&text(&watch["every"]))
        .map_err(|why| faults.add("watch.every", &why.to_string()));
    let failures = watch["alert_after_failures"].as_u64().and_then(|count| count.try_into().ok());
    Some(Box::new(Watch {
        task: text(&watch["task"]),
        param: text(&watch["param"]),
        every_ms: every.unwrap_or(u64::MAX),
        skip_existing: watch["skip_existing"] == true,
        alert_after_failures: failures.unwrap_or(Watch::ALERT_AFTER_DEFAULT),
        in_order: watch["in_order"] == true,
    }))
}

pub(crate) fn write_webhook(webhook: &IncomingWebhook) -> Value {
    let params =
        Map::from_iter(webhook.params.iter().map(|(name, text)| (name.clone(), json!(text))));
    json!({ "secret": webhook.secret.name, "params": params, "if": webhook.condition, "in_order": webhook.in_order })
}

pub(crate) fn write_watch(watch: &Watch) -> Value {
    let Watch { task, param, every_ms, skip_existing, alert_after_failures, in_order } = watch;
    let every = model::text::exact_duration_ms(*every_ms).replace(' ', "");
    json!({
        "task": task,
        "param": param,
        "every": every,
        "skip_existing": skip_existing,
        "alert_after_failures": alert_after_failures,
        "in_order": in_order,
    })
}
