//! Commits what a node reports about its health, so that all decisions find it in the state.
//!
//! A worker says that it takes no work with a limit of zero tasks.
//! That limit also keeps work away until the command is applied.

use proto::record::{SetNodeCondition, command::Kind};
use proto::session::Condition;
use state_machine::{Node, State};

use super::{Context, Session};
use crate::control::batch::{Batcher, Origin};

impl Session {
    pub(super) fn update_condition(&mut self, condition: Condition, context: &mut Context<'_>) {
        let former_fault = self.fault(context.state).to_owned();

        self.degraded = condition.degraded;
        self.leaving = condition.leaving;
        self.hello.load = condition.load;
        self.hello.pulls = condition.pulls;
        self.hello.unstored = condition.unstored;
        self.hello.crowding = condition.crowding;
        self.hello.forwarding = condition.forwarding;
        self.hello.enforcement.get_or_insert_default().engine = condition.engine;
        self.note_load(context.state);

        // A comparison with the state would miss a fault that ends before it is committed.
        if self.fault(context.state) != former_fault
            && let Some(batcher) = &mut context.batcher
        {
            self.propose_condition(context.state, batcher);
        }
    }

    /// Why the node takes no work, by its own report. Empty if it is healthy.
    pub(super) fn fault(&self, state: &State) -> &str {
        // A service that answers and takes no task is only full.
        let has_driver = state.node(self.node).is_some_and(Node::has_driver);
        let is_only_full = has_driver && self.degraded.is_empty();
        match &self.hello.crowding {
            Some(crowding) if crowding.tasks_max == 0 && !is_only_full => &crowding.why,
            _ => "",
        }
    }

    /// Whether the state agrees with the node's last report.
    pub(super) fn is_condition_committed(&self, state: &State) -> bool {
        let committed = state.node(self.node).and_then(|node| node.degraded.as_deref());
        committed.unwrap_or_default() == self.fault(state)
    }

    /// Does nothing before the registration, which includes the condition.
    pub(super) fn propose_condition(&self, state: &State, batcher: &mut Batcher) {
        let Some(epoch) = self.epoch else { return };
        let degraded = self.fault(state).to_owned();
        let set = SetNodeCondition { node_id: self.node.to_bytes(), epoch, degraded };
        let _ = batcher.push(Origin::Internal, Kind::SetNodeCondition(set));
    }
}
