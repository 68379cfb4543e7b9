//! How long a task is expected to run, and when an attempt is expected to end.
//!
//! A guess only decides who may use room that is kept for another task. It never stops anything.

use model::{RunId, TimeBasis};
use state_machine::queue::{NO_TIMEOUT, QueuedTask};
use state_machine::sharing::UNKNOWN_RUN_TIME_MS;
use state_machine::{ActiveAttempt, Run, Shape, State, TaskRun};

/// A time, and what it rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guess {
    /// Milliseconds, or Unix milliseconds.
    pub ms: u64,
    /// What it rests on.
    pub basis: TimeBasis,
}

/// How long an attempt of a queued task takes its room, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lasts {
    pub(crate) timeout_ms: u64,
    /// Never above the timeout, and the same without guesses.
    pub(crate) guess_ms: u64,
    /// The run that has submitted it, and may be waiting for it.
    pub(crate) parent: Option<RunId>,
    /// It may submit children, which its timeout does not end.
    pub(crate) may_lend: bool,
    /// It may be refused where another task of its shape with the same timeout is not.
    pub(crate) is_exception: bool,
}

/// When an attempt ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// When that is expected.
    pub expected: Guess,
    /// When a timeout or a stop ends it at the latest, Unix milliseconds.
    pub limit_ms: Option<u64>,
}

fn from_history(state: &State, owner: &str, own_ms: Option<u64>) -> Guess {
    let own = own_ms.map(|ms| Guess { ms, basis: TimeBasis::Task });
    let of_owner = || state.sharing().times_of_owner(owner).longest_ms();
    let of_owner = || of_owner().map(|ms| Guess { ms, basis: TimeBasis::Owner });
    own.or_else(of_owner).unwrap_or(Guess { ms: UNKNOWN_RUN_TIME_MS, basis: TimeBasis::Default })
}

/// What all tasks of a shape are expected to take unless their timeouts are shorter; `None` without guesses.
pub(crate) fn of_shape(state: &State, shape: &Shape) -> Option<Guess> {
    state.has_guesses().then(|| from_history(state, &shape.owner, shape.ran_ms))
}

/// Until one element of a task has ended, the others take at least half as long as one has been running.
/// With all of that time, they could never pass a task that waits for an element which hangs.
fn at_least_ms(task: &TaskRun, now_ms: u64) -> u64 {
    let started_ms = task.live.get_min().and_then(|(_, live)| live.started_ms(now_ms));
    started_ms.map_or(0, |started_ms| (now_ms - started_ms) / 2)
}

impl Lasts {
    /// What nothing may pass by.
    pub(crate) const FOR_EVER: Lasts = Lasts {
        timeout_ms: NO_TIMEOUT,
        guess_ms: NO_TIMEOUT,
        parent: None,
        may_lend: false,
        is_exception: false,
    };

    /// That of a queued task. No run is decoded for it.
    pub(crate) fn of(
        state: &State,
        now_ms: u64,
        shape: &Shape,
        (task, timeout_ms): (QueuedTask, u64),
    ) -> Lasts {
        let run = state.runs().touched(task.0);
        let unknown = run.filter(|_| shape.ran_ms.is_none());
        let least_ms = unknown.map_or(0, |run| at_least_ms(&run.tasks[task.1 as usize], now_ms));
        let of_shape_ms = of_shape(state, shape).map_or(NO_TIMEOUT, |guess| guess.ms);
        let guess_ms = of_shape_ms.max(least_ms).min(timeout_ms);
        let may_lend = run.is_some_and(|run| run.spec.tasks[task.1 as usize].graph.children);
        let parent = run.and_then(|run| Some(run.spec.graph.parent?.attempt.element.run));
        Lasts {
            timeout_ms,
            guess_ms,
            parent,
            may_lend,
            is_exception: may_lend || least_ms > of_shape_ms,
        }
    }
}

/// How long the next attempt of a queued task is expected to run; `None` without guesses and a timeout.
pub fn run_time(state: &State, now_ms: u64, run: &Run, task: QueuedTask) -> Option<Guess> {
    let timeout_ms = state_machine::queue::timeout_ms(&run.spec.tasks[task.1 as usize]);
    let own_ms = state.sharing().times_of_task(task).longest_ms();
    let guess = from_history(state, &run.spec.owner, own_ms);
    let least_ms =
        if own_ms.is_none() { at_least_ms(&run.tasks[task.1 as usize], now_ms) } else { 0 };
    let guess =
        if least_ms > guess.ms { Guess { ms: least_ms, basis: TimeBasis::Task } } else { guess };
    let timeout =
        (timeout_ms != NO_TIMEOUT).then_some(Guess { ms: timeout_ms, basis: TimeBasis::Timeout });
    Some(guess).filter(|guess| state.has_guesses() && guess.ms < timeout_ms).or(timeout)
}

/// When a placed attempt ends. One that has run for longer than its guess is expected to run as long again.
pub fn end(
    state: &State,
    now_ms: u64,
    run: &Run,
    task: QueuedTask,
    (ordinal, live): (u32, &ActiveAttempt),
) -> End {
    let spec = &run.spec.tasks[task.1 as usize];
    let saved_ms = run.tasks[task.1 as usize].progress.get(ordinal).ran_ms;
    let started_ms = live.started_ms(now_ms);
    let left_ms = spec.timeout_ms.saturating_sub(saved_ms);
    let own = (spec.timeout_ms > 0).then(|| started_ms.unwrap_or(now_ms).saturating_add(left_ms));
    let ready_ms = run.ready_ms(task.1).filter(|_| spec.total_timeout_ms > 0);
    let total = ready_ms.map(|ready_ms| ready_ms.saturating_add(spec.total_timeout_ms));
    let limit_ms =
        own.into_iter().chain(total).chain(live.is_being_ended().then_some(now_ms)).min();
    let limit_ms = limit_ms.map(|ms| ms.max(now_ms));
    // The start of a short task is reported with its end.
    let ran_ms =
        now_ms.saturating_sub(started_ms.unwrap_or(live.placed_ms)).saturating_add(saved_ms);
    let guess =
        || from_history(state, &run.spec.owner, state.sharing().times_of_task(task).longest_ms());
    let left = match state.has_guesses().then(guess) {
        Some(guess) if guess.ms > ran_ms => Some(Guess { ms: guess.ms - ran_ms, ..guess }),
        None if limit_ms.is_some() => None,
        _ => Some(Guess { ms: ran_ms, basis: TimeBasis::Age }),
    };
    let guessed = left.map(|left| Guess { ms: now_ms.saturating_add(left.ms), ..left });
    let limit = Guess { ms: limit_ms.unwrap_or(u64::MAX), basis: TimeBasis::Timeout };
    End { expected: guessed.filter(|guessed| guessed.ms < limit.ms).unwrap_or(limit), limit_ms }
}
