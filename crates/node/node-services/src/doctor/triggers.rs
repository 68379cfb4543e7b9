//! Finds the webhooks and watches that start no runs. GitLab is answered with success, so it tells nobody.

use model::FindingKind;
use model::words::shell_line;
use proto::api::Finding;
use state_machine::RegisteredJob;
use state_machine::triggers::Triggers;

use super::evidence::Evidence;
use super::findings::Findings;
use crate::triggers::{is_latest_unsigned, missed_deliveries};

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    for (id, triggers) in state.triggers() {
        let Some(job) = state.jobs().get(id) else { continue };
        if triggers.paused.is_some() {
            continue;
        }

        let name = id.to_string();
        let findings = [of_webhook(&name, job, triggers), of_watch(&name, job, triggers)];
        for finding in findings.into_iter().flatten() {
            found.add_about(&name, finding);
        }
    }
}

fn of_webhook(name: &str, job: &RegisteredJob, triggers: &Triggers) -> Option<Finding> {
    if is_latest_unsigned(triggers) && job.current().definition().webhook.is_some() {
        let summary = format!("the latest request to the webhook of job {name} had a wrong secret");
        let finding = Finding::new(FindingKind::WebhookRefusing, summary);
        return Some(
            finding.with_repair(
                "give the sender the secret, and have it deliver again",
                &history(name),
            ),
        );
    }

    // A newer version of the job may be the repair.
    let latest = missed_deliveries(triggers).next()?;
    if latest.at_ms < job.current().applied_ms {
        return None;
    }

    let deliveries = match missed_deliveries(triggers).count() {
        1 => "delivery".to_owned(),
        count => format!("{count} deliveries"),
    };
    let summary = format!("the webhook of job {name} has refused its latest {deliveries}");
    let finding = Finding::new(FindingKind::WebhookRefusing, summary).quoting(&latest.detail);
    Some(finding.with_repair("repair the cause, and have the sender deliver again", &history(name)))
}

fn of_watch(name: &str, job: &RegisteredJob, triggers: &Triggers) -> Option<Finding> {
    let failures = triggers.watch.failures;
    if failures == 0 || failures < job.current().definition().watch?.alert_after_failures {
        return None;
    }

    let looks = if failures == 1 { "look".to_owned() } else { format!("{failures} looks") };
    let summary = format!("the watch of job {name} has failed its latest {looks}");
    let finding = Finding::new(FindingKind::WatchFailing, summary).quoting(&triggers.watch.error);
    Some(finding.with_repair("repair the cause; the watch looks again by itself", &history(name)))
}

fn history(job: &str) -> String {
    shell_line(["windlass", "trigger", "history", job])
}
