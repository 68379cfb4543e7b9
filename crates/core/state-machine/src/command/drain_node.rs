//! `DrainNode` and `ResumeNode`: take a node out of service and return it to service.

use model::NodeId;
use proto::record::{DrainNode, ResumeNode};

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::drain;
use crate::event::Event;
use crate::node::Drain;
use crate::state::State;
use crate::timers::Timer;

/// Drains a node. A second drain replaces the reason and the deadline, but attempts that are
/// already being stopped are still stopped.
pub(crate) fn drain(
    state: &mut State,
    context: &mut Context,
    drain: &DrainNode,
    ask: drain::Ask,
) -> Result<Answer, Refusal> {
    let node = NodeId::from_bytes(&drain.node_id).ok_or(proto::InvalidField("node_id"))?;
    let name = state.node_name(node).ok_or(Refusal::UnknownNode { node })?.to_owned();
    if drain.resent && state.drain(node).is_none() {
        return Ok(Answer::Draining);
    }

    let because = drain.because.clone().unwrap_or_default();
    // Without a worker part there are no tasks to wait for.
    let wait_ms = if state.node(node).is_some() { drain.wait_ms } else { None };
    let until_ms = wait_ms.map(|wait_ms| context.now_ms.saturating_add(wait_ms));
    let since_ms = clear_drain(state, node).map_or(context.now_ms, |before| before.since_ms);
    let new = Drain { because: because.clone().into(), since_ms, until_ms, stops: false };
    state.set_drain(node, Some(new));
    if let Some(entry) = state.node_mut(node) {
        entry.note_condition(context);
    }

    let at_once = wait_ms == Some(0);
    if !at_once && let Some(until_ms) = until_ms {
        state.timers.set(Timer::Drain { at_ms: until_ms, node });
    }
    if !drain.resent {
        context.events.push(Event::NodeDraining { node });
    }

    if at_once {
        drain::stop(state, context, node)
    } else {
        drain::begin(state, context, node, ask)
    }
    if !drain.resent {
        drain::report_if_drained(state, context, node);
        context.record_change(Change::new(Action::DrainNode, name, &because, drain.from.as_ref()));
    }
    Ok(Answer::Draining)
}

pub(crate) fn resume(
    state: &mut State,
    context: &mut Context,
    resume: &ResumeNode,
) -> Result<Answer, Refusal> {
    let node = NodeId::from_bytes(&resume.node_id).ok_or(proto::InvalidField("node_id"))?;
    let name = state.node_name(node).ok_or(Refusal::UnknownNode { node })?.to_owned();
    if state.members.is_revoked(node) {
        return Err(Refusal::NodeRevoked { node });
    }
    if let Some(pool) = state.pools.ending(node) {
        let why = "is ending this machine, and starts another one if work waits";
        return Err(Refusal::Pool { name: pool.spec.name.clone(), why: why.into() });
    }

    let was_planned = state.set_planned_drain(node, None).is_some();
    let was_drained = clear_drain(state, node).is_some();
    if was_drained {
        if let Some(entry) = state.node_mut(node) {
            entry.note_condition(context);
        }
        context.events.push(Event::NodeResumed { node });
    }
    if was_drained || was_planned {
        let because = resume.because.clone().unwrap_or_default();
        let from = resume.from.as_ref();
        context.record_change(Change::new(Action::ResumeNode, name, &because, from));
    }
    Ok(Answer::Resumed { was_drained })
}

/// Removes a node's drain and its timer.
pub(super) fn clear_drain(state: &mut State, node: NodeId) -> Option<Drain> {
    let drain = state.set_drain(node, None)?;
    if !drain.stops
        && let Some(until_ms) = drain.until_ms
    {
        state.timers.clear(&Timer::Drain { at_ms: until_ms, node });
    }
    Some(drain)
}
