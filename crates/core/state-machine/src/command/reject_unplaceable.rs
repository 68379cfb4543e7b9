//! `RejectUnplaceable`: ends elements that no node has room for and whose job does not want them to
//! wait.
//!
//! The leader has determined that there is no room. This only checks that the job asks for it and
//! that the elements are still waiting for their first node.

use std::sync::Arc;

use model::{Actor, Cause, RangeSet, RunId, TaskState, WhenFull};
use proto::record::RejectUnplaceable;

use crate::answer::{Answer, Refusal};
use crate::context::Context;
use crate::end;
use crate::state::State;
use crate::termination::{self, Termination};

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    reject: &RejectUnplaceable,
) -> Result<Answer, Refusal> {
    let run_id = RunId(reject.run);
    let position = reject.task;
    let run = state.runs.get(run_id).ok_or(Refusal::UnknownRun { run: run_id })?;
    let unknown = Refusal::UnknownTask { run: run_id, task: position };
    let spec = run.spec.tasks.get(position as usize).ok_or(unknown)?;
    if spec.placement.when_full != WhenFull::Fail {
        return Err(proto::InvalidField("when_full").into());
    }

    // Only queued elements that have never had an attempt are rejected.
    let task = &run.tasks[position as usize];
    let mut wanted = RangeSet::new();
    for range in proto::element_ranges(&reject.ordinals).filter(|range| !range.is_empty()) {
        wanted.extend_from(&task.queued, range.clone());
        task.retry_state.range(range).for_each(|(ordinal, _)| _ = wanted.remove(*ordinal));
    }

    let termination = Termination {
        run: run_id,
        task: position,
        wanted: &wanted,
        state: TaskState::Dead,
        stop: None,
        because: &Arc::new(Cause::new(Actor::Placement, "no node had room for it")),
        failure: (125, "dead: no node had room for it"),
    };
    let (count, _) = termination::terminate_elements(state, context, &termination);
    if count > 0 {
        termination::if_too_many_failed(state, context, run_id, position);
    }
    end::remove_run_if_ended(state, context, run_id);
    Ok(Answer::TurnedAway { count })
}
