//! Accepts or refuses what an attempt has written for other tasks.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::job::sweep::Values;
use model::{ItemList, Outcome, Rare, Results, Runner, TaskPosition, TaskSpec, TaskState, level};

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
    if level < level::GRAPHS {
        outcome.results = Rare::default();
        return None;
    }
    if outcome.is_checkpointed() {
        // Only the last attempt of an element has results.
        let checkpoint = outcome.results.checkpoint.take();
        outcome.results = Results { checkpoint, ..Results::default() }.into();
        return None;
    }
    if level < level::ATTRIBUTES && outcome.results.artifacts.is_some() {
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
    if level >= level::PLAIN_FAILURES
        && outcome.results.fault.starts_with(Results::MISSING_ARTIFACT)
    {
        let fault = std::mem::take(&mut outcome.results.fault);
        if succeeded(outcome) {
            outcome.results.fault = fault;
        }
    }
    let is_kept = outcome.results.artifacts.is_some() && is_needed(run, task);
    let kept_bytes = usize::from(is_kept) * 3 * (ARTIFACTS_BYTES + spec.name.len());
    // Only history gets a result that no task refers to.
    let unread =
        outcome.results.result.as_ref().filter(|_| level >= level::SWEEPS && !is_read(run, task));
    let counted = outcome.results.bytes() - unread.map_or(0, |result| result.len());
    let bytes = run.results_bytes + (counted + kept_bytes) as u64;
    if bytes > Results::RUN_BYTES_MAX {
        outcome.results =
            Results::refused("the results of its run would have more than 16 MiB together").into();
        return None;
    }
    // A snapshot of the cluster only looks for the results of runs that have counted any.
    run.results_bytes = bytes.max((outcome.results.bytes() > 0).into());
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
        .and_then(|list| with_fields(list, graph.topology.fan_outs(&run.spec, task)))
        .map_err(|fault| outcome.results = Results::refused(fault).into())
        .ok()
}

/// The list, if each of its items has the fields that these tasks name.
fn with_fields<'a>(
    list: ItemList,
    fan_outs: impl Iterator<Item = &'a TaskSpec>,
) -> Result<ItemList, String> {
    let fields = BTreeSet::from_iter(fan_outs.flat_map(|task| task.sweep.fields.iter().cloned()));
    let fields = Vec::from_iter(fields);
    for ordinal in (0..list.count()).take_while(|_| !fields.is_empty()) {
        let values = Values::of(list.get(ordinal).unwrap_or_default().as_bytes(), &fields);
        values.map_err(|problem| format!("item {} of its list {problem}", ordinal + 1))?;
    }
    Ok(list)
}

/// Keeps what other tasks will read of the last attempt of an element.
pub(crate) fn keep(
    run: &mut Run,
    (task, ordinal): (TaskPosition, u32),
    outcome: &Outcome,
    list: Option<ItemList>,
) {
    let result = outcome.results.result.clone().filter(|_| is_read(run, task));
    let artifacts = outcome.results.artifacts.filter(|_| is_needed(run, task));
    if result.is_some() || list.is_some() || artifacts.is_some() {
        let kept = run.tasks[task as usize].results.get_or_insert_default();
        kept.results.extend(result.map(|result| (ordinal, result)));
        kept.add_artifacts(ordinal, artifacts);
        kept.list = list.map(Arc::new);
    }
}

fn is_read(run: &Run, task: TaskPosition) -> bool {
    run.graph.as_ref().is_some_and(|graph| graph.topology.is_read(task))
}

fn is_needed(run: &Run, task: TaskPosition) -> bool {
    run.graph.as_ref().is_some_and(|graph| !graph.topology.children(task).is_empty())
}
