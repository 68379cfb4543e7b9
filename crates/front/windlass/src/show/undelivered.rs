//! Alerts that have not reached their receivers.

use proto::api::UndeliveredAlert;

use super::table::printable;
use super::time;

/// One alert in a sentence.
pub(crate) fn line(undelivered: &UndeliveredAlert, now_ms: u64) -> String {
    let UndeliveredAlert { schedule, alert, job, error, failed_ms, retried } = undelivered;
    let what = match (job.as_str(), retried) {
        ("", true) => "has not reached its receiver, and is tried again".to_owned(),
        ("", false) => "has not reached its receiver, and will not be retried".to_owned(),
        (job, _) => format!("has not started `{job}`"),
    };
    let ago = time::ago(now_ms, *failed_ms);
    printable(&format!("{schedule}: the alert `{alert}` {what}: {error} ({ago} ago)"))
}
