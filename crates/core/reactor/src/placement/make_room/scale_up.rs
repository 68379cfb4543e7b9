//! Finds out which machines the pools should start. It makes a *trial plan*: a plan that may add
//! hypothetical machines, and is never committed.
//!
//! Pools start the machines that receive work in the trial plan. They thus obey priorities, quotas
//! and reservations without having to know these rules.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use model::NodeId;
use state_machine::queue::QueuedTask;
use state_machine::{Node, NodeLimits, Room};

use crate::placement::capacity::BackfillWindow;
use crate::placement::nodes::Slot;
use crate::placement::place::{Draft, gang};
use crate::placement::request::Request;

/// The machines that one pool could add to the cluster.
#[derive(Clone, Debug)]
pub struct Supply {
    /// The name of the pool.
    pub pool: String,
    /// The capacity and labels that each machine of the pool will have as a node.
    pub template: Arc<Node>,
    /// The number of machines that the pool has started, but that have not joined yet.
    pub starting: u64,
    /// The number of additional machines that the pool may start now.
    pub allowed: u64,
    /// The pool's idle nodes, with the limits that they report. A new machine is assumed to be
    /// unable to run a task that none of these nodes can run.
    pub empty: Vec<(Arc<Node>, NodeLimits)>,
}

/// The pool machines that the queued tasks need, found by planning with hypothetical machines.
#[derive(Debug, Default)]
pub struct Needs {
    /// The number of machines to start, by pool.
    pub new: BTreeMap<String, u64>,
    /// The nodes that would receive work, and so should not be shut down.
    pub nodes: BTreeSet<NodeId>,
    /// The number of elements of each task that would be placed if the new machines existed.
    pub placed: BTreeMap<QueuedTask, u64>,
    /// The tasks for which machines were added, including tasks that must also preempt to start.
    pub served: BTreeSet<QueuedTask>,
}

/// A gang that has reserved nodes for some members, and relies on new pool machines for the others.
pub(crate) struct GangAwaitingMachines<'a> {
    pub(crate) request: Request<'a>,
    pub(crate) window: Rc<BackfillWindow>,
}

/// Adds hypothetical pool machines to a plan that is never committed, and counts them.
pub(crate) struct ScaleUp {
    /// The machines that each pool can still add, with the preferred pool first.
    supplies: Vec<Supply>,
    needs: Needs,
    /// The task for which machines were last added, and how many of its elements this plan had
    /// placed before that. Used to detect that adding machines did not help.
    last_progress: Option<(QueuedTask, u64)>,
}

impl ScaleUp {
    pub(crate) fn new(supplies: Vec<Supply>) -> ScaleUp {
        ScaleUp { supplies, needs: Needs::default(), last_progress: None }
    }

    /// Whether any pool can still add a machine that suits the request.
    pub(crate) fn has_machine_for(&self, request: &Request<'_>) -> bool {
        let mut supplies = self.supplies.iter();
        supplies.any(|supply| supply.machines_left() > 0 && supply.count_per_machine(request) > 0)
    }

    /// Adds a machine for one element, or enough machines to complete a gang. Returns false if the
    /// pools cannot help. `unplaced_max` is the number of elements that would still lack
    /// capacity if the task preempted all attempts that it may, or borrowed all CPUs that it may.
    pub(crate) fn try_add_machines(
        &mut self,
        draft: &mut Draft<'_>,
        request: &Request<'_>,
        unplaced_max: u64,
        gangs_ahead: &[GangAwaitingMachines<'_>],
    ) -> bool {
        let unplaced = match request.shape.gang {
            Some(gang) => gang::unplaceable_members(&draft.candidates, request, gang),
            None => 1,
        };
        let mut missing = unplaced.min(unplaced_max);

        // A waiting gang in `gangs_ahead` will reserve any new machine that suits it. Count such a
        // machine as usable only if `request` qualifies as backfill ahead of that gang.
        let now_ms = draft.candidates.now_ms;
        let usable_per_machine = |supply: &Supply| {
            let goes_to_gang = gangs_ahead.iter().any(|gang| {
                supply.count_per_machine(&gang.request) > 0
                    && !gang.window.admits(now_ms, request.run_time)
            });
            if goes_to_gang { 0 } else { supply.count_per_machine(request) }
        };

        // Machines for only a part of a gang would stay idle, so add either enough or none.
        let supplies = self.supplies.iter();
        let available: u64 =
            supplies.map(|supply| supply.machines_left() * usable_per_machine(supply)).sum();
        if available < missing {
            return false;
        }

        // Stop adding machines if the ones just added for this task received none of its elements.
        let progress = Some((request.task(), draft.placed_in_plan(request.task())));
        if self.last_progress == progress {
            return false;
        }
        self.last_progress = progress;
        self.needs.served.insert(request.task());

        // Use machines that are already starting, in any pool, before asking for new ones.
        for is_new in [false, true] {
            for supply in &mut self.supplies {
                let per_machine = usable_per_machine(supply);
                let machines_left = if is_new { &mut supply.allowed } else { &mut supply.starting };
                while missing > 0 && per_machine > 0 && *machines_left > 0 {
                    *machines_left -= 1;
                    missing = missing.saturating_sub(per_machine);
                    draft.candidates.nodes.add_hypothetical_machine(&supply.template);
                    *self.needs.new.entry(supply.pool.clone()).or_default() += u64::from(is_new);
                }
            }
        }
        debug_assert_eq!(missing, 0, "machines are added for a whole gang or not at all");
        true
    }

    /// Returns the machines to start and the nodes to keep. `promised` lists the nodes that tasks
    /// will use after preempting. Those nodes are kept even if the plan places nothing on them.
    pub(crate) fn into_needs(self, draft: &Draft<'_>, promised: &BTreeSet<Slot>) -> Needs {
        let plan_number = draft.candidates.nodes.plan_number;
        let used = draft.candidates.all().filter(|(slot, candidate)| {
            candidate.changed_in_plan == plan_number || promised.contains(slot)
        });
        let nodes = used.map(|(_, candidate)| candidate.id).collect();
        Needs { nodes, placed: draft.placed_in_plan_by_task(), ..self.needs }
    }
}

impl Supply {
    fn machines_left(&self) -> u64 {
        self.starting + self.allowed
    }

    /// Returns how many elements of `request` one new machine of the pool could take. Unless the
    /// task is a gang, the result is capped at 1.
    fn count_per_machine(&self, request: &Request<'_>) -> u64 {
        let demand = &request.demand;

        // Assume that new machines cannot run a task that the pool's idle machines cannot run. For
        // example, the machines may be unable to enforce the task's limits.
        let mut idle = self.empty.iter().map(|(node, limits)| Room::now(node, *limits));
        if !self.empty.is_empty() && idle.all(|room| room.fit(demand, 1).is_err()) {
            return 0;
        }

        Room::empty(&self.template).fit(demand, request.per_node_max()).unwrap_or(0)
    }
}
