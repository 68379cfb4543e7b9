//! `Approve`: lets a task start that waits for a person.

use std::sync::Arc;

use model::{Cause, RunId};
use proto::record::Approve;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::state::State;
use crate::timers;

/// A task that is approved already stays so. One that does not wait yet is refused: the person could
/// not have seen what its parents did.
pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    approve: &Approve,
) -> Result<Answer, Refusal> {
    let id = RunId(approve.run);
    let task = approve.task;
    let run = state.runs.get_mut(id).ok_or(Refusal::UnknownRun { run: id })?;
    let of = run.tasks.get(task as usize).ok_or(Refusal::UnknownTask { run: id, task })?;
    let spec = &run.spec.tasks[task as usize];
    let on = format!("{id}/{}", spec.name);
    if of.approved.is_some() {
        return Ok(Answer::Done);
    }
    if !run.awaits_approval(task) {
        return Err(Refusal::NotAwaitingApproval { task: on });
    }
    let because = approve.because.clone().unwrap_or_default();
    let of = &mut run.tasks[task as usize];
    if let Some(timer) = timers::approval(state.level, (id, task), of, spec) {
        state.timers.clear(&timer);
    }
    of.approved = Some(Arc::new(Cause::from(because.clone())));
    // Its timeouts begin anew.
    for timer in of.ready_ms.take().into_iter().flat_map(|ms| timers::deadlines(spec, ms, id, task))
    {
        state.timers.clear(&timer);
    }
    run.graph.iter_mut().for_each(|graph| graph.reconsider(task, None));
    context.unsettled.insert(id);
    context.record_change(Change::new(Action::Approve, on, &because, approve.from.as_ref()));
    Ok(Answer::Done)
}
