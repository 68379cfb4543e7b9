//! Connects a new run with the runs that it waits for, and with the task that has submitted it.

use std::collections::BTreeSet;

use model::{After, JobSpec, Parent, RunId};
use proto::record::EndedRun;

use crate::answer::Refusal;
use crate::run::{Child, Children, Run};
use crate::state::State;

/// Tells a new run how those runs have ended that are no longer in the state. Only history knows
/// that, so the node has looked it up.
pub(crate) fn note_after(state: &State, run: &mut Run, ended: &[EndedRun]) -> Result<(), Refusal> {
    let Some(graph) = &mut run.graph else { return Ok(()) };
    for after in run.spec.graph.after.iter().filter(|after| !state.runs.contains(after.run)) {
        let end = ended
            .iter()
            .find(|ended| ended.run == after.run.0)
            .and_then(|ended| ended.end.parse().ok());
        graph.after.insert(after.run, end.ok_or(Refusal::UnknownRun { run: after.run })?);
    }
    Ok(())
}

/// The child that an earlier attempt has submitted, if this is the same one again. Otherwise it
/// checks that the parent may have one more.
pub(crate) fn find_child(
    state: &mut State,
    run: &mut Run,
    digest: &[u8],
) -> Result<Option<RunId>, Refusal> {
    let Some(parent) = run.spec.graph.parent else { return Ok(None) };
    let element = parent.attempt.element;
    let (ordinal, live) = state.current_attempt(parent).ok_or(Refusal::ParentEnded)?;
    let is_stopping = live.is_being_ended();
    // A parent ends only after its children.
    if depends_on(state, &run.spec.graph.after, element.run) {
        return Err(Refusal::WaitsForParent);
    }
    let graph = state.run_mut(element.run).and_then(|parent_run| parent_run.graph.as_mut());
    let graph = graph.ok_or(Refusal::ParentEnded)?;
    if is_stopping {
        return Err(Refusal::ParentEnded);
    }

    if let Some(found) =
        graph.children.find_again(element.task, ordinal, &child(&run.spec, parent, digest))
    {
        return Ok(Some(found));
    }

    if graph.depth >= Children::DEPTH_MAX {
        return Err(Refusal::Full { what: "runs above this child (32)" });
    }
    if graph.children.all().len() >= Children::MAX {
        return Err(Refusal::Full { what: "children of this run (100,000)" });
    }
    if let Some(child_graph) = &mut run.graph {
        child_graph.depth = graph.depth + 1;
    }
    Ok(None)
}

/// Adds a new run to the children of its parent, if it has one.
pub(crate) fn add_child(
    state: &mut State,
    id: RunId,
    spec: &JobSpec,
    digest: &[u8],
    is_awaited: bool,
) {
    let Some(parent) = spec.graph.parent else { return };
    let Some((ordinal, _)) = state.current_attempt(parent) else { return };
    let element = parent.attempt.element;
    let added = Child { is_awaited, ..child(spec, parent, digest) };
    state.set_child(element.run, (element.task, ordinal, id), added);
}

fn child(spec: &JobSpec, parent: Parent, digest: &[u8]) -> Child {
    let name = spec.name.as_str().into();
    Child {
        attempt: parent.attempt.number,
        name,
        digest: digest.into(),
        state: None,
        is_in_checkpoint: false,
        failed_below: None,
        is_awaited: false,
    }
}

/// Whether one of the awaited runs is `target`, or cannot end before it.
pub(crate) fn depends_on(state: &State, awaited: &[After], target: RunId) -> bool {
    let mut next: Vec<RunId> = awaited.iter().map(|after| after.run).collect();
    let mut seen = BTreeSet::new();
    while let Some(id) = next.pop() {
        if id == target {
            return true;
        }
        let Some(run) = state.runs.get_if_decoded(id) else { continue };
        if !seen.insert(id) {
            continue;
        }

        next.extend(run.spec.graph.after.iter().map(|after| after.run));
        next.extend(
            run.graph.iter().flat_map(|graph| graph.children.live()).map(|(.., child)| child),
        );
    }
    false
}
