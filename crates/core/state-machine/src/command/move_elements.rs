//! `MoveElements`: asks attempts for a checkpoint, from which their elements continue elsewhere.
//!
//! No room is kept on the new node, since a task may take any time to answer.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Attempt, Cause, NodeId, RunId, StopCause};
use proto::InvalidField;
use proto::record::MoveElements;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::event::Event;
use crate::run::Progress;
use crate::state::State;

/// Stops attempts with a checkpoint, so that they can move. A second move replaces the reason and the node.
pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    command: &MoveElements,
) -> Result<Answer, Refusal> {
    let id = RunId(command.run);
    let task = command.task;
    let (to, to_name) = if command.node_id.is_empty() {
        (None, String::new())
    } else {
        let node = NodeId::from_bytes(&command.node_id).ok_or(InvalidField("node_id"))?;
        let name = state.node_name(node).ok_or(Refusal::UnknownNode { node })?;
        (Some(node), format!(" to {name}"))
    };

    let run = state.run_mut(id).ok_or(Refusal::UnknownRun { run: id })?;
    let job = run.spec.clone();
    let spec = job.tasks.get(task as usize).ok_or(Refusal::UnknownTask { run: id, task })?;
    if spec.checkpoint.is_none() {
        return Err(InvalidField("task").into());
    }

    let asked = command.because.clone().unwrap_or_default();
    let because = Arc::new(Cause::from(asked.clone()));
    let mut by_node: BTreeMap<NodeId, Vec<Attempt>> = BTreeMap::new();
    for range in proto::element_ranges(&command.ordinals).filter(|range| !range.is_empty()) {
        let live = run.tasks[task as usize].live.range(range);
        let moving = live.filter(|(_, live)| live.may_move(to)).map(|(ordinal, _)| *ordinal);
        for ordinal in moving.collect::<Vec<_>>() {
            let task_run = &mut run.tasks[task as usize];
            let progress = Progress { moves_to: to, ..task_run.progress.get(ordinal) };
            task_run.progress.set(ordinal, progress);

            let Some(live) = task_run.live.get_mut(&ordinal) else { continue };
            live.stop = Some((StopCause::Checkpoint, because.clone()));
            let node = live.node;
            let number = live.number;
            by_node.entry(node).or_default().push(run.attempt(id, task, ordinal, number));
        }
    }

    let count = by_node.values().map(|attempts| attempts.len() as u64).sum();
    for (node, attempts) in by_node {
        context.events.push(Event::Stop { node, attempts, cause: StopCause::Checkpoint });
    }
    if count > 0 {
        let on = format!("{id}/{}{to_name}", spec.name);
        context.record_change(Change::new(Action::Move, on, &asked, command.from.as_ref()));
    }
    Ok(Answer::Reached { count })
}
