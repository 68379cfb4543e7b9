//! Reads and writes `on`: who is told about the runs of a job, or about the ticks of a schedule.

use model::definition::{Alert, AlertKind, AlertTarget};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::faults::Faults;
use crate::lists::{items, one_or_list};

/// The keys of which a receiver has one.
const KINDS: [&str; 8] =
    ["webhook", "slack", "discord", "teams", "ntfy", "mail", "receiver", "job"];

/// The alerts in the value of the field `{path}on`, and the defaults for the kinds that it does not name.
pub(crate) fn read(path: &str, on: &Value, defaults: &[Alert], faults: &mut Faults) -> Vec<Alert> {
    let mut alerts = Vec::new();
    for kind in AlertKind::ALL {
        let Some(receivers) = on.get(kind.name()) else {
            alerts.extend(defaults.iter().filter(|alert| alert.on == kind).cloned());
            continue;
        };
        for (at, receiver) in items(receivers).iter().enumerate() {
            let target = target(&format!("{path}on.{kind}[{at}]"), receiver, faults);
            alerts.extend(target.map(|target| Alert::new(kind, target)));
        }
    }
    alerts
}

fn target(field: &str, receiver: &Value, faults: &mut Faults) -> Option<AlertTarget> {
    if let Some(word) = receiver.as_str() {
        return json::parse_receiver(word).map_err(|problem| faults.add(field, &problem)).ok();
    }
    let read =
        json::Receiver::deserialize(receiver).map_err(|why| faults.add(field, &why.to_string()));
    match read.ok()?.into_spec(field) {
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

/// The value of `on`.
pub(crate) fn write(alerts: &[Alert]) -> Value {
    let receivers = |kind: &AlertKind| {
        let alerts = alerts.iter().filter(|alert| alert.on == *kind);
        let receivers = alerts.map(|alert| json!(json::Receiver::from(&alert.target)));
        Some((kind.name(), one_or_list(receivers.collect()))).filter(|(_, all)| !all.is_null())
    };
    AlertKind::ALL.iter().filter_map(receivers).collect()
}
