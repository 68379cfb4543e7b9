//! Changes how many elements of an array may be placed at once.
//!
//! It stops nothing, so after it an array can have more elements on nodes than its limit allows.

use std::sync::Arc;

use model::RunId;

use crate::answer::Refusal;
use crate::context::Context;
use crate::run::Run;
use crate::state::State;
use crate::withdrawal;

pub(super) fn check(id: RunId, run: &Run) -> Result<(), Refusal> {
    if run.spec.sole_array().is_none() || run.spec.tasks[0].each_node.is_some() {
        return Err(Refusal::NotNow(format!("run {id} is not a single array")));
    }
    Ok(())
}

pub(super) fn change(state: &mut State, context: &mut Context, id: RunId, parallel_max: u32) {
    let Some(run) = state.run_mut(id) else { return };
    if let Some(array) = &mut Arc::make_mut(&mut run.spec).tasks[0].array {
        array.parallel_max = parallel_max;
    }
    let is_exceeded = (1..run.tasks[0].live.len()).contains(&(parallel_max as usize));
    state.runs.measure_again(id);
    state.update_queue_of_run(id);
    // Elements that wait on their nodes would start regardless of the limit.
    if is_exceeded {
        withdrawal::of_run(state, context, id);
    }
}
