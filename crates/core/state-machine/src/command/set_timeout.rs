//! `SetTimeout`: changes how long the attempts of a run may take, also those that run.

use std::sync::Arc;

use model::{RunId, TaskSpec, text};
use proto::record::SetTimeout;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::event::Event;
use crate::run::{ActiveAttempt, TaskRun};
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    set: &SetTimeout,
) -> Result<Answer, Refusal> {
    check(state, context.now_ms, set)?;
    change(state, context, set);
    Ok(Answer::Done)
}

/// Makes a change that [`check`] has allowed.
pub(super) fn change(state: &mut State, context: &mut Context, set: &SetTimeout) {
    let id = RunId(set.run);
    // Only a decoded run can leave the queue, which is also ordered by timeouts.
    state.run_mut(id);
    state.remove_from_queue(id);
    if let Some(run) = state.run_mut(id) {
        run.has_new_timeout = true;
        for task in Arc::make_mut(&mut run.spec).tasks.iter_mut().filter(|task| !task.is_gate()) {
            task.timeout_ms = set.timeout_ms;
            if set.timeout_ms == 0 {
                task.warn = None;
            }
        }
    }
    state.runs.measure_again(id);
    state.update_queue_of_run(id);
    let rebooting = state.nodes.values().filter(|node| node.reboot.is_some());
    context.reboots_to_review.extend(rebooting.map(|node| node.id));

    context.events.push(Event::TimeoutSet { run: id });
    let time =
        if set.timeout_ms == 0 { "none".to_owned() } else { text::duration_ms(set.timeout_ms) };
    let because = set.because.clone().unwrap_or_default();
    let on = format!("{id} to {time}");
    context.record_change(Change::new(Action::SetTimeout, on, &because, set.from.as_ref()));
}

/// Refuses a longer timeout without the right to raise it, and any change after the old timeout has passed.
pub(super) fn check(state: &State, now_ms: u64, set: &SetTimeout) -> Result<(), Refusal> {
    let id = RunId(set.run);
    let run = state.run(id).ok_or(Refusal::UnknownRun { run: id })?;
    let limit_ms = |timeout_ms| if timeout_ms == 0 { u64::MAX } else { timeout_ms };
    let refuse = |why: &str| Err(Refusal::NotNow(why.to_owned()));

    let gains_time =
        |task: &TaskSpec| !task.is_gate() && limit_ms(set.timeout_ms) > limit_ms(task.timeout_ms);
    if run.spec.tasks.iter().any(gains_time) && !set.may_raise {
        return refuse("only an operator may give a run more time than it has");
    }

    let is_over = |(task, spec): (&TaskRun, &TaskSpec)| {
        let has_timed_out = |live: &&ActiveAttempt| {
            live.started_ms(now_ms).is_some_and(|ms| now_ms - ms > limit_ms(spec.timeout_ms))
        };
        task.live.values().filter(has_timed_out).count() as u64 == task.unfinished()
    };
    if run.tasks.iter().zip(&run.spec.tasks).all(is_over) {
        return refuse("it is too late: the timeout has passed, and the task is being stopped");
    }
    Ok(())
}
