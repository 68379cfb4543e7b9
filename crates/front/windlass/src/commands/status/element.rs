//! The details of a single element: each attempt with its node, times, result and resource usage.

use model::Usage;
use model::text::{duration_ms, size};
use proto::api::{AttemptStatus, ElementStatus};
use proto::job::outcome::Ending;
use proto::job::{Artifacts, Outcome, StopCause, Task};

use super::attempt::{attempt_took, because};
use super::checkpoints;
use crate::show::table::truncate;
use crate::show::time;

/// If there are more attempts, only the latest are shown.
const ATTEMPTS_MAX: usize = 5;

/// A longer result is abbreviated; `--json` has all of it.
const RESULT_CHARS_MAX: usize = 1_000;

/// Names and values, in the order they are shown.
pub(super) type Facts = Vec<(&'static str, String)>;

/// The element and its latest attempts, one paragraph each. `task` is its task, if that is known.
pub(super) fn paragraphs(element: &ElementStatus, task: Option<&Task>, now_ms: u64) -> Vec<Facts> {
    let mut first = vec![("element", element.id.clone()), ("uuid", element.uuid.clone())];
    let item = element.item.as_deref().map(model::results::describe_item);
    first.extend(item.map(|item| ("item", truncate(&item, RESULT_CHARS_MAX))));
    if element.attempts.is_empty() {
        first.push(("state", element.state.clone()));
    }
    if let Some(because) = &element.because {
        first.push(("because", because_of(&because.actor, &because.reason)));
    }
    first.extend(written(element).map(|text| ("wrote", truncate(text, RESULT_CHARS_MAX))));
    first.extend(checkpoints::facts(&element.attempts));
    let skipped = element.attempts.len().saturating_sub(ATTEMPTS_MAX);
    if skipped > 0 {
        first.push(("earlier", format!("{skipped} attempts, see `--json`")));
    }
    let attempts = element.attempts[skipped..].iter().map(|one| attempt(one, task, now_ms));
    std::iter::once(first).chain(attempts).collect()
}

/// What its last attempt has written to `$WINDLASS_RESULT`.
pub(super) fn written(element: &ElementStatus) -> Option<&str> {
    element.attempts.last()?.outcome.as_ref()?.results.as_ref()?.result.as_deref()
}

fn attempt(attempt: &AttemptStatus, task: Option<&Task>, now_ms: u64) -> Facts {
    let at = |us: u64| time::human_utc_ms(us / 1000);
    let mut facts = vec![
        ("attempt", format!("{} on {}, {}", attempt.number, attempt.node, attempt.state)),
        ("fence", attempt.fence.to_string()),
        ("placed", time::human_utc_ms(attempt.placed_ms)),
    ];

    if attempt.started_us > 0 {
        facts.push(("started", at(attempt.started_us)));
    }
    if attempt.ended_us > 0 {
        let took = match attempt.started_us {
            0 => String::new(),
            _ => format!(", took {}", attempt_took(attempt, now_ms)),
        };
        facts.push(("ended", at(attempt.ended_us) + &took));
    }

    if !attempt.summary.is_empty() {
        facts.push(("result", attempt.summary.clone()));
    }
    if let Some(because) = &attempt.because {
        facts.push(("because", because_of(&because.actor, &because.reason)));
    }

    let Some(outcome) = &attempt.outcome else { return facts };
    if let Some(job) = &outcome.remote {
        facts.push(("on ECS", job.id.clone()));
    }
    if is_measured(attempt, outcome) {
        facts.extend(usage_facts(outcome));
        facts.push(("output", output(outcome, task)));
        facts.extend(file_facts(attempt, outcome));
    }
    facts
}

/// The resources that an attempt has used.
fn usage_facts(outcome: &Outcome) -> Facts {
    let usage = outcome.usage.map(Usage::from);
    let mut facts = vec![
        ("cpu", duration_ms(outcome.cpu_us / 1000)),
        ("memory", memory(outcome.memory_peak_bytes, usage.unwrap_or_default())),
    ];

    if let Some(Usage { read_bytes, written_bytes, unenforced, .. }) = usage {
        facts.push(("disk", format!("{} read, {} written", size(read_bytes), size(written_bytes))));
        if !unenforced.is_empty() {
            facts.push(("limits", format!("{unenforced} not enforced by its node")));
        }
    }
    facts
}

/// The artifacts and the checkpoint that an attempt has stored, and the files that were left out.
fn file_facts(attempt: &AttemptStatus, outcome: &Outcome) -> Facts {
    let describe = |stored: &Artifacts| {
        let plural = if stored.files == 1 { "" } else { "s" };
        format!("{} file{plural}, {}", stored.files, size(stored.bytes))
    };

    let mut facts = Facts::new();
    if let Some(results) = &outcome.results
        && let Some(artifacts) = &results.artifacts
    {
        facts.push(("artifacts", describe(artifacts)));
    }
    if let Some(checkpoint) = checkpoints::stored(attempt) {
        facts.push(("checkpoint", describe(checkpoint)));
    }
    if let Some(results) = &outcome.results
        && !results.left_out.is_empty()
    {
        facts.push(("left out", results.left_out.clone()));
    }
    facts
}

/// The peak of the whole attempt if it was measured, and otherwise that of its largest process.
fn memory(largest_bytes: u64, usage: Usage) -> String {
    match (usage.memory_peak_bytes, usage.memory_limit_bytes) {
        (0, _) => format!("{} at its peak, in its largest process", size(largest_bytes)),
        (peak, 0) => format!("{} at its peak", Usage::peak_text(peak)),
        (peak, limit) => {
            format!("{} of {} allowed at its peak", Usage::peak_text(peak), size(limit))
        }
    }
}

/// Whether the start and the end were observed, so that the resource usage is known.
fn is_measured(attempt: &AttemptStatus, outcome: &Outcome) -> bool {
    outcome.remote.is_none()
        && attempt.started_us > 0
        && !matches!(outcome.ending, Some(Ending::Gone(_)))
}

fn because_of(actor: &str, reason: &str) -> String {
    because(Some(&proto::job::Because { actor: actor.to_owned(), reason: reason.to_owned() }))
}

fn output(outcome: &Outcome, task: Option<&Task>) -> String {
    let mut text = size(outcome.output_bytes);
    if outcome.output_dropped_bytes > 0 {
        text += &format!(", {} of it dropped", size(outcome.output_dropped_bytes));
    }
    if outcome.output_truncated {
        text += ", perhaps incomplete";
        text += task.map_or("", cause_of_gap);
        // Only an attempt that is stopped ends without waiting for its output to be stored.
        if task.is_some() && outcome.stopped() != StopCause::default() {
            text += ", or its node's disk hung";
        }
    }
    text
}

/// The processes of an image end with their container, and write through its engine instead of pipes.
fn cause_of_gap(task: &Task) -> &'static str {
    if task.container.as_ref().is_some_and(|container| !container.image.is_empty()) {
        ": its container engine was down for a time"
    } else {
        ": a process that it left running was ended or kept the pipes open"
    }
}

#[cfg(test)]
mod tests {
    use proto::job::Because;

    use super::*;

    fn shown(element: &ElementStatus) -> String {
        let lines = |facts: Facts| facts.iter().map(|(n, v)| format!("{n}: {v}\n")).collect();
        let paragraphs: Vec<String> =
            paragraphs(element, Some(&Task::default()), 1_795_193_410_000)
                .into_iter()
                .map(lines)
                .collect();
        paragraphs.join("\n")
    }

    #[test]
    fn all_facts_of_an_element_are_shown() {
        let because = Because { actor: "user:ann".into(), reason: "wrong day".into() };
        let first = AttemptStatus {
            number: 1,
            state: "canceled".into(),
            node: "alpha".into(),
            fence: 281_474_976_710_699,
            placed_ms: 1_795_193_403_000,
            started_us: 1_795_193_403_100_000,
            ended_us: 1_795_193_405_400_000,
            outcome: Some(Outcome {
                cpu_us: 801_223,
                memory_peak_bytes: 9_437_184,
                output_bytes: 5 << 20,
                output_dropped_bytes: 1 << 20,
                output_truncated: true,
                ..Default::default()
            }),
            summary: "signal 15 (SIGTERM)".into(),
            because: Some(because.clone()),
        };
        let second = AttemptStatus {
            number: 2,
            state: "running".into(),
            outcome: None,
            ended_us: 0,
            summary: String::new(),
            because: None,
            ..first.clone()
        };
        let mut element = ElementStatus {
            id: "812/main[37]".into(),
            uuid: "00000000-032c-8000-8000-000000250000".into(),
            state: "running".into(),
            attempts: vec![first, second],
            ..Default::default()
        };
        insta::assert_snapshot!(shown(&element), @r"
        element: 812/main[37]
        uuid: 00000000-032c-8000-8000-000000250000

        attempt: 1 on alpha, canceled
        fence: 281474976710699
        placed: 2026-11-20 16:50:03 UTC
        started: 2026-11-20 16:50:03 UTC
        ended: 2026-11-20 16:50:05 UTC, took 2.3s
        result: signal 15 (SIGTERM)
        because: user:ann: wrong day
        cpu: 801ms
        memory: 9 MiB at its peak, in its largest process
        output: 5 MiB, 1 MiB of it dropped, perhaps incomplete: a process that it left running was ended or kept the pipes open

        attempt: 2 on alpha, running
        fence: 281474976710699
        placed: 2026-11-20 16:50:03 UTC
        started: 2026-11-20 16:50:03 UTC
        ");
        element.attempts = vec![element.attempts[0].clone(); 9];
        assert!(shown(&element).contains("earlier: 4 attempts"));
        element.attempts.clear();
        element.state = "canceled".into();
        element.because = Some(because);
        insta::assert_snapshot!(shown(&element), @r"
        element: 812/main[37]
        uuid: 00000000-032c-8000-8000-000000250000
        state: canceled
        because: user:ann: wrong day
        ");
    }

    #[test]
    fn unmeasured_usage_is_omitted() {
        let check = |attempt: AttemptStatus, expected: &[&str]| {
            let names: Vec<_> =
                super::attempt(&attempt, None, 0).iter().map(|(name, _)| *name).collect();
            assert_eq!(names, expected);
        };
        let never_started = AttemptStatus {
            ended_us: 1_795_193_405_400_000,
            outcome: Some(Outcome::default()),
            ..Default::default()
        };
        check(never_started, &["attempt", "fence", "placed", "ended"]);
        let gone = Outcome { ending: Some(Ending::Gone(Default::default())), ..Default::default() };
        let unseen = AttemptStatus {
            started_us: 1_795_193_405_400_000,
            outcome: Some(gone),
            ..Default::default()
        };
        check(unseen, &["attempt", "fence", "placed", "started"]);
    }
}
