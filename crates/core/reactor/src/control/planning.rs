//! When the control part asks for a plan, and what it does with one.

use state_machine::Node;

use super::batch::Origin;
use super::{Control, Effect};
use crate::Now;
use crate::placement::{self, Plan};

/// The pause between two looks for elements that are stuck on their nodes, in milliseconds.
const PARKED_LOOK_MS: u64 = 1_000;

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
        if self.plan_pace.held_until_ms(now.steady_ms).is_some() {
            return;
        }
        self.needs_plan = false;
        if self.state.queue().is_empty() {
            return;
        }
        let placement_input = self.sessions.placement_input(now, &self.placement);
        // Even if all nodes are degraded, a plan has to reject the tasks that must not wait.
        let is_in_service =
            |node: &Node| node.takes_work() || node.is_degraded() || node.reboot.is_some();
        if !placement_input.nodes.keys().filter_map(|id| self.state.node(*id)).any(is_in_service)
            && !self.state.queue().has_task_for_drained_nodes()
        {
            return;
        }
        self.planning = self.leader;
        self.plan_pace.note_plan(now.steady_ms);
        effects.push(Effect::Plan { state: self.state.clone(), placement_input });
    }

    /// Has the next look follow if any element waits on its node.
    pub(super) fn look_for_parked(&mut self, now: Now) {
        let is_any = self.state.nodes().values().any(|node| node.prefetched > 0);
        self.parked_look_ms = is_any.then_some(now.steady_ms + PARKED_LOOK_MS);
    }

    /// The same without a look at all nodes, after these events.
    pub(super) fn watch_prefetched(&mut self, now: Now, events: &[state_machine::Event]) {
        let waits = |event: &state_machine::Event| matches!(event, state_machine::Event::Assigned { node, .. } if self.state.node(*node).is_some_and(|node| node.prefetched > 0));
        if self.parked_look_ms.is_none() && events.iter().any(waits) {
            self.parked_look_ms = Some(now.steady_ms + PARKED_LOOK_MS);
        }
    }

    /// Asks nodes to return what is stuck there. That needs no command: it counts once a node reports it.
    pub(super) fn take_back_parked(&mut self, now: Now, time_ms: u64, effects: &mut Vec<Effect>) {
        if self.parked_look_ms.is_none_or(|at_ms| at_ms > now.steady_ms) {
            return;
        }
        let parked = placement::parked(&self.state, time_ms).into_iter();
        let events: Vec<_> = parked
            .map(|(node, attempts)| state_machine::Event::Withdraw { node, attempts })
            .collect();
        self.sessions.events(now, &self.state, &events, effects);
        self.look_for_parked(now);
    }

    pub(super) fn planned(&mut self, plan: Plan) {
        if self.planning.take() != self.leader {
            self.needs_plan = true;
            return; // Leadership has changed, so the plan may be for an old state.
        }
        self.plan_again_ms = plan.replan_at_ms;
        if plan.is_empty() || self.closing || self.placement_paused {
            return;
        }
        self.placement.turn = plan.turn;
        for command in plan.commands() {
            let _ = self.batcher.push(Origin::Plan, command);
        }
    }
}
