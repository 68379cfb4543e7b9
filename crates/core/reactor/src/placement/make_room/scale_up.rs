//! Adds the machines of pools to a plan that is never committed, to learn which of them would get work.
//!
//! So a pool obeys whatever the planner does, without knowing any of its rules.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use model::{NodeId, WhenFull};
use state_machine::queue::QueuedTask;
use state_machine::{Node, NodeLimits, Room};

use crate::placement::capacity::window::Gate;
use crate::placement::nodes::ranked::Slot;
use crate::placement::place::draft::Picks;
use crate::placement::place::gang;
use crate::placement::request::Request;

/// What a pool could add to the nodes.
#[derive(Clone, Debug)]
pub struct Supply {
    /// The name of the pool.
    pub pool: String,
    /// The node that each of its machines becomes.
    pub template: Arc<Node>,
    /// Its machines that have not joined yet.
    pub starting: u64,
    /// How many more it may start now.
    pub allowed: u64,
    /// Those of its nodes that are empty, with what they have reported.
    pub empty: Vec<(Arc<Node>, NodeLimits)>,
}

/// What the queued work needs.
#[derive(Debug, Default)]
pub struct Needs {
    /// The number of new machines, by pool.
    pub new: BTreeMap<String, u64>,
    /// The nodes that would get some of it.
    pub nodes: BTreeSet<NodeId>,
    /// How many elements of each task would then be placed.
    pub placed: BTreeMap<QueuedTask, u64>,
    /// The tasks that get machines, also if they have to preempt before they can be placed.
    pub served: BTreeSet<QueuedTask>,
}

pub(crate) struct Growth {
    /// The first that suits a task is used first.
    supplies: Vec<Supply>,
    needs: Needs,
    /// The task that has last got machines, with the number of its elements that were placed then.
    last: Option<(QueuedTask, u64)>,
}

impl Supply {
    /// How many of the requested elements one of its machines would take.
    fn room(&self, request: &Request<'_>) -> u64 {
        let demand = &request.demand;
        let most = request.shape.gang.map_or(1, |gang| gang.per_node_max());
        // What a real machine of the pool cannot take, such as a limit that it cannot enforce, more
        // of them could not take either.
        let mut real =
            self.empty.iter().map(|(node, limits)| Room::now(node, *limits).fit(demand, 1));
        let suits = demand.placement.when_full == WhenFull::Wait
            && (self.empty.is_empty() || real.any(|fit| fit.is_ok()));
        Room::empty(&self.template).fit(demand, most).ok().filter(|_| suits).unwrap_or(0)
    }
}

impl Growth {
    pub(crate) fn new(supplies: Vec<Supply>) -> Growth {
        Growth { supplies, needs: Needs::default(), last: None }
    }

    /// Whether a machine could be added for a request.
    pub(crate) fn suits(&self, request: &Request<'_>) -> bool {
        self.supplies
            .iter()
            .any(|supply| supply.starting + supply.allowed > 0 && supply.room(request) > 0)
    }

    /// Adds a machine for one element, or all that a gang lacks. Returns whether it has.
    ///
    /// `after_preemption` is how many members still lack room once the gang has preempted what it may.
    /// A machine that one of the `gangs` further ahead counts on would only be kept for that.
    pub(crate) fn grow(
        &mut self,
        picks: &mut Picks<'_>,
        request: &Request<'_>,
        after_preemption: u64,
        gangs: &[(Request<'_>, Rc<Gate>)],
    ) -> bool {
        let now_ms = picks.candidates.now_ms;
        let room_on = |supply: &Supply| {
            let is_kept = |(gang, gate): &(Request<'_>, Rc<Gate>)| {
                supply.room(gang) > 0 && !gate.lets_pass(now_ms, request.lasts)
            };
            if gangs.iter().any(is_kept) { 0 } else { supply.room(request) }
        };
        let mut lacking = request
            .shape
            .gang
            .map_or(1, |members| gang::lacking(&picks.candidates, request, members))
            .min(after_preemption);
        let room: u64 = self
            .supplies
            .iter()
            .map(|supply| (supply.starting + supply.allowed) * room_on(supply))
            .sum();
        let progress = Some((request.queued(), picks.placed(request.queued())));
        // Machines for a part of a gang would idle.
        if room < lacking || std::mem::replace(&mut self.last, progress) == progress {
            return false;
        }
        self.needs.served.insert(request.queued());
        for is_new in [false, true] {
            for supply in &mut self.supplies {
                let each = room_on(supply);
                let left = if is_new { &mut supply.allowed } else { &mut supply.starting };
                let count = if each == 0 { 0 } else { lacking.div_ceil(each).min(*left) };
                (*left, lacking) = (*left - count, lacking.saturating_sub(count * each));
                for _ in 0..count {
                    picks.candidates.nodes.imagine(&supply.template);
                    *self.needs.new.entry(supply.pool.clone()).or_default() += u64::from(is_new);
                }
            }
        }
        true
    }

    /// `promised` are the nodes whose room is being freed for a task.
    pub(crate) fn needs(self, picks: &Picks<'_>, promised: &BTreeSet<Slot>) -> Needs {
        let nodes = &picks.candidates.nodes;
        let used = picks
            .candidates
            .all()
            .filter(|(slot, node)| node.changed_in == nodes.plan || promised.contains(slot));
        Needs {
            nodes: used.map(|(_, node)| node.id).collect(),
            placed: picks.all_placed(),
            ..self.needs
        }
    }
}
