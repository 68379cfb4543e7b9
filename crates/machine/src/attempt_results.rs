//! Accepts or refuses what an attempt has written for other tasks.

use std::sync::Arc;

use model::{ItemList, Outcome, Rare, Results, TaskPosition, TaskState};

use crate::record::LEVEL_GRAPHS;
use crate::run::Run;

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
    let bytes = run.results_bytes + outcome.results.bytes() as u64;
    if bytes > Results::RUN_BYTES_MAX {
        outcome.results =
            Results::refused("the results of its run would have more than 16 MiB together").into();
        return None;
    }
    run.results_bytes = bytes;
    let graph = run.graph.as_ref()?;
    let succeeded =
        outcome.state(&run.spec.tasks[task as usize].success_codes) == Some(TaskState::Succeeded);
    if !succeeded || !graph.topology.writes_items(&run.spec, task) {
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
    if result.is_some() || list.is_some() {
        let kept = run.tasks[task as usize].results.get_or_insert_default();
        kept.results.extend(result.map(|result| (ordinal, result)));
        kept.list = list.map(Arc::new);
    }
}
