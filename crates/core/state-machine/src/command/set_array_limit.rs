//! `SetArrayLimit`: changes how many elements of an array may be placed at once.
//!
//! It stops nothing, so after it an array can have more elements on nodes than its limit allows.

use std::sync::Arc;

use model::RunId;
use proto::record::SetArrayLimit;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::state::State;
use crate::withdrawal;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    set: &SetArrayLimit,
) -> Result<Answer, Refusal> {
    let id = RunId(set.run);
    let spec = state.run(id).ok_or(Refusal::UnknownRun { run: id })?.spec.clone();
    if spec.sole_array().is_none() || spec.tasks[0].each_node.is_some() {
        return Err(Refusal::NotNow(format!("run {id} is not a single array")));
    }

    let run = state.run_mut(id).ok_or(Refusal::UnknownRun { run: id })?;
    if let Some(array) = &mut Arc::make_mut(&mut run.spec).tasks[0].array {
        array.parallel_max = set.parallel_max;
    }
    let is_exceeded = (1..run.tasks[0].live.len()).contains(&(set.parallel_max as usize));
    state.runs.measure_again(id);
    state.update_queue_of_run(id);
    // Elements that wait on their nodes would start regardless of the limit.
    if is_exceeded {
        withdrawal::of_run(state, context, id);
    }

    let on = match set.parallel_max {
        0 => format!("{id} to none"),
        most => format!("{id} to {most}"),
    };
    let because = set.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::SetArrayLimit, on, &because, set.from.as_ref()));
    Ok(Answer::Done)
}
