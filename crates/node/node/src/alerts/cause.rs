//! Finds what has failed in the run of an alert, and what it has last written to stderr.

use std::time::Duration;

use model::TaskState;
use model::job::alerts::AlertKind;
use node_services::query::{ElementStatus, Item};
use node_services::{Handle, Streams};
use proto::record::Webhook;

/// All output has to be read to find its end. An alert does not wait longer for that.
const PATIENCE: Duration = Duration::from_secs(10);
/// How much of the end is kept.
const BYTES_MAX: usize = 8 << 10;
/// The states of an element that is a cause, and not a consequence.
const FAILED: [TaskState; 4] =
    [TaskState::Failed, TaskState::TimedOut, TaskState::Lost, TaskState::Dead];

/// What a message says beyond its summary. All of it may be empty.
#[derive(Default)]
pub(super) struct Cause {
    /// Lines about the element.
    pub(super) details: Vec<String>,
    pub(super) output: String,
}

pub(super) async fn find(handle: &Handle, alert: &Webhook) -> Cause {
    let mut cause = Cause::default();
    if alert.run > 0 {
        let _ = tokio::time::timeout(PATIENCE, fill(&mut cause, handle, alert)).await;
    }
    cause
}

async fn fill(cause: &mut Cause, handle: &Handle, alert: &Webhook) -> Option<()> {
    let run = handle.runs().get(&alert.run.to_string(), &FAILED, 20).await.ok()?;
    if alert.job.is_empty() {
        cause.details.push(format!("command: {:.100}", run.summary.command));
    }
    let task = |element: &ElementStatus| &run.spec.tasks[element.element.task as usize];
    let failed = run.elements.iter().min_by_key(|element| task(element).graph.allow_failure);
    let failed = failed.filter(|_| alert.kind == AlertKind::Failed)?;
    let place = failed.attempts.last().map(|last| format!(" on {}", last.node));
    cause.details.push(format!("element: {}{}", failed.id, place.unwrap_or_default()));
    let item = failed.item.clone().and_then(Item::into_text);
    cause
        .details
        .extend(item.map(|item| format!("item: {}", model::results::describe_item(&item))));

    let id = format!("{}#{}", failed.id, failed.attempts.last()?.number);
    let streams = if task(failed).process.merge_output { Streams::Both } else { Streams::Stderr };
    let end = handle.runs().end_of_output(&id, streams, BYTES_MAX).await.ok()?;
    cause.output = String::from_utf8_lossy(&end).into_owned();
    Some(())
}
