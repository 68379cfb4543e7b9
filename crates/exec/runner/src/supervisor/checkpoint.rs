//! The request for a checkpoint to one running attempt, as a pure state machine.
//!
//! ```text
//! Idle ──asked, or due──▶ Wanted ──a process handles the signal──▶ Signaled ──exit code 85──▶ checkpoint
//! ```
//!
//! The signal is sent once, so that it never interrupts the writing that it has caused. The attempt may
//! take any time to answer, unless it times out, a drain reaches its deadline or the node is brought down.
//!
//! With CRIU the signal goes to the shim, which tells the answer by itself. A dump may fail while the attempt goes on,
//! so that signal is sent for each request and each interval.

use model::{Checkpoint, Ending, Outcome, Results, StopCause};

/// The shortest and the longest pause between two searches for a handler, in microseconds.
const SEARCH_US_MIN: u64 = 10_000;
const SEARCH_US_MAX: u64 = 2_000_000;
/// How much later a periodic checkpoint is due when it is postponed, in microseconds.
const POSTPONE_US: u64 = 1_000_000;

#[derive(Debug)]
pub(super) struct CheckpointRequest {
    checkpoint: Checkpoint,
    /// When a process has got the signal.
    signaled_at: Option<u64>,
    phase: Phase,
    /// When the attempt is killed, and what for.
    kill: Option<(u64, StopCause)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle { due_at: Option<u64> },
    Wanted { since: u64, search_at: u64 },
}

impl CheckpointRequest {
    /// For an attempt that starts `now`.
    pub(super) fn new(checkpoint: Checkpoint, now: u64) -> CheckpointRequest {
        let phase = Phase::Idle { due_at: due_at(checkpoint, now) };
        CheckpointRequest { checkpoint, signaled_at: None, phase, kill: None }
    }

    /// Asks for a checkpoint now.
    pub(super) fn ask(&mut self, now: u64) {
        if !self.is_signaled() || self.checkpoint.criu {
            self.phase = Phase::Wanted { since: now, search_at: now };
        }
    }

    /// Postpones a periodic checkpoint that is due. One that was asked for goes ahead.
    pub(super) fn postpone(&mut self, now: u64) {
        if matches!(self.phase, Phase::Idle { due_at: Some(at) } if at <= now) {
            self.phase = Phase::Idle { due_at: Some(now + POSTPONE_US) };
        }
    }

    /// Tries to `send` the signal if that is due; it returns whether any process has got it.
    pub(super) fn advance(&mut self, now: u64, send: impl FnOnce(u32) -> bool) {
        let since = match self.phase {
            Phase::Idle { due_at: Some(at) } if at <= now => now,
            Phase::Wanted { since, search_at } if search_at <= now => since,
            _ => return,
        };

        self.phase = if send(self.checkpoint.request_signal()) {
            self.signaled_at = Some(now);
            let due_at = if self.checkpoint.criu { due_at(self.checkpoint, now) } else { None };
            Phase::Idle { due_at }
        } else {
            let search_at = now + ((now - since) / 2).clamp(SEARCH_US_MIN, SEARCH_US_MAX);
            Phase::Wanted { since, search_at }
        };
    }

    /// Whether a process has got the signal.
    pub(super) fn is_signaled(&self) -> bool {
        self.signaled_at.is_some()
    }

    /// Lets an attempt that has got its signal go on until then. Returns whether it has got it.
    pub(super) fn finish_by(&mut self, at: u64, cause: StopCause) -> bool {
        if self.is_signaled() {
            self.kill.get_or_insert((at, cause));
        }
        self.kill.is_some()
    }

    /// The cause of [`CheckpointRequest::finish_by`], once its time is over.
    pub(super) fn overdue(&self, now: u64) -> Option<StopCause> {
        let (at, cause) = self.kill?;
        (at <= now).then_some(cause)
    }

    /// The cause of [`CheckpointRequest::finish_by`] if that is a timeout, which counts however the attempt ends.
    pub(super) fn timeout(&self) -> Option<StopCause> {
        self.kill.map(|(_, cause)| cause).filter(|cause| cause.is_timeout())
    }

    /// When there is something to do.
    pub(super) fn next(&self) -> Option<u64> {
        let request_at = match self.phase {
            Phase::Idle { due_at } => due_at,
            Phase::Wanted { search_at, .. } => Some(search_at),
        };
        request_at.into_iter().chain(self.kill.map(|(at, _)| at)).min()
    }

    /// Notes an exit code 0 after the signal. It is a success, since the task may have finished in its last step.
    pub(super) fn note_exit(&self, ended_at: u64, outcome: &mut Outcome) {
        let has_finished =
            outcome.ending == Ending::Exited { code: 0 } && outcome.stopped.is_none();
        if has_finished
            && !self.checkpoint.criu
            && let Some(at) = self.signaled_at
        {
            outcome.usage.exit_after_request_ms = (ended_at.saturating_sub(at) / 1000).max(1);
        }
    }

    /// Marks the outcome if the attempt has answered. After a kill for memory, its state is not trusted.
    pub(super) fn complete(&self, outcome: &mut Outcome) {
        let answer = Ending::Exited { code: Checkpoint::EXIT_CODE.into() };
        let has_answered = outcome.ending == answer && !self.checkpoint.criu;
        if !has_answered || outcome.stopped.is_some() || outcome.exceeded_memory() {
            return;
        }
        if self.is_signaled() {
            outcome.stopped = Some(StopCause::Checkpoint);
            outcome.results = Default::default();
        } else {
            outcome.results = Results::refused("it was not asked for a checkpoint").into();
        }
    }
}

/// When the next periodic checkpoint is due.
fn due_at(checkpoint: Checkpoint, now: u64) -> Option<u64> {
    let every_us = checkpoint.every_ms.saturating_mul(1000);
    (every_us > 0).then(|| now.saturating_add(every_us))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_85(request: &CheckpointRequest) -> Outcome {
        let mut outcome = Outcome::from_ending(Ending::Exited { code: 85 });
        request.complete(&mut outcome);
        outcome
    }

    #[test]
    fn the_signal_waits_for_a_handler_and_is_sent_once() {
        let checkpoint = Checkpoint { signal: 10, criu: false, every_ms: 1_000 };
        let mut request = CheckpointRequest::new(checkpoint, 5);
        request.advance(1_000_004, |_| unreachable!("it is not due"));
        request.advance(1_000_005, |_| false);
        assert_eq!(request.next(), Some(1_010_005));
        assert!(!request.finish_by(9, StopCause::Drain), "a drain stops it like any task");
        assert_eq!(
            after_85(&request).describe(),
            "exit code 85, but it was not asked for a checkpoint"
        );
        request.advance(1_010_005, |signal| signal == 10);
        request.ask(2_000_000);
        request.advance(2_000_000, |_| unreachable!("it has got its signal"));
        assert_eq!(
            (request.next(), after_85(&request).stopped),
            (None, Some(StopCause::Checkpoint))
        );
        assert!(request.finish_by(3_000_000, StopCause::Down));
        assert!(request.finish_by(4_000_000, StopCause::Drain));
        assert_eq!(request.overdue(2_999_999), None);
        assert_eq!(request.overdue(3_000_000), Some(StopCause::Down));
    }

    #[test]
    fn a_dump_is_asked_for_again_and_85_means_nothing() {
        let checkpoint = Checkpoint { signal: 0, criu: true, every_ms: 1_000 };
        let mut request = CheckpointRequest::new(checkpoint, 0);
        request.advance(1_000_000, |signal| signal == 64);
        assert_eq!(request.next(), Some(2_000_000));
        request.ask(1_500_000);
        assert_eq!(request.next(), Some(1_500_000));
        assert_eq!(after_85(&request), Outcome::from_ending(Ending::Exited { code: 85 }));
    }
}
