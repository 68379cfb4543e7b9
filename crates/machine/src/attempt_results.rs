//! Accepts or refuses what an attempt has written for other tasks.

use std::sync::Arc;

use model::{ItemList, Outcome, Rare, Results, Runner, TaskPosition, TaskState};

use crate::record::{LEVEL_ATTRIBUTES, LEVEL_GRAPHS};
use crate::run::Run;

/// Artifacts that another task needs count towards the results of their run with three times their size
/// in an assignment, so that all of them fit into one. That is this plus the name of their task.
const ARTIFACTS_BYTES: usize = 55;

/// Counts the results of an attempt, or replaces them with the reason why they cannot be used, which
/// makes the attempt a failure. Returns its list, if it has succeeded and another task needs one.
pub(crate) fn accept(
    run: &mut Run,
    task: TaskPosition,
    level: u32,
    outcome: &mut Outcome,
) -> Option<ItemList> {
    if level < LEVEL_GRAPHS {
        outcome.results = Rare::default();
        return None;
    }
    if outcome.is_checkpointed() {
        // Only the last attempt of an element has results.
        let checkpoint = outcome.results.checkpoint.take();
        outcome.results = Results { checkpoint, ..Results::default() }.into();
        return None;
    }
    if level < LEVEL_ATTRIBUTES && outcome.results.artifacts.is_some() {
        outcome.results.artifacts.iter_mut().for_each(|artifacts| artifacts.attributes = None);
        outcome.results.left_out.clear();
    }
    let spec = &run.spec.tasks[task as usize];
    let succeeded =
        |outcome: &Outcome| outcome.state(&spec.success_codes) == Some(TaskState::Succeeded);
    let owes_artifacts = !spec.files.artifacts.is_empty() && spec.runner == Runner::Process;
    if owes_artifacts && outcome.results.artifacts.is_none() && succeeded(outcome) {
        outcome.results = Results::refused("its node has lost its artifacts").into();
    }
    let is_kept = outcome.results.artifacts.is_some() && is_needed(run, task);
    let kept_bytes = usize::from(is_kept) * 3 * (ARTIFACTS_BYTES + spec.name.len());
    let bytes = run.results_bytes + (outcome.results.bytes() + kept_bytes) as u64;
    if bytes > Results::RUN_BYTES_MAX {
        outcome.results =
            Results::refused("the results of its run would have more than 16 MiB together").into();
        return None;
    }
    run.results_bytes = bytes;
    let graph = run.graph.as_ref()?;
    if !succeeded(outcome) || !graph.topology.writes_items(&run.spec, task) {
        return None;
    }
    let written = outcome
        .results
        .items
        .clone()
        .ok_or_else(|| "its node is too old to take a list from it".to_owned());
    written
        .and_then(ItemList::parse)
        .map_err(|fault| outcome.results = Results::refused(fault).into())
        .ok()
}

/// Keeps what other tasks will read of the last attempt of an element.
pub(crate) fn keep(
    run: &mut Run,
    (task, ordinal): (TaskPosition, u32),
    outcome: &Outcome,
    list: Option<ItemList>,
) {
    let is_read = run.graph.as_ref().is_some_and(|graph| graph.topology.is_read(task));
    let result = outcome.results.result.clone().filter(|_| is_read);
    let artifacts = outcome.results.artifacts.filter(|_| is_needed(run, task));
    if result.is_some() || list.is_some() || artifacts.is_some() {
        let kept = run.tasks[task as usize].results.get_or_insert_default();
        kept.results.extend(result.map(|result| (ordinal, result)));
        kept.add_artifacts(ordinal, artifacts);
        kept.list = list.map(Arc::new);
    }
}

fn is_needed(run: &Run, task: TaskPosition) -> bool {
    run.graph.as_ref().is_some_and(|graph| !graph.topology.children(task).is_empty())
}
