//! `UpdateRun`: changes the timeout of a run, the limit of its array and the runs that it waits for.
//!
//! It must never make only some of its changes, so all are checked before the first is made.

mod after;
mod array_limit;

use model::RunId;
use proto::record::{SetTimeout, UpdateRun};

use super::set_timeout;
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    update: &UpdateRun,
) -> Result<Answer, Refusal> {
    let id = RunId(update.run);
    let run = state.run(id).ok_or(Refusal::UnknownRun { run: id })?;
    let timeout = update.timeout_ms.map(|timeout_ms| SetTimeout {
        run: update.run,
        timeout_ms,
        may_raise: update.may_raise,
        because: update.because.clone(),
        from: update.from.clone(),
    });

    if let Some(timeout) = &timeout {
        set_timeout::check(state, context.now_ms, timeout)?;
    }
    if update.parallel_max.is_some() {
        array_limit::check(id, &run)?;
    }
    let waiting = update.after.as_ref().map(|new| after::waiting_for(state, id, &run, new));
    let waiting = waiting.transpose()?;

    let because = update.because.clone().unwrap_or_default();
    let change = |action, to: String| {
        Change::new(action, format!("{id} to {to}"), &because, update.from.as_ref())
    };
    // This replaces the whole run with an altered copy, so it comes first.
    if let Some(waiting) = waiting {
        context.record_change(change(Action::SetAfter, after::describe(&waiting)));
        after::replace(state, context, id, &run, waiting);
    }
    if let Some(timeout) = &timeout {
        set_timeout::change(state, context, timeout);
    }
    if let Some(most) = update.parallel_max {
        array_limit::change(state, context, id, most);
        let to = if most == 0 { "none".to_owned() } else { most.to_string() };
        context.record_change(change(Action::SetArrayLimit, to));
    }
    Ok(Answer::Done)
}
