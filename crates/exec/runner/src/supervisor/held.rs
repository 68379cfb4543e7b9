//! The attempts that the supervisor holds: pure bookkeeping.

use std::collections::HashMap;
use std::sync::Arc;

use model::{Attempt, Outcome, StopCause};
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
    Ending { urgent: bool },
    /// It has ended; the daemon has not told the supervisor to forget it yet.
    Ended(Outcome),
}

/// All attempts that the supervisor holds.
pub(super) type HeldAttempts = HashMap<Attempt, State>;
