//! Commits what a node reports about its health, so that all decisions find it in the state.
//!
//! The state has only why a node takes no work, and which needs of tasks it cannot meet. Until the
//! first is applied, the session keeps work away.

use proto::record::{SetNodeCondition, command::Kind};
use proto::session::Condition;
use state_machine::{Node, State};

use super::{Context, Session};
use crate::control::batch::{Batcher, Origin};

impl Session {
    pub(super) fn update_condition(&mut self, condition: Condition, context: &mut Context<'_>) {
        let former_reason = self.condition.why_no_work();
        let former_needs = self.condition.unmet_needs();

        self.condition = proto::node_condition(
            &condition.faults,
            &condition.degraded,
            condition.crowding.as_ref(),
        );
        self.leaving = condition.leaving;
        self.hello.load = condition.load;
        self.hello.pulls = condition.pulls;
        self.hello.unstored = condition.unstored;
        self.hello.crowding = condition.crowding;
        self.hello.forwarding = condition.forwarding;
        self.hello.enforcement.get_or_insert_default().engine = condition.engine;
        self.note_load(context.state);

        // A comparison with the state would miss a fault that ends before it is committed.
        let has_changed = self.condition.why_no_work() != former_reason
            || self.condition.unmet_needs() != former_needs;
        if has_changed && let Some(batcher) = &mut context.batcher {
            self.propose_condition(batcher);
        }
    }

    /// Whether the state agrees with the node's last report.
    pub(super) fn is_condition_committed(&self, state: &State) -> bool {
        let committed = state.node(self.node).and_then(|node| node.degraded.as_deref());
        let needs = state.node(self.node).map(Node::reported_needs).unwrap_or_default();
        committed == self.condition.why_no_work().as_deref()
            && needs == self.condition.unmet_needs()
    }

    /// What the node cannot provide, as records have it.
    pub(super) fn unmet_needs(&self) -> Vec<String> {
        self.condition.unmet_needs().iter().map(ToString::to_string).collect()
    }

    /// Does nothing before the registration, which includes the condition.
    pub(super) fn propose_condition(&self, batcher: &mut Batcher) {
        let Some(epoch) = self.epoch else { return };
        let degraded = self.condition.why_no_work().unwrap_or_default();
        let unmet_needs = self.unmet_needs();
        let set = SetNodeCondition { node_id: self.node.to_bytes(), epoch, degraded, unmet_needs };
        let _ = batcher.push(Origin::Internal, Kind::SetNodeCondition(set));
    }
}
