//! Finds what has failed in the run of an alert, and what it has last written.
//! For `printed`, it finds what an element has written.

use std::time::Duration;

use model::job::alerts::AlertKind;
use model::outcome::LEFTOVERS_ENDED;
use model::{Actor, TaskState};
use node_services::query::{ElementStatus, Item, RunDetail};
use node_services::{Handle, Streams};
use proto::record::Webhook;

/// All output has to be read to find its end. An alert does not wait longer for that.
const PATIENCE: Duration = Duration::from_secs(10);
const OUTPUT_POLL: Duration = Duration::from_millis(500);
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
    /// For a receiver that has room for one quote.
    pub(super) output: String,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

pub(super) async fn find(handle: &Handle, alert: &Webhook) -> Cause {
    let mut cause = Cause::default();
    if alert.run > 0 && !alert.is_outline {
        let _ = tokio::time::timeout(PATIENCE, fill(&mut cause, handle, alert)).await;
    }
    cause
}

async fn fill(cause: &mut Cause, handle: &Handle, alert: &Webhook) -> Option<()> {
    if alert.kind == AlertKind::Printed {
        return fill_printed(cause, handle, alert).await;
    }
    let run = handle.runs().get(&alert.run.to_string(), &FAILED, 20).await.ok()?;
    let task = |element: &ElementStatus| &run.spec.tasks[element.element.task as usize];
    let failed = if alert.kind == AlertKind::Failed {
        run.elements.iter().min_by_key(|element| task(element).graph.allow_failure)
    } else {
        None
    };
    cause.details = details(&run, failed, alert.job.is_empty());

    let failed = failed?;
    let id = format!("{}#{}", failed.id, failed.attempts.last()?.number);
    read_streams(cause, handle, &id).await?;
    let telling = if cause.stderr.trim().is_empty() { &cause.stdout } else { &cause.stderr };
    cause.output.clone_from(telling);
    Some(())
}

/// Reads the end of each stream of an attempt. The note on leftover processes becomes a detail.
async fn read_streams(cause: &mut Cause, handle: &Handle, id: &str) -> Option<()> {
    cause.stderr = end_of(handle, id, Streams::Stderr).await?;
    if let Some(length) = cause.stderr.strip_suffix(LEFTOVERS_ENDED).map(str::len) {
        cause.stderr.truncate(length);
        cause.details.push("processes that it had left running were ended".to_owned());
    }
    cause.stdout = end_of(handle, id, Streams::Stdout).await?;
    Some(())
}

async fn end_of(handle: &Handle, id: &str, streams: Streams) -> Option<String> {
    let end = handle.runs().end_of_output(id, streams, BYTES_MAX).await.ok()?;
    Some(String::from_utf8_lossy(&end).into_owned())
}

/// Quotes both streams of the first attempt that has written anything.
async fn fill_printed(cause: &mut Cause, handle: &Handle, alert: &Webhook) -> Option<()> {
    let states = [TaskState::Succeeded, TaskState::Running];
    let run = handle.runs().get(&alert.run.to_string(), &states, 20).await.ok()?;
    cause.details = details(&run, None, alert.job.is_empty());

    let id = run.elements.iter().find_map(|element| {
        let printed = element.attempts.iter().find(|attempt| {
            attempt.outcome.as_ref().is_none_or(|outcome| outcome.output_bytes > 0)
        })?;
        Some(format!("{}#{}", element.id, printed.number))
    })?;

    // The output of an attempt that still runs may not be stored yet.
    let mut output = end_of(handle, &id, Streams::Both).await?;
    while output.is_empty() {
        tokio::time::sleep(OUTPUT_POLL).await;
        output = end_of(handle, &id, Streams::Both).await?;
    }
    cause.output = output.replace(LEFTOVERS_ENDED, "");
    read_streams(cause, handle, &id).await
}

/// The lines that describe a run in an alert. Messages are short, so each line is truncated, and
/// the most useful come first.
fn details(run: &RunDetail, failed: Option<&ElementStatus>, has_no_name: bool) -> Vec<String> {
    let mut details = Vec::new();
    if has_no_name {
        details.push(format!("command: {:.100}", run.summary.command));
    }

    let all: u64 = run.counts.iter().flat_map(|counts| counts.values()).sum();
    if failed.is_some() && all > 1 {
        let failures: u64 = run
            .counts
            .iter()
            .flat_map(|counts| FAILED.iter().filter_map(|state| counts.get(state)))
            .sum();
        details.push(format!("{failures} of {all} elements failed"));
    }

    if let Some(source) = run.spec.source.as_ref().filter(|source| source.tick_ms > 0) {
        details.push(format!(
            "tick: {}",
            model::instant::rfc3339_local(source.tick_ms, run.summary.tick_offset_s)
        ));
    }
    let params =
        Vec::from_iter(run.spec.params().iter().map(|(name, value)| format!("{name}={value}")));
    if !params.is_empty() {
        details.push(format!("parameters: {:.100}", params.join(" ")));
    }

    if let Some(failed) = failed {
        let place = failed.attempts.last().map(|last| format!(" on {}", last.node));
        details.push(format!("element: {}{}", failed.id, place.unwrap_or_default()));
        // The exit code of a task that a drain or a shutdown has stopped may well be 0.
        let because = failed.attempts.last().and_then(|last| last.because.as_ref());
        let is_lost = failed.state == TaskState::Lost;
        if let Some(because) = because.filter(|because| is_lost || because.actor == Actor::Drain) {
            details.push(format!("because: {:.100}", because.reason));
        }
        if let Some(item) = failed.item.clone().and_then(Item::into_text) {
            details.push(format!("item: {}", model::results::describe_item(&item)));
        }
    }
    details
}
