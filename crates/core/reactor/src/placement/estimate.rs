//! Estimates how long a queued task will run, and when a running attempt will end.
//!
//! An estimate is either the task's timeout, which is enforced, or a *guess* from earlier run
//! times, which may be wrong. Estimates only steer reservations and backfill. They never stop a
//! task.
//!
//! A task that declares a timeout has a guess only if earlier attempts had a similar timeout.

use model::{RunId, TaskPosition, TimeBasis};
use state_machine::queue::{self, NO_TIMEOUT, QueuedTask};
use state_machine::sharing::{DeclaredTimeout, UNKNOWN_RUN_TIME_MS};
use state_machine::{ActiveAttempt, Run, Shape, State};

/// An estimated duration or point in time, with the source of the estimate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Estimate {
    /// A duration in milliseconds, or a point in time in Unix milliseconds.
    pub ms: u64,
    /// The source of the estimate, such as a timeout or the task's earlier run times.
    pub basis: TimeBasis,
}

/// The expected and the latest end of a placed attempt, in Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The expected end time, which is never after the deadline.
    pub expected: Estimate,
    /// The latest time at which the attempt ends. `None` if the attempt has no timeout and is not
    /// being stopped.
    pub deadline_ms: Option<u64>,
}

/// The facts that decide whether a queued task may backfill, above all its estimated run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunTime {
    pub(crate) timeout_ms: u64,
    /// The task's guessed run time, capped at `timeout_ms`. Without a guess, the value is
    /// `timeout_ms`.
    pub(crate) estimate_ms: u64,
    /// The task's priority. A guess never lets a task overtake a higher one.
    pub(crate) priority: u32,
    /// The run that submitted the task as a child, and may be waiting for the task to end.
    pub(crate) parent: Option<RunId>,
    /// Whether the task may submit children. A child can borrow the task's CPUs, and keep them
    /// after the task has timed out.
    pub(crate) may_have_children: bool,
    /// Whether the task's resources may stay taken for longer than its timeout: by a child, or
    /// because of [`pauses_timeout`].
    pub(crate) is_open_ended: bool,
}

impl RunTime {
    /// An unbounded run time, which never qualifies for backfill.
    pub(crate) const UNBOUNDED: RunTime = RunTime {
        timeout_ms: NO_TIMEOUT,
        estimate_ms: NO_TIMEOUT,
        priority: 0,
        parent: None,
        may_have_children: false,
        is_open_ended: false,
    };

    /// Estimates the run time of a queued task. The state may store the task's run in encoded form
    /// to save memory, and this function avoids the cost of decoding it.
    pub(crate) fn of(state: &State, shape: &Shape, task: QueuedTask, timeout_ms: u64) -> RunTime {
        let (run_id, position) = task;
        let run = state.runs().get_if_decoded(run_id);

        let guess_ms = guess_for_shape(state, shape).map_or(NO_TIMEOUT, |guess| guess.ms);
        let may_have_children =
            run.is_some_and(|run| run.spec.tasks[position as usize].graph.children);
        // Only a task with files can have checkpoints.
        let has_files = shape.requirements.as_ref().is_some_and(|required| required.has_files);
        let pauses = has_files
            && timeout_ms != NO_TIMEOUT
            && state
                .run(run_id)
                .is_some_and(|run| pauses_timeout(&run.spec.tasks[position as usize]));
        RunTime {
            timeout_ms,
            estimate_ms: guess_ms.min(timeout_ms),
            priority: shape.priority.0,
            parent: shape.parent,
            may_have_children,
            is_open_ended: may_have_children || pauses,
        }
    }
}

/// Whether a task takes periodic checkpoints within its timeout. It keeps its resources from each
/// checkpoint until its next start, but that time does not count toward the timeout.
pub(crate) fn pauses_timeout(task: &model::TaskSpec) -> bool {
    let every_ms = task.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.every_ms);
    (1..task.timeout_ms).contains(&every_ms)
}

/// Estimates the run time of a queued task's next attempt, for display. Returns `None` if the task
/// has neither a guess nor a timeout.
pub fn run_time(state: &State, run: &Run, task: QueuedTask) -> Option<Estimate> {
    let (_, position) = task;
    let timeout_ms = queue::timeout_ms(&run.spec.tasks[position as usize]);
    if let Some(guess) = guess(state, run, task)
        && guess.ms < timeout_ms
    {
        Some(guess)
    } else if timeout_ms != NO_TIMEOUT {
        Some(Estimate { ms: timeout_ms, basis: TimeBasis::Timeout })
    } else {
        None
    }
}

/// Estimates when a placed attempt will end. An attempt that has exceeded its guessed run time is
/// assumed to be half done.
pub fn end(
    state: &State,
    now_ms: u64,
    run: &Run,
    task: QueuedTask,
    ordinal: u32,
    live: &ActiveAttempt,
) -> End {
    let (_, position) = task;
    let checkpointed_ms = run.tasks[position as usize].progress.get(ordinal).ran_ms;
    let deadline_ms = deadline_ms(run, position, live, checkpointed_ms, now_ms);
    let at_deadline = Estimate { ms: deadline_ms.unwrap_or(u64::MAX), basis: TimeBasis::Timeout };
    let guess = guess(state, run, task);
    if guess.is_none() && deadline_ms.is_some() {
        return End { expected: at_deadline, deadline_ms };
    }

    // Use the placement time if the start time is unknown. A node does not report the start of a
    // short attempt until the attempt has ended.
    let started_ms = live.started_ms(now_ms).unwrap_or(live.placed_ms);
    let age_ms = now_ms.saturating_sub(started_ms).saturating_add(checkpointed_ms);

    let mut remaining = Estimate { ms: age_ms, basis: TimeBasis::Age };
    if let Some(guess) = guess
        && guess.ms > age_ms
    {
        remaining = Estimate { ms: guess.ms - age_ms, ..guess };
    }

    let guessed = Estimate { ms: now_ms.saturating_add(remaining.ms), ..remaining };
    let expected = if guessed.ms < at_deadline.ms { guessed } else { at_deadline };
    End { expected, deadline_ms }
}

/// Returns the latest time at which the attempt `live` ends, never before `now_ms`. An attempt that
/// is being stopped counts as ending now. Otherwise the timeout or the total timeout applies,
/// whichever expires first.
fn deadline_ms(
    run: &Run,
    position: TaskPosition,
    live: &ActiveAttempt,
    checkpointed_ms: u64,
    now_ms: u64,
) -> Option<u64> {
    if live.is_being_ended() {
        return Some(now_ms);
    }

    let spec = &run.spec.tasks[position as usize];
    let by_timeout = if spec.timeout_ms > 0 {
        let started_ms = live.started_ms(now_ms).unwrap_or(now_ms);
        Some(started_ms.saturating_add(spec.timeout_ms.saturating_sub(checkpointed_ms)))
    } else {
        None
    };
    let by_total_timeout = if spec.total_timeout_ms > 0 {
        run.ready_ms(position).map(|ready_ms| ready_ms.saturating_add(spec.total_timeout_ms))
    } else {
        None
    };

    let earliest_ms = by_timeout.into_iter().chain(by_total_timeout).min()?;
    Some(earliest_ms.max(now_ms))
}

/// Guesses the run time of a task from earlier run times. The result may exceed its timeout.
///
/// Returns `None` if guessing is disabled, or if no earlier attempt had a timeout like the task's. An
/// interactive task, such as a shell, has no guess either: it runs until a person ends it.
pub fn guess(state: &State, run: &Run, task: QueuedTask) -> Option<Estimate> {
    let (_, position) = task;
    let spec = &run.spec.tasks[position as usize];
    if !state.guesses_enabled() || spec.is_interactive() {
        return None;
    }

    let timeout = DeclaredTimeout::of(spec);
    let task_history_ms = state.sharing().times_of_task(task).longest_ms(timeout);
    guess_from_history(state, &run.spec.owner, timeout, task_history_ms)
}

/// Like [`guess`], for any task with this `shape`.
pub(crate) fn guess_for_shape(state: &State, shape: &Shape) -> Option<Estimate> {
    if !state.guesses_enabled() || shape.is_interactive {
        return None;
    }
    guess_from_history(state, &shape.owner, shape.timeout, shape.ran_ms)
}

/// Guesses a task's run time. Uses the first value that exists: `task_history_ms`, the longest
/// recorded run time of `owner`, or a default if the task declares no timeout.
fn guess_from_history(
    state: &State,
    owner: &str,
    timeout: DeclaredTimeout,
    task_history_ms: Option<u64>,
) -> Option<Estimate> {
    if let Some(ms) = task_history_ms {
        return Some(Estimate { ms, basis: TimeBasis::Task });
    }
    if let Some(ms) = state.sharing().times_of_owner(owner).longest_ms(timeout) {
        return Some(Estimate { ms, basis: TimeBasis::Owner });
    }
    if timeout != DeclaredTimeout::NONE {
        return None;
    }
    Some(Estimate { ms: UNKNOWN_RUN_TIME_MS, basis: TimeBasis::Default })
}
