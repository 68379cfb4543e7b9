//! When elements are expected to start and to end, and what that rests on.

use model::{NodeId, RunId, TimeBasis, text};
use proto::api;
use reactor::placement::{Expected, estimate};
use state_machine::queue::QueuedTask;
use state_machine::{ActiveAttempt, Run, State};

/// `in about 5m 0s, when run 3 ends (guessed from the last tasks of its owner)`.
pub(crate) fn start_text(state: &State, expected: &Expected, now_ms: u64) -> String {
    let when = text::expected_start(expected.at_ms.saturating_sub(now_ms), expected.is_certain);
    match expected.waits_for {
        Some((TimeBasis::Timeout, run)) if is_being_stopped(state, run, &expected.nodes) => {
            format!("{when}; it waits for the end of run {run}, which is being stopped")
        }
        Some((basis, run)) => {
            format!("{when}; it waits for the end of run {run}, {}", basis.describe())
        }
        None => when,
    }
}

/// Whether all attempts of a run on these nodes are being stopped, and there are any.
fn is_being_stopped(state: &State, id: RunId, nodes: &[NodeId]) -> bool {
    let Some(run) = state.run(id) else { return false };
    let attempts = run.tasks.iter().flat_map(|task| task.live.values());
    let mut there = attempts.filter(|live| nodes.contains(&live.node)).peekable();
    there.peek().is_some() && there.all(ActiveAttempt::is_being_ended)
}

/// For the next element of a queued task. `start` is what the plan expects of it.
pub(crate) fn of_queued(
    state: &State,
    now_ms: u64,
    run: &Run,
    task: QueuedTask,
    start: Option<&Expected>,
) -> Option<api::Expected> {
    let mut expected = api::Expected::default();
    if let Some(start) = start {
        expected.start_ms = start.at_ms;
        expected.is_certain = start.is_certain;
        expected.start_basis = start.waits_for.map_or("", |(basis, _)| basis.name()).to_owned();
        let is_one =
            run.tasks[task.1 as usize].queued.len() <= run.spec.tasks[task.1 as usize].at_once();
        expected.start_text = format!(
            "{}{}",
            if is_one { "" } else { "with one element " },
            start_text(state, start, now_ms)
        );
    }

    if let Some(guess) = estimate::run_time(state, run, task) {
        expected.run_ms = guess.ms;
        expected.end_basis = guess.basis.name().to_owned();
        expected.end_ms = start.map_or(0, |start| start.at_ms.saturating_add(guess.ms));
        let about = if guess.basis == TimeBasis::Timeout { "at most" } else { "about" };
        let time = text::duration_ms(guess.ms);
        expected.end_text = format!("{about} {time} after its start, {}", guess.basis.describe());
    }

    (expected != api::Expected::default()).then_some(expected)
}

/// For the last of these placed elements of a task.
pub(crate) fn of_placed(
    state: &State,
    now_ms: u64,
    run: &Run,
    task: QueuedTask,
    lives: &[(u32, &ActiveAttempt)],
) -> Option<api::Expected> {
    let ends = lives
        .iter()
        .map(|&(ordinal, live)| estimate::end(state, now_ms, run, task, ordinal, live).expected);
    let has_guess = estimate::guess(state, run, task).is_some();
    let last =
        ends.max_by_key(|end| end.ms).filter(|end| has_guess || end.basis == TimeBasis::Timeout)?;
    let within = if last.basis == TimeBasis::Timeout { "within" } else { "in about" };
    let time = text::duration_ms(last.ms.saturating_sub(now_ms));
    let end_text = if lives.iter().all(|(_, live)| live.is_being_ended()) {
        "within its grace period, since it is being stopped".to_owned()
    } else {
        format!("{within} {time}, {}", last.basis.describe())
    };
    Some(api::Expected {
        end_ms: last.ms,
        end_basis: last.basis.name().to_owned(),
        end_text,
        ..api::Expected::default()
    })
}
