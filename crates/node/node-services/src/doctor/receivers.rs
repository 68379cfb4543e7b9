//! Finds the receivers for all jobs or for the cluster that cannot be reached. No alert can tell of that.

use model::FindingKind;
use model::job::alerts::AlertTarget;
use model::words::shell_line;
use proto::api::Finding;
use state_machine::State;

use super::evidence::Evidence;
use super::findings::Findings;
use crate::alerts::mail;

pub(super) fn check(evidence: &Evidence, found: &mut Findings) {
    let state = &evidence.view.state;
    let names = state.alerts().for_jobs().iter().chain(state.alerts().for_cluster());
    for name in names.filter(|name| is_failing(state, name)) {
        let summary = format!("the receiver `{name}` does not get its alerts");
        let finding = Finding::new(FindingKind::ReceiverFailing, summary).with_repair(
            "`alert ls` shows the error; repair the receiver or set it again, and then test it",
            &shell_line(["windlass", "alert", "test", name]),
        );
        found.add_about(name, finding);
    }

    // Control nodes may have joined since the server was set.
    if state.alerts().mail_server().is_some_and(|server| mail::depends_on_leader(state, server)) {
        let summary =
            "mail goes to a loopback address, so it stops under a leader without a mail server"
                .to_owned();
        found.add(Finding::new(FindingKind::MailServerLocal, summary).with_repair(
            "run a mail server on each control node, or set one that all of them reach",
            "windlass alert mail-server --help",
        ));
    }
}

/// Whether the last alert for a receiver was given up, or one has failed that was raised after the last delivery.
fn is_failing(state: &State, name: &str) -> bool {
    let target = AlertTarget::Receiver(name.to_owned());
    let [shown, key] = [target.to_string(), target.receiver()];

    let last = state.alerts().ended().rfind(|ended| ended.receiver == shown);
    if last.and_then(|ended| ended.alert.as_ref()).is_some_and(|alert| !alert.error.is_empty()) {
        return true;
    }
    let delivered_ms = last.map_or(0, |ended| ended.ended_ms);
    let mut waiting = state.webhooks().after(0).filter(|alert| alert.url == key);
    waiting.any(|alert| !alert.error.is_empty() && alert.raised_ms >= delivered_ms)
}
