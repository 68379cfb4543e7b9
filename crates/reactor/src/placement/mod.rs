//! Plans which element runs on which node, for one view of the state.
//!
//! Tasks of the same shape are interchangeable. When the first one does not fit, the plan skips the
//! whole shape, so its cost depends on the number of shapes and of placed elements, not on how many
//! tasks wait.
//!
//! ```text
//!  builder ──> turns       who goes next: priority, then owners by their standing, then age
//!     ├──────> picks       locks and quotas; then a policy, each in a file of its own, or `gang`
//!     ├──────> preemption  ┐ for a task that does not fit; both leave `holds`
//!     └──────> reservation ┘ on nodes, which the tasks behind it respect
//! ```
//!
//! The planner keeps an index of the nodes between plans. A plan therefore costs what it places and
//! what has changed since the last one, not the number of nodes.
//!
//! A plan is only a proposal: the machine checks every pick again when it is committed. Planning
//! runs outside the control task, on a view of the state, and looks at a bounded number of tasks.

mod input;

mod builder;
mod candidate;
mod candidates;
mod chunks;
mod distribute;
mod forecast;
mod gang;
mod holds;
mod loans;
mod locks;
mod nodes;
mod pack;
mod picks;
mod preemption;
mod prefetched;
mod pull;
mod quotas;
mod random;
mod ranked;
mod request;
mod reservation;
mod round_robin;
mod spread;
pub mod standing;
mod turns;
mod when_full;

use machine::State;
use model::RunId;

use builder::PlanBuilder;
use candidates::Candidates;
pub use input::{Backfill, Expected, NodeAvailability, PlacementInput, Plan};
use nodes::Nodes;
use picks::Picks;

/// Makes plans. The index it keeps between them only saves work: the result is always that of
/// [`plan`].
#[derive(Debug, Default)]
pub struct Planner {
    nodes: Nodes,
}

impl Planner {
    /// Plans for `state` on the nodes of `input`.
    pub fn plan(&mut self, state: &State, input: &PlacementInput) -> Plan {
        self.nodes.sync(state, input);
        let mut places = loans::plan(state, input);
        let mut picks = Picks::new(Candidates::new(&mut self.nodes, state, input), input);
        // A run with a loan gets nothing else in this plan, which could pick the same element.
        let borrowers = places.iter().flat_map(|place| &place.picks);
        picks.room_in_runs = borrowers.map(|pick| (RunId(pick.run), 0)).collect();
        let plan = PlanBuilder::new(picks, input).plan();
        places.extend(plan.places);
        Plan { places, ..plan }
    }
}

/// Plans for `state` on the nodes of `input`, without an index from earlier plans.
pub fn plan(state: &State, input: &PlacementInput) -> Plan {
    Planner::default().plan(state, input)
}
