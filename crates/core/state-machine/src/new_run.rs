//! Creates runs: for a submitted job, a tick or an alert.

use std::sync::Arc;

use model::job::slurm::ElementNumbers;
use model::{JobSpec, Pull, RunId, level};

use crate::context::Context;
use crate::event::Event;
use crate::run::Run;
use crate::runs::StoredRun;
use crate::state::{RunIndexEntry, State};
use crate::{each_node, timers};

/// Creates a run of a registered job that the cluster starts itself.
pub(crate) fn create(state: &mut State, context: &mut Context, spec: JobSpec) -> RunId {
    let encoded = proto::encode_job(&spec);
    let run = Run::new(Arc::new(spec), context.now_ms);
    insert(state, context, run.expect("its definition was checked when it was applied"), &encoded)
}

/// Gives a run the next number. `encoded` is its job, which is all that an untouched run needs.
pub(crate) fn insert(
    state: &mut State,
    context: &mut Context,
    mut run: Run,
    encoded: &[u8],
) -> RunId {
    let mut is_changed = state.sharing.limit_time(&mut run.spec, context.level);
    if let Some(bound) = state.sharing.with_bound_memory(&run.spec) {
        run.spec = Arc::new(bound);
        is_changed = true;
    }
    if context.level >= level::PINNED_IMAGES {
        // Any of these tasks may resolve the name for the others, so none may settle for an old image.
        for position in run.spec.tasks_sharing_a_pull() {
            Arc::make_mut(&mut run.spec).tasks[position as usize].container.pull = Pull::Always;
            is_changed = true;
        }
    }
    let changed = is_changed.then(|| proto::encode_job(&run.spec));
    let encoded = changed.as_deref().unwrap_or(encoded);
    let id = RunId(state.last_run.0 + 1);
    state.last_run = ElementNumbers::of(id, &run.spec).map_or(id, |numbers| RunId(numbers.last()));
    if run.graph.is_none() {
        for (at, task) in
            run.spec.tasks.iter().enumerate().filter(|(_, task)| task.each_node.is_some())
        {
            run.tasks[at].absence_ms = each_node::first_check_ms(state, context, task);
        }
    }
    for timer in timers::of_run(state.level, id, &run) {
        state.timers.set(timer);
    }
    context.events.push(Event::RunCreated { run: id });
    context.unsettled.extend(run.graph.as_ref().map(|_| id));
    if context.level >= level::GUESSES {
        state.sharing.run_times.begin_run(id, &run.spec);
    }
    let index_entry = RunIndexEntry::new(&run);
    let has_nodes = run.spec.tasks.iter().any(|task| task.each_node.is_some());
    if run.graph.is_none() && run.rerun_of.is_none() && !has_nodes {
        state.insert_run(id, StoredRun::fresh(context.now_ms, encoded), &index_entry);
        state.runs.set_latest(id, run);
    } else {
        state.insert_run(id, StoredRun::touched_from(run, encoded), &index_entry);
    }
    crate::avoidance::begin_run(state, context, id);
    id
}
