//! Finds the webhooks whose deliveries start no runs. GitLab is answered with success, so it tells nobody.

use model::FindingKind;
use model::words::shell_line;
use proto::api::Finding;

use super::evidence::Evidence;
use super::findings::Findings;
use crate::triggers::missed_deliveries;

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    for (id, triggers) in state.triggers() {
        let Some(job) = state.jobs().get(id) else { continue };
        let Some(latest) = missed_deliveries(triggers).next() else { continue };
        // A newer version of the job may be the repair.
        if triggers.paused.is_some() || latest.at_ms < job.current().applied_ms {
            continue;
        }

        let job = id.to_string();
        let deliveries = match missed_deliveries(triggers).count() {
            1 => "delivery".to_owned(),
            count => format!("{count} deliveries"),
        };
        let summary = format!("the webhook of job {job} has refused its latest {deliveries}");
        let finding = Finding::new(FindingKind::WebhookRefusing, summary)
            .quoting(&latest.detail)
            .with_repair(
                "repair the cause, and have the sender deliver again",
                &shell_line(["windlass", "trigger", "history", &job]),
            );
        found.add_about(&job, finding);
    }
}
