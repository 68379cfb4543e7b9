//! Attempts as Slurm's commands show them: the latest one, and for `sacct --duplicates` each earlier start.

use std::collections::BTreeMap;

use model::{Ending, Outcome, StopCause, TaskState};
use proto::api::SlurmElement;

use crate::status::{AttemptStatus, ElementStatus};

/// Adds what an attempt has done to the entry of its element.
pub(super) fn fill(element: &mut SlurmElement, attempt: &AttemptStatus) {
    element.nodes = vec![attempt.node.clone()];
    element.started_ms =
        if attempt.started_us > 0 { attempt.started_us / 1000 } else { attempt.placed_ms };
    if !attempt.state.is_final() {
        return;
    }
    let Some(outcome) = &attempt.outcome else { return };

    element.ended_ms = outcome.ended_us / 1000;
    (element.exit_code, element.signal) = match outcome.ending {
        _ if outcome.stopped.is_some() => (0, 0),
        Ending::Signaled { signal } => (0, signal.unsigned_abs()),
        _ => (outcome.exit_code().unsigned_abs(), 0),
    };
    element.exceeded_memory = outcome.exceeded_memory();
    element.cpu_us = outcome.cpu_us;
    element.memory_peak_bytes = outcome.memory_peak_bytes;
    element.memory_total_bytes = total_peak_bytes(outcome);
}

/// Makes the entry of a gang stand for all of its members.
pub(super) fn fill_members(element: &mut SlurmElement, attempts: &[&AttemptStatus]) {
    let outcomes = || attempts.iter().filter_map(|attempt| attempt.outcome.as_ref());
    element.nodes = attempts.iter().map(|attempt| attempt.node.clone()).collect();
    element.cpu_us = outcomes().map(|outcome| outcome.cpu_us).fold(0, u64::saturating_add);
    element.memory_total_bytes = outcomes().map(total_peak_bytes).fold(0, u64::saturating_add);
}

fn total_peak_bytes(outcome: &Outcome) -> u64 {
    outcome.memory_peak_bytes.max(outcome.usage.memory_peak_bytes)
}

/// An entry for each start before the current one, of one element or of the members of a gang together.
pub(super) fn earlier(members: &[ElementStatus], indices: &str) -> Vec<SlurmElement> {
    let mut starts = BTreeMap::<u32, Vec<&AttemptStatus>>::new();
    for member in members {
        let has_current = member.state != TaskState::Queued;
        let count = member.attempts.len().saturating_sub(has_current.into());
        for attempt in &member.attempts[..count] {
            starts.entry(attempt.number).or_default().push(attempt);
        }
    }

    let mut entries: Vec<SlurmElement> = Vec::new();
    for attempts in starts.values().filter(|all| all.iter().any(|one| one.started_us > 0)) {
        // The other members of a gang are stopped because of this one.
        let deciding = attempts.iter().find(|one| stop_of(one) != Some(StopCause::Gang));
        let deciding = deciding.unwrap_or(&attempts[0]);
        let is_interrupted = stop_of(deciding).is_some_and(StopCause::is_interruption);
        let mut entry = SlurmElement {
            indices: indices.to_owned(),
            state: deciding.state.to_string(),
            is_requeued: is_interrupted || deciding.state == TaskState::Canceled,
            requeued_ms: entries.last().map_or(0, |previous| previous.ended_ms),
            ..SlurmElement::default()
        };
        fill(&mut entry, deciding);
        fill_members(&mut entry, attempts);
        if entry.ended_ms == 0 {
            entry.ended_ms = deciding.held_until_ms.max(entry.started_ms);
        }
        entries.push(entry);
    }
    entries
}

fn stop_of(attempt: &AttemptStatus) -> Option<StopCause> {
    attempt.outcome.as_ref()?.stopped
}
