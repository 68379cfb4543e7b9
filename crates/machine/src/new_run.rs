//! Creates runs: for a submitted job, a tick or an alert.

use std::sync::Arc;

use model::{JobSpec, RunId};

use crate::context::Context;
use crate::event::Event;
use crate::run::{Run, TaskRun};
use crate::runs::StoredRun;
use crate::state::{RunIndexEntry, State};
use crate::timers;

/// Creates a run of a job that the cluster starts itself.
pub(crate) fn create(state: &mut State, context: &mut Context, spec: JobSpec) -> RunId {
    let encoded = proto::encode_job(&spec);
    fresh(state, context, Arc::new(spec), &encoded)
}

/// Creates a run all of whose elements wait. `encoded` is the same job as `spec`.
pub(crate) fn fresh(
    state: &mut State,
    context: &mut Context,
    spec: Arc<JobSpec>,
    encoded: &[u8],
) -> RunId {
    let id = next_id(state, context, &spec);
    state.insert_run(id, StoredRun::fresh(context.now_ms, encoded), &RunIndexEntry::fresh(&spec));
    state.runs.set_latest(id, Run::new(spec, context.now_ms));
    id
}

/// Creates a run that has taken over results of another.
pub(crate) fn touched(state: &mut State, context: &mut Context, run: Run) -> RunId {
    let id = next_id(state, context, &run.spec);
    let index_entry = RunIndexEntry::new(&run.spec, run.tasks.iter().map(TaskRun::waiting).sum());
    state.insert_run(id, StoredRun::touched(run), &index_entry);
    state.update_queue_of_run(id);
    id
}

/// Takes the next number, and sets the timers of the job.
fn next_id(state: &mut State, context: &mut Context, spec: &JobSpec) -> RunId {
    let run = RunId(state.last_run.0 + 1);
    state.last_run = run;
    for (task, position) in spec.tasks.iter().zip(0..) {
        timers::deadlines(task, context.now_ms, run, position)
            .for_each(|timer| state.timers.set(timer));
    }
    context.events.push(Event::RunCreated { run });
    run
}
