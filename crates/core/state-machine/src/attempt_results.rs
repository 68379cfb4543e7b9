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
    // Earlier versions cannot read it in history.
    if level < level::SAFE_DEFAULTS && outcome.usage.exit_after_request_ms > 0 {
        outcome.usage.exit_after_request_ms = 0;
    }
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

    let spec = &run.spec.tasks[task as usize];
    check_artifacts(spec, level, outcome);

    let run_bytes = run.results_bytes + counted_bytes(run, task, level, &outcome.results);
    if run_bytes > Results::RUN_BYTES_MAX {
        outcome.results =
            Results::refused("the results of its run would have more than 16 MiB together").into();
        return None;
    }
    // A snapshot of the cluster only looks for the results of runs that have counted any.
    run.results_bytes = run_bytes.max((outcome.results.bytes() > 0).into());

    let graph = run.graph.as_ref()?;
    if !has_succeeded(spec, outcome) || !graph.topology.writes_items(&run.spec, task) {
        return None;
    }
    let list = match outcome.results.items.clone() {
        Some(items) => ItemList::parse(items),
        None => Err("its node is too old to take a list from it".to_owned()),
    };
    match list.and_then(|list| with_fields(list, graph.topology.fan_outs(&run.spec, task))) {
        Ok(list) => Some(list),
        Err(fault) => {
            outcome.results = Results::refused(fault).into();
            None
        }
    }
}

/// Drops what this level does not store about artifacts, and fails a successful attempt whose artifacts are missing.
fn check_artifacts(spec: &TaskSpec, level: u32, outcome: &mut Outcome) {
    // A mutable access would allocate results for an attempt that has none.
    if level < level::ATTRIBUTES
        && let Some(mut artifacts) = outcome.results.artifacts
    {
        artifacts.attributes = None;
        outcome.results.artifacts = Some(artifacts);
        outcome.results.left_out.clear();
    }

    let expects_artifacts = !spec.files.artifacts.is_empty() && spec.runner == Runner::Process;
    if expects_artifacts && outcome.results.artifacts.is_none() && has_succeeded(spec, outcome) {
        outcome.results = Results::refused("its node has lost its artifacts").into();
    }

    // A missing artifact is only reported if the attempt has not failed for another reason.
    if level >= level::PLAIN_FAILURES
        && outcome.results.fault.starts_with(Results::MISSING_ARTIFACT)
    {
        let fault = std::mem::take(&mut outcome.results.fault);
        if has_succeeded(spec, outcome) {
            outcome.results.fault = fault;
        }
    }
}

/// How much the results of an attempt count towards the limit of its run.
fn counted_bytes(run: &Run, task: TaskPosition, level: u32, results: &Results) -> u64 {
    let mut bytes = results.bytes();
    if results.artifacts.is_some() && is_needed(run, task) {
        bytes += 3 * (ARTIFACTS_BYTES + run.spec.tasks[task as usize].name.len());
    }
    // A result that no task refers to is only stored in history.
    if let Some(result) = &results.result
        && level >= level::SWEEPS
        && !is_read(run, task)
    {
        bytes -= result.len();
    }
    bytes as u64
}

fn has_succeeded(spec: &TaskSpec, outcome: &Outcome) -> bool {
    outcome.state(&spec.success_codes) == Some(TaskState::Succeeded)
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
    task: TaskPosition,
    ordinal: u32,
    outcome: &Outcome,
    list: Option<ItemList>,
) {
    let result = match &outcome.results.result {
        Some(result) if is_read(run, task) => Some(result.clone()),
        _ => None,
    };
    let artifacts = match outcome.results.artifacts {
        Some(artifacts) if is_needed(run, task) => Some(artifacts),
        _ => None,
    };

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
