//! What the receivers of a job and the default ones share: the alert of a run's end, and the queue of messages.

use model::definition::AlertKind;
use model::{RunId, TaskState};
use proto::record::Webhook;

use crate::run::Run;
use crate::state::State;

/// The alert that the end of a run raises. One that was canceled says nothing about its job.
pub(super) fn alert_of_end(run: RunId, last: &Run) -> Option<(AlertKind, String)> {
    let verdict = last.verdict();
    match verdict.state {
        TaskState::Succeeded => Some((AlertKind::Succeeded, format!("run {run} succeeded"))),
        state if state == TaskState::Canceled || last.canceled.is_some() => None,
        _ => Some((AlertKind::Failed, format!("run {run} {}", verdict.summary))),
    }
}

/// Lets a message wait for the leader.
pub(crate) fn enqueue(state: &mut State, webhook: &Webhook) -> Result<(), String> {
    let webhooks = &mut state.webhooks;
    if !webhooks.has_room(webhook) {
        return Err("too many alerts wait for their delivery".to_owned());
    }
    webhooks.last_id += 1;
    webhooks.insert(Webhook { id: webhooks.last_id, ..webhook.clone() });
    Ok(())
}
