//! The planner: decides which queued elements start on which nodes.
//!
//! Start reading at `PlanBuilder::run_phases` in `phases.rs`. `docs/planner.md` defines the terms
//! and follows an example through the code.
//!
//! ```text
//!  phases ──> order          which task has the next turn?
//!     ├─────> place          start its elements, on the nodes that `policies` choose
//!     └─────> waiting        if the task cannot start:
//!               ├─> make_room    preempt other attempts, or ask pools for machines
//!               ├─> forecast     when and where could the task start?
//!               ├─> reserve      keep capacity, quota and locks for the task
//!               └─> explain      describe these decisions for `windlass why`
//! ```
//!
//! The cost of a plan depends on the number of shapes and of placed elements, not on the length of
//! the queue. Queued tasks with the same priority, owner and requirements have the same *shape*. If
//! one task does not fit, the plan skips all tasks with that shape.
//!
//! A plan is only a proposal: the planner never changes the state, and the state machine checks
//! every placement again. Pools, `windlass why` and `windlass plan` call the planner too, so that
//! the scheduling rules exist only once.

// The planner's input and output types.
mod input;
mod output;

// The control flow of a plan.
mod phases;
mod waiting;

// The steps of planning one task.
mod explain;
mod forecast;
mod make_room;
mod order;
mod place;
mod policies;
mod reserve;

// The data that the planning steps share.
mod capacity;
pub mod estimate;
mod nodes;
mod request;

// The search for elements that are stuck on a busy node. The leader runs it between plans.
mod parked;

use state_machine::State;

pub use explain::quota_and_lock_obstacles;
pub use input::{Backfill, NodeAvailability, PlacementInput};
pub use make_room::{Needs, Supply};
pub use order::standing;
pub use output::{Expected, Obstacle, Plan};
pub use parked::parked;
pub use reserve::RESERVATIONS_MAX;

use capacity::Candidates;
use make_room::ScaleUp;
use nodes::NodeIndex;
use phases::PlanBuilder;
use place::Draft;

/// Makes plans, and caches an index of the nodes between them. The cache only saves time: the
/// result always equals that of [`plan`].
#[derive(Debug, Default)]
pub struct Planner {
    nodes: NodeIndex,
}

impl Planner {
    /// Plans the queued tasks of `state` on the nodes of `input`.
    pub fn plan(&mut self, state: &State, input: &PlacementInput) -> Plan {
        let mut builder = PlanBuilder::new(self.empty_draft(state, input), None);
        builder.run_phases();
        builder.into_plan()
    }

    fn empty_draft<'a>(&'a mut self, state: &'a State, input: &'a PlacementInput) -> Draft<'a> {
        self.nodes.sync(state, input);
        Draft::new(Candidates::new(&mut self.nodes, state, input), input)
    }
}

/// Plans the queued tasks of `state` on the nodes of `input`, without a cached index of the nodes.
pub fn plan(state: &State, input: &PlacementInput) -> Plan {
    Planner::default().plan(state, input)
}

/// Returns the machines that pools should start or keep for the queued tasks. Pools are tried in
/// the order of `supplies`.
pub fn needs(state: &State, input: &PlacementInput, supplies: Vec<Supply>) -> Needs {
    if state.queue().is_empty() || supplies.is_empty() {
        return Needs::default();
    }

    let mut planner = Planner::default();
    let mut draft = planner.empty_draft(state, input);
    // This plan is never committed, so it may place any number of elements.
    draft.element_budget = u64::MAX;

    let mut builder = PlanBuilder::new(draft, Some(ScaleUp::new(supplies)));
    builder.run_phases();
    builder.into_needs()
}
