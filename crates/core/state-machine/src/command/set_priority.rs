//! `SetPriority`: changes how soon the waiting elements of a run are placed.

use std::sync::Arc;

use model::RunId;
use proto::record::SetPriority;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::state::State;
use crate::withdrawal;

/// The highest priority.
const PRIORITY_MAX: u32 = 100;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    set: &SetPriority,
) -> Result<Answer, Refusal> {
    let id = RunId(set.run);
    if set.priority > PRIORITY_MAX {
        return Err(proto::InvalidField("priority").into());
    }
    let owner = state.run(id).ok_or(Refusal::UnknownRun { run: id })?.spec.owner.clone();
    if let Some(why) = state.sharing.refuses_priority(&owner, set.priority) {
        return Err(Refusal::Quota(why));
    }

    // Only a decoded run can leave the queue.
    state.run_mut(id);
    // The queue is ordered by priority, so the run has to leave it for the change.
    state.remove_from_queue(id);
    if let Some(run) = state.run_mut(id) {
        for task in &mut Arc::make_mut(&mut run.spec).tasks {
            task.priority = set.priority;
        }
    }
    state.update_queue_of_run(id);
    withdrawal::of_run(state, context, id);

    let because = set.because.clone().unwrap_or_default();
    let on = format!("{id} to {}", set.priority);
    context.record_change(Change::new(Action::SetPriority, on, &because, set.from.as_ref()));
    Ok(Answer::PrioritySet)
}
