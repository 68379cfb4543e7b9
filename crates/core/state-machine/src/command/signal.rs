//! `SignalElements` and `RequeueElements`: requests to attempts that are under way.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::outcome::signal_name;
use model::{
    Attempt, Cause, NodeId, RangeSet, RunId, SignalTarget, StopCause, TaskPosition, level,
};
use proto::InvalidField;
use proto::record::{Range, RequeueElements, SignalElements};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::event::Event;
use crate::state::State;
use crate::termination;

const KILL: u32 = 9;

pub(crate) fn signal(
    state: &State,
    context: &mut Context,
    command: &SignalElements,
) -> Result<Answer, Refusal> {
    let id = RunId(command.run);
    let task = command.task;
    let signal = command.signal;
    let cuts_grace = signal == KILL && context.level >= level::KILL_IN_GRACE;
    let (ordinals, name) = placed(state, id, task, &command.ordinals, cuts_grace)?;
    let run = state.run(id).ok_or(Refusal::UnknownRun { run: id })?;

    let first_only = run.spec.tasks[task as usize].gang.is_some_and(|gang| gang.first_only);
    let mut by_node: BTreeMap<(NodeId, SignalTarget), Vec<Attempt>> = BTreeMap::new();
    for ordinal in ordinals.iter() {
        // With `first_only`, the main process of the other members only holds their room, and a signal would kill it.
        let to = match SignalTarget::from(command.to()) {
            SignalTarget::Main if first_only && ordinal > 0 => continue,
            _ if first_only && ordinal > 0 => SignalTarget::Steps,
            to => to,
        };
        let Some(live) = run.tasks[task as usize].live.get(&ordinal) else { continue };
        let attempt = run.attempt(id, task, ordinal, live.number);
        by_node.entry((live.node, to)).or_default().push(attempt);
    }

    let count = by_node.values().map(|attempts| attempts.len() as u64).sum();
    for ((node, to), attempts) in by_node {
        context.events.push(Event::Signal { node, attempts, signal, to });
    }
    if count > 0 {
        let on = format!("{name} with {signal} ({})", signal_name(signal.cast_signed()));
        let because = command.because.clone().unwrap_or_default();
        context.record_change(Change::new(Action::Signal, on, &because, command.from.as_ref()));
    }
    Ok(Answer::Reached { count })
}

/// One member of a gang takes the others with it.
pub(crate) fn requeue(
    state: &mut State,
    context: &mut Context,
    command: &RequeueElements,
) -> Result<Answer, Refusal> {
    let id = RunId(command.run);
    let task = command.task;
    let (mut ordinals, name) = placed(state, id, task, &command.ordinals, false)?;
    let run = state.run(id).ok_or(Refusal::UnknownRun { run: id })?;
    let spec = &run.spec.tasks[task as usize];
    if spec.at_most_once {
        return Err(InvalidField("task").into());
    }
    if ordinals.is_empty() {
        return Ok(Answer::Reached { count: 0 });
    }
    if spec.gang.is_some() {
        ordinals = spec.ordinals(None);
    }
    drop(run);
    let asked = command.because.clone().unwrap_or_default();
    let because = Arc::new(Cause::from(asked.clone()));
    termination::interrupt(state, context, id, task, &ordinals, StopCause::Requeue, &because);
    context.record_change(Change::new(Action::Requeue, name, &asked, command.from.as_ref()));
    Ok(Answer::Reached { count: ordinals.len() })
}

/// The wanted elements that are placed, and their name in the audit log. Elements that are being stopped are only
/// included if `with_ending` is set.
fn placed(
    state: &State,
    id: RunId,
    task: TaskPosition,
    wanted: &[Range],
    with_ending: bool,
) -> Result<(RangeSet, String), Refusal> {
    let run = state.run(id).ok_or(Refusal::UnknownRun { run: id })?;
    let spec = run.spec.tasks.get(task as usize).ok_or(Refusal::UnknownTask { run: id, task })?;

    let ranges = proto::element_ranges(wanted).filter(|range| !range.is_empty());
    let live = ranges.flat_map(|range| run.tasks[task as usize].live.range(range));
    let live = live
        .filter(|(_, live)| (with_ending || !live.is_being_ended()) && live.succeeded.is_none());
    let ordinals: RangeSet = live.map(|(ordinal, _)| *ordinal).collect();

    let mut name = format!("{id}/{}", spec.name);
    if spec.array.is_some()
        && ordinals.len() == 1
        && let Some(ordinal) = ordinals.first()
    {
        name += &format!("[{}]", spec.indices().index(ordinal));
    }
    Ok((ordinals, name))
}
