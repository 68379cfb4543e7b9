//! Plans which element runs on which node, for one view of the state.
//!
//! Tasks of the same shape are interchangeable. When the first one does not fit, the plan skips the
//! whole shape, so its cost depends on the number of shapes and of placed elements, not on how many
//! tasks wait.
//!
//! ```text
//!  builder ──> turns     who goes next: priority, then owners by their standing, then age
//!     ├──────> picks     `limits`: locks and quotas; then a policy, each in a file of its own, or `gang`
//!     ├──────> loans     children on the CPUs of their parents
//!     └──────> waiting   for a task that cannot start: preemption, machines, a reservation. It leaves
//!                        `holds` on nodes and claims on `limits`, each with a `gate` that says who may pass
//! ```
//!
//! The planner keeps an index of the nodes between plans. A plan therefore costs what it places and
//! what has changed since the last one, not the number of nodes.
//!
//! This is the only answer to "may it start, and if not, why": pools, `why` and `plan` ask it too.
//!
//! A plan is only a proposal: the state machine checks every pick again when it is committed. Planning
//! runs outside the control task, on a view of the state, and looks at a bounded number of tasks.

mod capacity;
pub mod estimate;
mod explain;
mod forecast;
mod input;
mod make_room;
mod nodes;
mod order;
mod parked;
mod phases;
mod place;
mod policies;
mod request;
mod reserve;
mod waiting;

use state_machine::State;

use capacity::candidates::Candidates;
pub use estimate as guess;
pub use input::{Backfill, Expected, NodeAvailability, Obstacle, PlacementInput, Plan};
use nodes::index::Nodes;
pub use order::standing;
pub use parked::parked;
use phases::PlanBuilder;
use place::draft::Picks;
use waiting::Growth;
pub use waiting::{Needs, RESERVATIONS_MAX, Supply, limits_in_the_way};

/// Makes plans. The index it keeps between them only saves work: the result is always that of
/// [`plan`].
#[derive(Debug, Default)]
pub struct Planner {
    nodes: Nodes,
}

impl Planner {
    /// Plans for `state` on the nodes of `input`.
    pub fn plan(&mut self, state: &State, input: &PlacementInput) -> Plan {
        PlanBuilder::new(self.picks(state, input), None).plan()
    }

    fn picks<'a>(&'a mut self, state: &'a State, input: &'a PlacementInput) -> Picks<'a> {
        self.nodes.sync(state, input);
        Picks::new(Candidates::new(&mut self.nodes, state, input), input)
    }
}

/// Plans for `state` on the nodes of `input`, without an index from earlier plans.
pub fn plan(state: &State, input: &PlacementInput) -> Plan {
    Planner::default().plan(state, input)
}

/// The machines that would get work if pools started them. The first of `supplies` that suits a task is used first.
pub fn needs(state: &State, input: &PlacementInput, supplies: Vec<Supply>) -> Needs {
    if state.queue().is_empty() || supplies.is_empty() {
        return Needs::default();
    }
    let mut planner = Planner::default();
    let mut picks = planner.picks(state, input);
    // No command has to hold all these elements.
    picks.left = u64::MAX;
    PlanBuilder::new(picks, Some(Growth::new(supplies))).needs()
}
