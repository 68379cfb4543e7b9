//! The numbers that represent states, endings and causes on disk. They must never change their
//! meaning; new values get the next free number.

use std::sync::Arc;

use model::{Actor, Cause, Ending, NotStarted, StopCause, TaskState};

use crate::bytes::{Decoder, Encoder};

/// 1 to 14: [`crate::StateSet`] has a bit for each.
pub(crate) const fn state_code(state: TaskState) -> u8 {
    match state {
        TaskState::Succeeded => 1,
        TaskState::Failed => 2,
        TaskState::TimedOut => 3,
        TaskState::Canceled => 4,
        TaskState::Lost => 5,
        TaskState::Dead => 6,
        TaskState::Skipped => 7,
        TaskState::UpstreamFailed => 8,
        // Not final, so history never contains them; they have codes for completeness.
        TaskState::Waiting => 9,
        TaskState::Queued => 10,
        TaskState::Scheduled => 11,
        TaskState::Running => 12,
        TaskState::Stopping => 13,
        TaskState::Unknown => 14,
    }
}

pub(crate) fn state(code: u64) -> Option<TaskState> {
    TaskState::ALL.into_iter().find(|state| u64::from(state_code(*state)) == code)
}

fn stop_code(cause: Option<StopCause>) -> u64 {
    match cause {
        None => 0,
        Some(StopCause::Cancel) => 1,
        Some(StopCause::Timeout) => 2,
        Some(StopCause::Down) => 3,
        Some(StopCause::Deadline) => 4,
        Some(StopCause::Lease) => 5,
        Some(StopCause::Drain) => 6,
        Some(StopCause::Checkpoint) => 7,
        Some(StopCause::Preemption) => 8,
        Some(StopCause::Gang) => 9,
        Some(StopCause::Requeue) => 10,
    }
}

pub(crate) fn write_stop(out: &mut Encoder, cause: Option<StopCause>) {
    out.number(stop_code(cause));
}

pub(crate) fn read_stop(bytes: &mut Decoder<'_>) -> Option<Option<StopCause>> {
    Some(match bytes.number()? {
        0 => None,
        1 => Some(StopCause::Cancel),
        2 => Some(StopCause::Timeout),
        3 => Some(StopCause::Down),
        4 => Some(StopCause::Deadline),
        5 => Some(StopCause::Lease),
        6 => Some(StopCause::Drain),
        7 => Some(StopCause::Checkpoint),
        8 => Some(StopCause::Preemption),
        9 => Some(StopCause::Gang),
        10 => Some(StopCause::Requeue),
        _ => return None,
    })
}

pub(crate) fn write_ending(out: &mut Encoder, ending: &Ending) {
    let (code, number, text) = match ending {
        Ending::Exited { code } => (1, Some(*code), None),
        Ending::Signaled { signal } => (2, Some(*signal), None),
        Ending::Gone => (3, None, None),
        Ending::NotStarted(NotStarted::Withdrawn) => (4, None, None),
        Ending::NotStarted(NotStarted::NotFound(why)) => (5, None, Some(why)),
        Ending::NotStarted(NotStarted::NotExecutable(why)) => (6, None, Some(why)),
        Ending::NotStarted(NotStarted::Refused(why) | NotStarted::NoDirectory(why)) => {
            (7, None, Some(why))
        }
        Ending::NotStarted(
            NotStarted::Transient(why) | NotStarted::Postponed(why) | NotStarted::Unreachable(why),
        ) => (8, None, Some(why)),
    };
    out.number(code);
    if let Some(number) = number {
        out.delta(0, i64::from(number) as u64);
    }
    if let Some(text) = text {
        out.text(text);
    }
}

pub(crate) fn read_ending(bytes: &mut Decoder<'_>) -> Option<Ending> {
    let number = |bytes: &mut Decoder<'_>| i32::try_from(bytes.delta(0)? as i64).ok();
    Some(match bytes.number()? {
        1 => Ending::Exited { code: number(bytes)? },
        2 => Ending::Signaled { signal: number(bytes)? },
        3 => Ending::Gone,
        4 => Ending::NotStarted(NotStarted::Withdrawn),
        5 => Ending::NotStarted(NotStarted::NotFound(bytes.text()?)),
        6 => Ending::NotStarted(NotStarted::NotExecutable(bytes.text()?)),
        7 => Ending::NotStarted(NotStarted::Refused(bytes.text()?)),
        8 => Ending::NotStarted(NotStarted::Transient(bytes.text()?)),
        _ => return None,
    })
}

pub(crate) fn write_cause(out: &mut Encoder, because: Option<&Cause>) {
    match because {
        None => out.number(0),
        Some(because) => {
            out.number(1);
            out.text(&because.actor.to_string());
            out.text(&because.reason);
        }
    }
}

pub(crate) fn read_cause(bytes: &mut Decoder<'_>) -> Option<Option<Arc<Cause>>> {
    Some(match bytes.number()? {
        0 => None,
        1 => Some(Arc::new(Cause { actor: Actor::parse(bytes.text()?), reason: bytes.text()? })),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_state_has_a_code_of_its_own() {
        for some in TaskState::ALL {
            assert_eq!(state(u64::from(state_code(some))), Some(some));
            assert!((1..15).contains(&state_code(some)));
        }
        assert_eq!(state(0), None);
    }
}
