//! Decides whether an element is retried after its attempt has ended. This module changes no state.
//!
//! An element has two separate limits on retries. *Failures* are the task's own fault, such as a
//! non-zero exit code. *Losses* are the cluster's fault, such as a lost node. Retries after a
//! checkpoint or a preemption count as neither.

use model::{
    Attempt, Ending, NotStarted, OnLost, Outcome, Retries, StopCause, TaskSpec, TaskState, level,
};

use crate::run::{ActiveAttempt, TaskRun};

/// The first retry delay after a node could not start an attempt for a temporary reason.
const TRANSIENT_DELAY_MS_BASE: u64 = 1_000;
/// The longest retry delay after a node could not start an attempt for a temporary reason.
const TRANSIENT_DELAY_MS_MAX: u64 = 60_000;
/// The longest retry delay after an attempt could not start because the lookup of its user account,
/// for example in LDAP, took too long, or because a file system did not respond.
///
/// The node caches an answer that arrives late. This delay is shorter than the cache's lifetime, so
/// that the retry finds the answer there.
const POSTPONED_DELAY_MS_MAX: u64 = 15_000;

/// The decision about an element whose attempt has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The element ends in this state.
    Final(TaskState),
    /// The element is queued again after `delay_ms`. `failures` and `losses` count its failed and
    /// lost attempts so far.
    Retry { failures: u32, losses: u32, delay_ms: u64 },
}

/// The facts about an ended attempt that determine whether its element is retried.
pub(super) struct EndedAttempt<'a> {
    pub(super) attempt: Attempt,
    pub(super) spec: &'a TaskSpec,
    pub(super) task: &'a TaskRun,
    pub(super) live: &'a ActiveAttempt,
    pub(super) outcome: &'a Outcome,
    pub(super) is_run_canceled: bool,
    /// Whether the attempt ran out of memory, and `on_oom` grants its retry a higher limit.
    pub(super) gets_more_memory: bool,
    /// Whether the attempt could not be started, and another node should be tried.
    pub(super) tries_another_node: bool,
    /// Whether its start was given up by a node that has reported a fault that keeps this task away.
    pub(super) is_node_at_fault: bool,
}

impl EndedAttempt<'_> {
    /// Decides whether the element is retried or ends. `level` is the cluster's feature level,
    /// which selects the version of the rules.
    pub(super) fn verdict(&self, level: u32) -> Verdict {
        // Check whether a requeue was requested, not whether it stopped the attempt. A task that
        // asks to be requeued may exit before its node stops it, and its outcome then shows a
        // normal exit.
        let is_requeued = self.requested_stop() == Some(StopCause::Requeue);
        if (self.gets_more_memory || self.tries_another_node || is_requeued) && self.may_continue()
        {
            return self.free_retry(0);
        }

        let is_transient = self.outcome.is_transient();
        if is_transient && !self.is_terminated() {
            return self.after_transient_error(level);
        }
        if is_transient || self.is_drain_reported_as_cancel() {
            return self.after_interruption();
        }

        match self.outcome.state(&self.spec.success_codes) {
            Some(state) => self.after_result(state),
            None => self.after_interruption(),
        }
    }

    /// Decides whether to retry an attempt that its node could not start for a temporary reason.
    fn after_transient_error(&self, level: u32) -> Verdict {
        let ActiveAttempt { failures, losses, number, .. } = *self.live;
        let backoff =
            |max_ms| Retries { base_ms: TRANSIENT_DELAY_MS_BASE, max_ms, ..Retries::default() };

        // A start that hangs on a sound node, for example at a named pipe, would hang anywhere.
        let hangs_by_itself = self.outcome.is_unreachable()
            && !self.is_node_at_fault
            && level >= level::SHARED_DIRECTORIES;
        if self.outcome.is_postponed() && !hangs_by_itself && level >= level::POSTPONED_STARTS {
            return self.free_retry(backoff(POSTPONED_DELAY_MS_MAX).delay_ms(self.attempt, number));
        }

        if losses >= self.spec.losses_max {
            return Verdict::Final(TaskState::Dead);
        }
        let delay_ms = backoff(TRANSIENT_DELAY_MS_MAX).delay_ms(self.attempt, losses + 1);
        Verdict::Retry { failures, losses: losses + 1, delay_ms }
    }

    /// Decides whether to retry an attempt with a definite outcome, such as failure or a timeout.
    fn after_result(&self, state: TaskState) -> Verdict {
        let ActiveAttempt { failures, losses, .. } = *self.live;

        if self.spec.poll_ms > 0 {
            if self.may_continue() && matches!(state, TaskState::Failed | TaskState::TimedOut) {
                return self.free_retry(self.spec.poll_ms);
            }
            // A polling task's last attempt may exit just before the deadline stops it. Its exit
            // code only means "not yet", so the task has timed out rather than failed.
            if self.is_past_deadline() && state == TaskState::Failed {
                return Verdict::Final(TaskState::TimedOut);
            }
        }

        let retries = &self.spec.retries;
        let is_retried = !matches!(state, TaskState::Succeeded | TaskState::Canceled)
            && self.may_continue()
            && failures < retries.attempts
            && retries.applies_to(self.outcome);
        if !is_retried {
            return Verdict::Final(state);
        }
        let delay_ms = retries.delay_ms(self.attempt, failures + 1);
        Verdict::Retry { failures: failures + 1, losses, delay_ms }
    }

    /// Decides whether to retry an interrupted attempt. Interruptions include:
    ///
    /// - The attempt stopped for a checkpoint, or was preempted.
    /// - The attempt was withdrawn from its node before it started.
    /// - The attempt's node was lost, drained or shut down.
    fn after_interruption(&self) -> Verdict {
        if self.is_terminated() {
            let state =
                if self.is_past_deadline() { TaskState::TimedOut } else { TaskState::Canceled };
            return Verdict::Final(state);
        }

        let outcome = self.outcome;
        let gave_way = matches!(outcome.stopped, Some(StopCause::Preemption | StopCause::Gang));
        let never_started = matches!(outcome.ending, Ending::NotStarted(NotStarted::Withdrawn));
        if outcome.is_checkpointed() || gave_way || never_started {
            return self.free_retry(0);
        }

        let is_loss = match outcome.stopped {
            // A stop for a checkpoint counts as a lost attempt here, because no checkpoint was
            // stored. If it did not count, the task could repeat the same work forever.
            Some(StopCause::Lease | StopCause::Drain | StopCause::Checkpoint) => true,
            _ => self.is_drain_reported_as_cancel() || outcome.ending == Ending::Gone,
        };
        let losses = self.live.losses + u32::from(is_loss);
        let must_not_repeat = self.spec.at_most_once || self.spec.on_lost == OnLost::Fail;
        if must_not_repeat || losses > self.spec.losses_max {
            return Verdict::Final(TaskState::Lost);
        }
        Verdict::Retry { failures: self.live.failures, losses, delay_ms: 0 }
    }

    /// Returns a retry that counts as neither a failure nor a loss, and so uses up no limit on
    /// retries.
    fn free_retry(&self, delay_ms: u64) -> Verdict {
        Verdict::Retry { failures: self.live.failures, losses: self.live.losses, delay_ms }
    }

    fn may_continue(&self) -> bool {
        !self.is_terminated() && !self.task.max_failed_exceeded
    }

    /// Whether the element was told to stop without a retry. Canceling a run stops all its tasks in
    /// this way, except `finally` tasks.
    fn is_terminated(&self) -> bool {
        (self.is_run_canceled && !self.spec.graph.is_finally)
            || self.requested_stop().is_some_and(|cause| !cause.is_interruption())
    }

    fn is_past_deadline(&self) -> bool {
        self.requested_stop() == Some(StopCause::Deadline)
    }

    /// Whether a drain stopped the attempt on an older supervisor, which reports drains as cancels.
    fn is_drain_reported_as_cancel(&self) -> bool {
        self.requested_stop() == Some(StopCause::Drain)
            && self.outcome.stopped == Some(StopCause::Cancel)
    }

    fn requested_stop(&self) -> Option<StopCause> {
        self.live.stop.as_ref().map(|(cause, _)| *cause)
    }
}
