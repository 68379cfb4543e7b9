//! The attempts that the supervisor holds: pure bookkeeping.

use std::collections::HashMap;
use std::sync::Arc;

use model::{Attempt, Ending, Outcome, StopCause};
use proto::supervisor::Start;

use super::prepared_task::PreparedTask;

/// Attempts beyond this are refused: a control part that assigns so many is faulty.
pub(super) const HELD_MAX: usize = 200_000;

/// The state of an attempt.
#[derive(Debug)]
pub(super) enum State {
    /// It waits for its directory or its image.
    Staging { start: Arc<Start>, seq: u64, item: Option<Box<[u8]>> },
    /// It waits for free resources.
    Waiting { prepared: Arc<PreparedTask>, item: Option<Box<[u8]>> },
    /// Its process is being spawned. With a cause, it is stopped as soon as that is done.
    Starting(Option<StopCause>),
    /// It runs, under this key in the [`RunningTable`](super::running::RunningTable).
    Running(usize),
    /// It has ended, and its outcome is being written to disk.
    Ending(Box<UnwrittenEnd>),
    /// It has ended; the daemon has not told the supervisor to forget it yet.
    Ended(Outcome),
}

impl State {
    /// Whether it needs the container engine, and has no process yet.
    pub(super) fn is_unstarted_with_image(&self) -> bool {
        match self {
            State::Staging { start, .. } => has_image(start),
            State::Waiting { prepared, .. } => {
                prepared.container.as_ref().is_some_and(|task| task.has_engine())
            }
            State::Starting(_) | State::Running(_) | State::Ending(_) | State::Ended(_) => false,
        }
    }
}

/// Whether the attempts of a message need the container engine.
pub(super) fn has_image(start: &Start) -> bool {
    let container = start.spec.as_ref().and_then(|spec| spec.container.as_ref());
    container.is_some_and(|container| !container.image.is_empty())
}

/// How long an attempt that has ended by itself waits for the disk at least, unless it is canceled.
/// Finished work must not time out or run again because a busy disk stalls for a moment.
const DISK_WAIT_US: u64 = 60_000_000;

/// An end that waits for the disk.
#[derive(Debug)]
pub(super) struct UnwrittenEnd {
    pub(super) urgent: bool,
    pub(super) ended_at: u64,
    /// Without its results and the place of its output.
    pub(super) outcome: Outcome,
    /// A stop that was requested after its processes had ended.
    pub(super) late_stop: Option<StopCause>,
    pub(super) timeout_at: Option<u64>,
}

impl UnwrittenEnd {
    /// The outcome to report while the disk hangs, or `None` if it has to wait. An attempt that has
    /// ended by itself waits until something stops it, because its result or checkpoint is on that disk.
    pub(super) fn without_disk(&self, now: u64) -> Option<Outcome> {
        if matches!(self.outcome.ending, Ending::NotStarted(_)) {
            return Some(self.outcome.clone());
        }

        let timeout = self.timeout_at.is_some_and(|at| at <= now).then_some(StopCause::Timeout);
        let has_waited = now >= self.ended_at + DISK_WAIT_US;
        let late = [self.late_stop, timeout].into_iter().flatten();
        let late = late.filter(|cause| has_waited || *cause == StopCause::Cancel);
        let mut causes = self.outcome.stopped.into_iter().chain(late);
        let cause = causes.find(|cause| *cause != StopCause::Checkpoint)?;
        Some(Outcome { stopped: Some(cause), output_truncated: true, ..self.outcome.clone() })
    }
}

/// All attempts that the supervisor holds.
pub(super) type HeldAttempts = HashMap<Attempt, State>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_success_outlasts_a_short_stall_of_the_disk() {
        for (late_stop, cause) in
            [(None, StopCause::Timeout), (Some(StopCause::Drain), StopCause::Drain)]
        {
            let outcome = Outcome::from_ending(Ending::Exited { code: 0 });
            let end = UnwrittenEnd {
                urgent: false,
                ended_at: 0,
                outcome,
                late_stop,
                timeout_at: Some(1),
            };
            assert_eq!(end.without_disk(59_000_000), None);
            assert_eq!(end.without_disk(60_000_000).unwrap().stopped, Some(cause));
        }
    }
}
