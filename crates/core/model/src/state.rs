//! The states of an element.
//!
//! ```text
//!  submit ──> queued ──Place──> scheduled ──starts──> running ──ends──> succeeded | failed
//!               │  ^               │  │                  │  │
//!               │  └─lost, on_lost─┘  │                  │  └─lost, no retry left──> lost
//!               │    requeue          └──stop──┐  ┌─stop─┘
//!               │                              v  v
//!               └──cancel──> canceled <─────  stopping ─────> timed_out
//! ```
//!
//! In a graph an element is `waiting` before it is `queued`, and ends as `skipped` or
//! `upstream_failed` if it never will be.
//!
//! A failed element that may be retried also returns to `queued` and waits there for its retry
//! delay. `dead` means that the start was refused or the pending timeout has passed. `unknown` is
//! never stored; it is shown for a running element whose node does not respond. Final states never
//! change.

use crate::named_enum;

named_enum! {
    /// The state of an element. They stand in the order in which it passes through them.
    TaskState {
        /// It waits for other tasks or runs, or for an approval.
        Waiting = "waiting",
        /// It waits for a node or for its next retry.
        Queued = "queued",
        /// It has been assigned to a node, which has not confirmed the start yet.
        Scheduled = "scheduled",
        /// Its process is running.
        Running = "running",
        /// A stop was requested, but its processes have not ended yet.
        Stopping = "stopping",
        /// It was last known to run on a node that does not respond.
        Unknown = "unknown",
        /// It ended with exit code 0 or another success code.
        Succeeded = "succeeded",
        /// It ended with any other exit code, or was killed by a signal.
        Failed = "failed",
        /// It exceeded a timeout.
        TimedOut = "timed_out",
        /// It was cancelled.
        Canceled = "canceled",
        /// Its attempt was lost, and it may not be retried.
        Lost = "lost",
        /// It will never run: its start was refused, or it was not placed in time.
        Dead = "dead",
        /// Its condition was false, or its rule could no longer hold although no parent had failed.
        Skipped = "skipped",
        /// It did not run because a parent has failed.
        UpstreamFailed = "upstream_failed",
    }
}

impl TaskState {
    /// The final states that count as a failure: all but `succeeded` and `skipped`.
    pub const UNSUCCESSFUL: &[TaskState] = &[
        TaskState::Failed,
        TaskState::TimedOut,
        TaskState::Canceled,
        TaskState::Lost,
        TaskState::Dead,
        TaskState::UpstreamFailed,
    ];

    /// Which state stands for several elements.
    const PRECEDENCE: [TaskState; 14] = [
        TaskState::Running,
        TaskState::Stopping,
        TaskState::Unknown,
        TaskState::Scheduled,
        TaskState::Queued,
        TaskState::Waiting,
        TaskState::Failed,
        TaskState::TimedOut,
        TaskState::Lost,
        TaskState::Dead,
        TaskState::Canceled,
        TaskState::UpstreamFailed,
        TaskState::Succeeded,
        TaskState::Skipped,
    ];

    /// Whether this is a final state that counts as a failure.
    pub fn is_unsuccessful(self) -> bool {
        TaskState::UNSUCCESSFUL.contains(&self)
    }

    /// Whether this is a final state that nobody has asked for, and that a parent is not to blame for.
    pub fn is_failure(self) -> bool {
        matches!(self, TaskState::Failed | TaskState::TimedOut | TaskState::Lost | TaskState::Dead)
    }

    /// Whether this state is final.
    pub fn is_final(self) -> bool {
        self >= TaskState::Succeeded
    }

    /// The state of several elements together: the first of [`TaskState::PRECEDENCE`] that any of
    /// them is in.
    pub fn overall(states: impl Iterator<Item = TaskState>) -> TaskState {
        let rank = |state: &TaskState| Self::PRECEDENCE.iter().position(|other| other == state);
        states.min_by_key(rank).unwrap_or(TaskState::Queued)
    }

    /// The word for a run whose elements together have this state. Runs do not use those of graphs.
    pub fn of_run(self) -> TaskState {
        match self {
            TaskState::Waiting => TaskState::Queued,
            TaskState::Skipped => TaskState::Succeeded,
            TaskState::UpstreamFailed => TaskState::Failed,
            other => other,
        }
    }
}
