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

use std::fmt;
use std::str::FromStr;

/// The state of an element, as shown in the API, the command line and the documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskState {
    /// It waits for other tasks or runs, or for an approval.
    Waiting,
    /// It waits for a node or for its next retry.
    Queued,
    /// It has been assigned to a node, which has not confirmed the start yet.
    Scheduled,
    /// Its process is running.
    Running,
    /// A stop was requested, but its processes have not ended yet.
    Stopping,
    /// It was last known to run on a node that does not respond.
    Unknown,
    /// It ended with exit code 0 or another success code.
    Succeeded,
    /// It ended with any other exit code, or was killed by a signal.
    Failed,
    /// It exceeded a timeout.
    TimedOut,
    /// It was cancelled.
    Canceled,
    /// Its attempt was lost, and it may not be retried.
    Lost,
    /// It will never run: its start was refused, or it was not placed in time.
    Dead,
    /// Its condition was false, or its rule could no longer hold although no parent had failed.
    Skipped,
    /// It did not run because a parent has failed.
    UpstreamFailed,
}

impl TaskState {
    /// All states, in the order an element passes through them.
    pub const ALL: [TaskState; 14] = [
        TaskState::Waiting,
        TaskState::Queued,
        TaskState::Scheduled,
        TaskState::Running,
        TaskState::Stopping,
        TaskState::Unknown,
        TaskState::Succeeded,
        TaskState::Failed,
        TaskState::TimedOut,
        TaskState::Canceled,
        TaskState::Lost,
        TaskState::Dead,
        TaskState::Skipped,
        TaskState::UpstreamFailed,
    ];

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

    /// The name used in the API, the command line and the documentation.
    pub fn name(self) -> &'static str {
        match self {
            TaskState::Waiting => "waiting",
            TaskState::Queued => "queued",
            TaskState::Scheduled => "scheduled",
            TaskState::Running => "running",
            TaskState::Stopping => "stopping",
            TaskState::Unknown => "unknown",
            TaskState::Succeeded => "succeeded",
            TaskState::Failed => "failed",
            TaskState::TimedOut => "timed_out",
            TaskState::Canceled => "canceled",
            TaskState::Lost => "lost",
            TaskState::Dead => "dead",
            TaskState::Skipped => "skipped",
            TaskState::UpstreamFailed => "upstream_failed",
        }
    }
}

impl fmt::Display for TaskState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for TaskState {
    type Err = ();

    fn from_str(name: &str) -> Result<TaskState, ()> {
        TaskState::ALL.into_iter().find(|state| state.name() == name).ok_or(())
    }
}

/// Who or what caused a change, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// `user:NAME`, `timeout`, `node-lost`, `supervisor-lost`, `down`, `drain`, `node:NAME`, …
    pub actor: String,
    /// A description; may be empty.
    pub reason: String,
}

impl Cause {
    /// Creates a cause.
    pub fn new(actor: impl Into<String>, reason: impl Into<String>) -> Cause {
        Cause { actor: actor.into(), reason: reason.into() }
    }
}
