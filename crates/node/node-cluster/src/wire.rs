//! Conversions between the leader's answers and messages.
//!
//! This covers only the answers that a caller of a node's `Handle` can get. The state machine's other
//! answers never leave their node.

use std::time::Duration;

use journal::Progress;
use model::{Missing, Refused, RunId};
use proto::peer::committed::Simple;
use proto::peer::refusal::Code;
use proto::peer::{Canceled, Committed, JobsApplied, Refusal, Submitted, committed, jobs_applied};
use state_machine::{Answer, AppliedJob};

/// Encodes an answer; `None` for answers that no caller waits for.
pub(crate) fn committed(answer: &Answer) -> Option<Committed> {
    use committed::Answer as Sent;
    let simple = |simple: Simple| Sent::Simple(simple as i32);
    let mut dropped_downstream = Vec::new();
    let answer = match *answer {
        Answer::Submitted { run, already_existed } => {
            Sent::Submitted(Submitted { run: run.0, repeated: already_existed })
        }
        Answer::Canceled { ended, stopping, already_ended } => {
            Sent::Canceled(Canceled { ended, stopping, already_ended })
        }
        Answer::Reached { count } => Sent::Reached(count),
        Answer::Held(held) => Sent::Held(held),
        Answer::TimeShifted { by_ms } => Sent::TimeShifted(by_ms),
        Answer::Released { was_held: true } => simple(Simple::Released),
        Answer::Released { was_held: false } => simple(Simple::WasNotHeld),
        Answer::PrioritySet => simple(Simple::PrioritySet),
        Answer::TokenCreated { expires_ms } => Sent::TokenCreated(expires_ms),
        Answer::TokenRevoked => simple(Simple::TokenRevoked),
        Answer::Noted => simple(Simple::Noted),
        Answer::JoinTokenCreated => simple(Simple::JoinTokenCreated),
        Answer::Admitted => simple(Simple::Admitted),
        Answer::MemberSet => simple(Simple::MemberSet),
        Answer::Draining => simple(Simple::Draining),
        Answer::Resumed { was_drained: true } => simple(Simple::Resumed),
        Answer::Resumed { was_drained: false } => simple(Simple::WasNotDrained),
        Answer::NodeCutOff => simple(Simple::NodeCutOff),
        Answer::NodeRemoved { returned } => Sent::NodeRemoved(returned),
        Answer::JobsApplied(ref jobs) => {
            let job = |&AppliedJob { version, changed }| jobs_applied::Job { version, changed };
            Sent::JobsApplied(JobsApplied { jobs: jobs.iter().map(job).collect() })
        }
        Answer::TickDecided(ref record) => Sent::TickDecided((&**record).into()),
        Answer::Delivered(ref event) => Sent::Delivered((**event).clone()),
        Answer::TickWaits => simple(Simple::TickWaits),
        Answer::Backfilled { dropped, ref downstream } => {
            dropped_downstream.clone_from(downstream);
            Sent::Backfilled(dropped)
        }
        Answer::Done => simple(Simple::Done),
        Answer::Founded
        | Answer::Registered { .. }
        | Answer::NodeLost { .. }
        | Answer::Placed { .. }
        | Answer::Reported { .. }
        | Answer::Woken
        | Answer::Recovering { .. }
        | Answer::Recovered
        | Answer::TurnedAway { .. }
        | Answer::Refused(_) => return None,
    };
    Some(Committed { answer: Some(answer), dropped_downstream })
}

/// Encodes the progress of a journal.
pub(crate) fn progress(known: &Progress) -> proto::peer::Progress {
    let Progress { number, behind, silent, lost } = *known;
    proto::peer::Progress { number, behind, silent_ms: silent.as_millis() as u64, lost }
}

/// Decodes the progress of a journal.
pub(crate) fn progress_from_wire(told: &proto::peer::Progress) -> Progress {
    let proto::peer::Progress { number, behind, silent_ms, lost } = *told;
    Progress { number, behind, silent: Duration::from_millis(silent_ms), lost }
}

/// Decodes an answer.
pub(crate) fn answer(committed: Committed) -> Option<Answer> {
    use committed::Answer as Sent;
    Some(match committed.answer? {
        Sent::Submitted(Submitted { run, repeated }) => {
            Answer::Submitted { run: RunId(run), already_existed: repeated }
        }
        Sent::Canceled(Canceled { ended, stopping, already_ended }) => {
            Answer::Canceled { ended, stopping, already_ended }
        }
        Sent::Reached(count) => Answer::Reached { count },
        Sent::Held(held) => Answer::Held(held),
        Sent::TimeShifted(by_ms) => Answer::TimeShifted { by_ms },
        Sent::TokenCreated(expires_ms) => Answer::TokenCreated { expires_ms },
        Sent::NodeRemoved(returned) => Answer::NodeRemoved { returned },
        Sent::JobsApplied(JobsApplied { jobs }) => {
            let job = |jobs_applied::Job { version, changed }| AppliedJob { version, changed };
            Answer::JobsApplied(jobs.into_iter().map(job).collect())
        }
        Sent::TickDecided(record) => Answer::TickDecided(Box::new(record.try_into().ok()?)),
        Sent::Delivered(event) => Answer::Delivered(Box::new(event)),
        Sent::Backfilled(dropped) => {
            Answer::Backfilled { dropped, downstream: committed.dropped_downstream }
        }
        Sent::Simple(simple) => match Simple::try_from(simple).ok()? {
            Simple::TokenRevoked => Answer::TokenRevoked,
            Simple::Noted => Answer::Noted,
            Simple::JoinTokenCreated => Answer::JoinTokenCreated,
            Simple::Admitted => Answer::Admitted,
            Simple::MemberSet => Answer::MemberSet,
            Simple::Draining => Answer::Draining,
            Simple::NodeCutOff => Answer::NodeCutOff,
            Simple::Resumed => Answer::Resumed { was_drained: true },
            Simple::WasNotDrained => Answer::Resumed { was_drained: false },
            Simple::Released => Answer::Released { was_held: true },
            Simple::WasNotHeld => Answer::Released { was_held: false },
            Simple::PrioritySet => Answer::PrioritySet,
            Simple::Done => Answer::Done,
            Simple::TickWaits => Answer::TickWaits,
            Simple::Unspecified => return None,
        },
    })
}

/// Encodes a refusal.
pub(crate) fn refusal(refused: &Refused) -> Refusal {
    let text = refused.to_string();
    let simple =
        |code: Code| Refusal { code: code as i32, text: text.clone(), ..Refusal::default() };
    let later = |code: Code, why: &str, after: Duration| Refusal {
        code: code as i32,
        text: why.to_owned(),
        retry_after_ms: after.as_millis() as u64,
        ..Refusal::default()
    };
    match refused {
        Refused::KeyUsed { run } => Refusal { run: run.0, ..simple(Code::KeyUsed) },
        Refused::Overloaded { why, retry_after } => later(Code::Overloaded, why, *retry_after),
        Refused::NoSpace { why, retry_after } => later(Code::NoSpace, why, *retry_after),
        Refused::NotFound(missing, _) => {
            Refusal { missing: missing.name().to_owned(), ..simple(Code::NotFound) }
        }
        Refused::Forbidden(_) => simple(Code::Forbidden),
        Refused::Conflict(_) | Refused::NotRunning { .. } => simple(Code::Conflict),
        Refused::Unavailable(_) | Refused::NoProcess => simple(Code::Unavailable),
        Refused::OutcomeUnknown => simple(Code::OutcomeUnknown),
        Refused::Failed(_) => simple(Code::Failed),
        Refused::InvalidJob(_)
        | Refused::InvalidSelector(_)
        | Refused::Invalid(_)
        | Refused::TooOld { .. } => simple(Code::Invalid),
    }
}

/// Decodes a refusal.
pub(crate) fn refused(refusal: Refusal) -> Refused {
    let Refusal { text, run, retry_after_ms, .. } = refusal.clone();
    let retry_after = Duration::from_millis(retry_after_ms);
    match refusal.code() {
        Code::Invalid => Refused::invalid(text),
        Code::NotFound => {
            Refused::not_found(Missing::named(&refusal.missing).unwrap_or(Missing::Run), text)
        }
        Code::Forbidden => Refused::forbidden(text),
        Code::Conflict => Refused::conflict(text),
        Code::KeyUsed => Refused::KeyUsed { run: RunId(run) },
        Code::Overloaded => Refused::Overloaded { why: text, retry_after },
        Code::NoSpace => Refused::NoSpace { why: text, retry_after },
        Code::Unavailable => Refused::unavailable(text),
        Code::OutcomeUnknown => Refused::OutcomeUnknown,
        Code::Failed | Code::Unspecified => Refused::failed(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_survive_a_round_trip() {
        for told in [
            Answer::Submitted { run: RunId(812), already_existed: true },
            Answer::Canceled { ended: 1, stopping: 2, already_ended: 3 },
            Answer::Held(proto::peer::Held { waiting: 5, running: 6 }),
            Answer::Released { was_held: true },
            Answer::Released { was_held: false },
            Answer::PrioritySet,
            Answer::TokenCreated { expires_ms: 7 },
            Answer::TimeShifted { by_ms: -8 },
            Answer::TokenRevoked,
            Answer::Noted,
            Answer::JoinTokenCreated,
            Answer::Admitted,
            Answer::MemberSet,
            Answer::Draining,
            Answer::NodeCutOff,
            Answer::Resumed { was_drained: true },
            Answer::Resumed { was_drained: false },
            Answer::NodeRemoved { returned: 4 },
            Answer::JobsApplied(vec![AppliedJob { version: 3, changed: true }]),
            Answer::TickWaits,
            Answer::Backfilled {
                dropped: 2,
                downstream: vec![proto::peer::DroppedTicks::default()],
            },
            Answer::Done,
        ] {
            assert_eq!(answer(committed(&told).unwrap()), Some(told));
        }
        assert_eq!(committed(&Answer::Woken), None);
    }

    #[test]
    fn refusals_survive_a_round_trip() {
        let retry_after = Duration::from_secs(3);
        for told in [
            Refused::invalid("a"),
            Refused::not_found(Missing::Token, "b"),
            Refused::forbidden("c"),
            Refused::conflict("i"),
            Refused::KeyUsed { run: RunId(9) },
            Refused::Overloaded { why: "d".to_owned(), retry_after },
            Refused::NoSpace { why: "e".to_owned(), retry_after },
            Refused::unavailable("f"),
            Refused::OutcomeUnknown,
            Refused::failed("g"),
        ] {
            assert_eq!(refused(refusal(&told)), told);
        }
    }
}
