//! `PlanDrain`: plans a drain of a node, which a timer then begins.

use model::NodeId;
use proto::record::{DrainNode, PlanDrain};

use super::drain_node;
use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::drain::Ask;
use crate::node::PlannedDrain;
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    plan: &PlanDrain,
) -> Result<Answer, Refusal> {
    let node = NodeId::from_bytes(&plan.node_id).ok_or(proto::InvalidField("node_id"))?;
    let name = state.node(node).ok_or(Refusal::UnknownNode { node })?.name.clone();
    state.set_planned_drain(node, Some(plan.clone().into()));

    let because = plan.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::PlanDrain, name, &because, plan.from.as_ref()));
    Ok(Answer::Done)
}

/// Begins the planned drain of a node, whose time has come.
pub(crate) fn begin(state: &mut State, context: &mut Context, node: NodeId) {
    let Some(PlannedDrain { because, wait_ms, .. }) = state.set_planned_drain(node, None) else {
        return;
    };
    let because = Some(because.into());
    let drain = DrainNode { node_id: node.to_bytes(), wait_ms, because, ..DrainNode::default() };
    drain_node::drain(state, context, &drain, Ask::All).expect("the node had a planned drain");
}
