//! `HoldRun` and `ReleaseRun`: keep the waiting elements of a run from being placed, until it is
//! released.

use std::sync::Arc;

use model::{Cause, RunId};
use proto::record::{HoldRun, ReleaseRun};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::state::State;
use crate::withdrawal;

/// Holds a run. Holding it again replaces the reason.
pub(crate) fn hold(
    state: &mut State,
    context: &mut Context,
    hold: &HoldRun,
) -> Result<Answer, Refusal> {
    let id = RunId(hold.run);
    let run = state.run_mut(id).ok_or(Refusal::UnknownRun { run: id })?;
    let because = hold.because.clone().unwrap_or_default();
    run.held = Some(Arc::new(Cause::from(because.clone())));
    let running = run.tasks.iter().flat_map(|task| task.live.values());
    let running = running.filter(|live| live.started_us > 0).count() as u64;
    let left = run.tasks.iter().map(|task| task.unfinished()).sum::<u64>();
    state.update_queue_of_run(id);
    withdrawal::of_run(state, context, id);
    state.runs.note_held(id);
    context.record_change(Change::new(Action::Hold, id.to_string(), &because, hold.from.as_ref()));
    Ok(Answer::Held(proto::peer::Held { waiting: left - running, running }))
}

pub(crate) fn release(
    state: &mut State,
    context: &mut Context,
    release: &ReleaseRun,
) -> Result<Answer, Refusal> {
    let id = RunId(release.run);
    let run = state.run_mut(id).ok_or(Refusal::UnknownRun { run: id })?;
    if run.held.take().is_none() {
        return Ok(Answer::Released { was_held: false });
    }
    state.update_queue_of_run(id);
    let because = release.because.clone().unwrap_or_default();
    let change = Change::new(Action::Release, id.to_string(), &because, release.from.as_ref());
    context.record_change(change);
    Ok(Answer::Released { was_held: true })
}
