//! When the control part asks for a plan, and what it does with one.

use machine::Node;

use super::batch::Origin;
use super::{Control, Effect};
use crate::Now;
use crate::placement::Plan;

impl Control {
    /// Whether anything may be placed now.
    pub(super) fn may_place(&self) -> bool {
        !self.closing && !self.placement_paused && !self.state.is_recovering()
    }

    /// Requests a plan if it could place something.
    pub(super) fn plan(&mut self, now: Now, effects: &mut Vec<Effect>) {
        let may =
            self.leader.is_some() && self.caught_up && self.may_place() && self.planning.is_none();
        // The next plan waits until the last one is applied.
        if !may || !self.needs_plan || self.batcher.has_plan() {
            return;
        }
        self.needs_plan = false;
        if self.state.queue().is_empty() {
            return;
        }
        let placement_input = self.sessions.placement_input(now, &self.placement);
        let takes_work = |id| self.state.node(id).is_some_and(Node::takes_work);
        if !placement_input.nodes.keys().copied().any(takes_work) {
            return;
        }
        self.planning = self.leader;
        effects.push(Effect::Plan { state: self.state.clone(), placement_input });
    }

    pub(super) fn planned(&mut self, plan: Plan) {
        if self.planning.take() != self.leader {
            self.needs_plan = true;
            return; // Leadership has changed, so the plan may be for an old state.
        }
        self.plan_again_ms = plan.again_ms;
        if plan.is_empty() || self.closing || self.placement_paused {
            return;
        }
        self.placement.turn = plan.turn;
        for command in plan.commands() {
            let _ = self.batcher.push(Origin::Plan, command);
        }
    }
}
