//! `SetNodeCondition`: records that a node is degraded, or healthy again.
//!
//! A degraded node gets none of the work that its faults keep away, and is asked to return what it
//! has not started of that. This command must never stop an attempt that runs.

use model::{NodeId, level};
use proto::record::SetNodeCondition;

use super::node_in_epoch;
use crate::answer::{Answer, Refusal};
use crate::context::Context;
use crate::event::Event;
use crate::state::State;
use crate::{drain, unmet_needs, withdrawal};

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    set: &SetNodeCondition,
) -> Result<Answer, Refusal> {
    let node = node_in_epoch(state, &set.node_id, set.epoch)?;
    set_degraded(state, context, node, &set.degraded);
    set_unmet_needs(state, context, node, &set.unmet_needs);
    context.reboots_to_review.insert(node);

    let unmet_needs = state.node(node).map_or(&[][..], |node| &node.unmet_needs);
    if !set.degraded.is_empty() || !unmet_needs.is_empty() {
        let attempts = drain::attempts(state, node, |task, live| {
            let is_kept_away =
                !set.degraded.is_empty() || unmet_needs.iter().any(|need| need.includes(task));
            is_kept_away && withdrawal::may_withdraw(live)
        });
        if !attempts.is_empty() {
            context.events.push(Event::Withdraw { node, attempts });
        }
    }
    Ok(Answer::Done)
}

/// Stores why a node is degraded. `why` is empty if it is healthy.
pub(super) fn set_degraded(state: &mut State, context: &Context, node: NodeId, why: &str) {
    let Some(node) = state.node_mut(node) else { return };
    if context.level >= level::NODE_CONDITIONS {
        node.degraded = (!why.is_empty()).then(|| why.to_owned());
    }
    node.note_condition(context);
}

/// Stores the directories and the engine that a node cannot provide.
pub(super) fn set_unmet_needs(
    state: &mut State,
    context: &Context,
    node: NodeId,
    needs: &[String],
) {
    if context.level >= level::SAFE_DEFAULTS {
        state.set_reported_needs(node, unmet_needs::read(needs));
    }
}
