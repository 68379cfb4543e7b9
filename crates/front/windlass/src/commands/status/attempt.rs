//! Describes how an attempt went: its duration, its result and its cause.

use model::text::duration_ms;
use proto::api::AttemptStatus;
use proto::job::Because;

/// The time from the start until the end, or until now. It is unknown if nobody saw the end, as on a lost node.
pub(crate) fn attempt_took(attempt: &AttemptStatus, now_ms: u64) -> String {
    let goes_on = attempt.ended_us == 0 && attempt.outcome.is_none();
    match (attempt.started_us, if goes_on { now_ms * 1000 } else { attempt.ended_us }) {
        (0, _) | (_, 0) => "-".to_owned(),
        (started_us, end_us) => duration_ms(end_us.saturating_sub(started_us) / 1000),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_an_attempt_grows_only_while_it_runs() {
        let mut attempt = AttemptStatus { started_us: 1_000_000, ..Default::default() };
        assert_eq!(attempt_took(&attempt, 9_000), duration_ms(8_000));
        attempt.outcome = Some(proto::job::Outcome::default());
        assert_eq!(attempt_took(&attempt, 9_000), "-");
        attempt.ended_us = 3_000_000;
        assert_eq!(attempt_took(&attempt, 9_000), duration_ms(2_000));
    }
}
