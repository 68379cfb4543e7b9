//! Describes how an attempt went: its duration, its result and its cause.

use model::text::duration_ms;
use proto::api::AttemptStatus;
use proto::job::Because;

/// The time from the start until the end, or until now.
pub(crate) fn attempt_took(attempt: &AttemptStatus, now_ms: u64) -> String {
    let end_us = if attempt.ended_us > 0 { attempt.ended_us } else { now_ms * 1000 };
    match attempt.started_us {
        0 => "-".to_owned(),
        started_us => duration_ms(end_us.saturating_sub(started_us) / 1000),
    }
}

/// How the attempt ended and, if someone or something else caused it, by whom and why.
pub(super) fn result(attempt: &AttemptStatus) -> String {
    match (attempt.summary.as_str(), because(attempt.because.as_ref())) {
        ("", because) => because,
        (summary, because) if because.is_empty() => summary.to_owned(),
        (summary, because) => format!("{summary} ({because})"),
    }
}

/// Actor and reason on one line; empty if the task ended by itself.
pub(super) fn because(because: Option<&Because>) -> String {
    match because {
        None => String::new(),
        Some(Because { actor, reason }) if reason.is_empty() => actor.clone(),
        Some(Because { actor, reason }) => format!("{actor}: {reason}"),
    }
}
