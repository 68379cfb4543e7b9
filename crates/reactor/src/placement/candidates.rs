//! The candidate nodes of one plan, and the resources that the plan has left on them.

use std::collections::BTreeMap;

use machine::{Demand, Shape, State, Taken};
use model::{Amounts, NodeId};
use proto::record::{Pick, Place};

use super::candidate::{Candidate, Free, allocated};
use super::forecast::Leaving;
use super::holds::Holds;
use super::input::PlacementInput;
use super::nodes::Nodes;
use super::ranked::{NodeFilter, Slot};
use super::request::Request;

pub(super) struct Candidates<'a> {
    pub(super) nodes: &'a mut Nodes,
    pub(super) state: &'a State,
    /// The time of the plan, Unix milliseconds.
    pub(super) now_ms: u64,
    /// The room that is kept for tasks further ahead.
    pub(super) holds: Holds,
    /// What the plan has allocated, with how many elements are alike.
    pub(super) planned: Vec<(Slot, Leaving, u64)>,
    /// Number of waiting elements, of all tasks.
    waiting: u64,
    /// The most elements that `pull` prefetches on one node: an equal part of all that wait.
    part: u64,
    /// How many elements with this demand fit on nodes without an offer. These nodes will ask for
    /// work soon.
    others_capacity: BTreeMap<Demand<'a>, u64>,
    /// The last node chosen by `round_robin`.
    pub(super) turn: Option<NodeId>,
    /// The index of the last applied entry, which is unique to this plan.
    pub(super) after: u64,
    priority: u32,
    is_urgent: bool,
}

/// A node with free resources for some of the requested elements.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fit {
    pub(super) free: Free,
    pub(super) slot: Slot,
    /// How many elements fit.
    pub(super) allocatable: u64,
}

impl<'a> Candidates<'a> {
    /// `nodes` must be in sync with `state`.
    pub(super) fn new(
        nodes: &'a mut Nodes,
        state: &'a State,
        input: &PlacementInput,
    ) -> Candidates<'a> {
        let now_ms = input.now_ms.max(state.time_ms());
        Candidates {
            now_ms,
            holds: Holds::new(now_ms),
            planned: Vec::new(),
            waiting: state.waiting(),
            part: state.waiting().div_ceil((nodes.ids.len() as u64).max(1)),
            others_capacity: BTreeMap::new(),
            turn: input.turn,
            after: state.applied(),
            priority: 0,
            is_urgent: false,
            nodes,
            state,
        }
    }

    /// Sets the priority of the elements placed next. Urgent ones may be prefetched beyond the
    /// usual limit.
    pub(super) fn set_priority(&mut self, priority: u32, is_urgent: bool) {
        (self.priority, self.is_urgent) = (priority, is_urgent);
        self.others_capacity.clear();
    }

    /// Counts how many elements fit on nodes that have not made an offer yet. Only needed where
    /// elements may be prefetched.
    pub(super) fn count_others_capacity(&mut self, shape: &'a Shape) {
        let request = Request { count: self.waiting, overflows: false, ..Request::one(shape) };
        let demand = request.demand;
        if !request.is_pull()
            || self.others_capacity.contains_key(&demand)
            || self.ranked(&request).next().is_none()
        {
            return;
        }
        let mut allocatable = 0;
        // A single node counts as having made an offer.
        let node_filter =
            if self.nodes.ids.len() == 1 { None } else { Some(NodeFilter::NotOffering) };
        for fits in node_filter.into_iter().flat_map(|node_filter| self.fits(&request, node_filter))
        {
            allocatable += fits.allocatable;
            if allocatable >= self.waiting {
                break;
            }
        }
        self.others_capacity.insert(demand, allocatable);
    }

    /// Whether any node has free resources for one element, with or without an offer.
    pub(super) fn can_allocate(&self, request: &Request<'_>) -> bool {
        self.fits(request, NodeFilter::All).next().is_some()
    }

    /// All nodes, ordered by id.
    pub(super) fn all(&self) -> impl Iterator<Item = (Slot, &Candidate)> {
        self.nodes.ids.iter().map(|(_, slot)| (*slot, &self.nodes.candidates[*slot]))
    }

    /// Whether one of these elements is prefetched as soon as its turn comes on a node.
    pub(super) fn prefetches_soon(&self, request: &Request<'_>) -> bool {
        let is_soon = |(_, candidate): (Slot, &Candidate)| {
            candidate.is_prefetching() && self.may_wait_on(candidate, request)
        };
        request.may_prefetch && request.demand.allows_prefetch() && self.all().any(is_soon)
    }

    /// Whether the end of any attempt on the emptiest suitable node makes room for this demand, without
    /// the CPUs that are idle now. No room has to be kept for it then.
    pub(super) fn fits_after_any_end(&self, demand: &Demand<'_>) -> bool {
        let nodes = self.nodes.by_free.nodes(NodeFilter::All);
        let mut nodes = nodes.map(|(.., slot)| &self.nodes.candidates[*slot]);
        let able = nodes.find(|candidate| candidate.empty_room().fit(demand, 1).is_ok());
        able.is_some_and(|candidate| {
            allocated(&candidate.node).all(|at| {
                let mut taken = candidate.taken.clone();
                taken
                    .remove(&Amounts { resources: at.own(), counted: at.counted.clone() }, at.gpus);
                at.own().cpu_milli >= demand.wants.cpu_milli
                    && candidate.room_with(&taken).fit(demand, 1).is_ok()
            })
        })
    }

    /// Whether these elements would fit at once if no tasks ran.
    pub(super) fn fit_when_idle(&self, shape: &Shape, demand: &Demand<'_>) -> bool {
        let (none, per_node) = (Taken::default(), shape.gang.map_or(1, |gang| gang.per_node_max()));
        let mut count = 0;
        self.all().any(|(_, candidate)| {
            count += candidate.room_with(&none).fit(demand, per_node).unwrap_or(0);
            count >= shape.at_once()
        })
    }

    /// Whether any node could run such an element if it were empty.
    pub(super) fn could_ever_run(&self, demand: &Demand<'_>) -> bool {
        self.all().any(|(_, candidate)| candidate.empty_room().fit(demand, 1).is_ok())
    }

    /// The nodes with free resources for the request, the most free first.
    pub(super) fn fits(
        &self,
        request: &Request<'_>,
        node_filter: NodeFilter,
    ) -> impl Iterator<Item = Fit> {
        // The ranking starts with the most free CPUs, so the first node with too few ends the
        // search.
        let enough = move |((free, ..), ..): &&(Free, NodeId, Slot)| {
            free.0 >= request.demand.wants.cpu_milli
        };
        let ranked = self.nodes.by_free.nodes(node_filter).take_while(enough);
        let fits = |(free, _, slot): &(Free, NodeId, Slot)| {
            let allocatable = self.allocatable(*slot, request);
            (allocatable > 0).then_some(Fit { free: *free, slot: *slot, allocatable })
        };
        ranked.filter_map(fits)
    }

    /// The nodes where more may be prefetched, the one with the smallest load first.
    pub(super) fn ranked(&self, request: &Request<'_>) -> impl Iterator<Item = Slot> {
        let ranked = match self.is_urgent {
            true => &self.nodes.by_urgent_prefetched,
            false => &self.nodes.by_prefetched,
        };
        // `pull` prefetches nothing while other nodes have free resources for everything that
        // waits.
        let none = request.is_pull() && self.beyond_others_capacity(&request.demand) == 0;
        let most = if none { 0 } else { usize::MAX };
        ranked.nodes(self.node_filter(request)).take(most).map(|(.., slot)| *slot)
    }

    /// The nodes that the request may be placed on.
    pub(super) fn node_filter(&self, request: &Request<'_>) -> NodeFilter {
        // With a single node there is no other to leave the work to.
        let is_single = self.nodes.ids.len() == 1;
        if request.is_pull() && !is_single { NodeFilter::Offering } else { NodeFilter::All }
    }

    /// How many of the requested elements fit on the node.
    pub(super) fn allocatable(&self, slot: Slot, request: &Request<'_>) -> u64 {
        let candidate = &self.nodes.candidates[slot];
        match request.may_use(candidate) {
            true => match candidate.room().fit(&request.demand, request.count) {
                Ok(count) if self.accepts(candidate) => {
                    self.holds.allow(slot, candidate, request, count)
                }
                _ => 0,
            },
            false => 0,
        }
    }

    /// How many of the requested elements may be prefetched on the node.
    pub(super) fn prefetchable(&self, slot: Slot, request: &Request<'_>) -> u64 {
        let candidate = &self.nodes.candidates[slot];
        let part =
            if request.is_pull() { self.part_left(candidate, &request.demand) } else { u64::MAX };
        let left = candidate.prefetched_max(self.is_urgent).saturating_sub(candidate.prefetched);
        let count = left.min(part).min(request.count);
        let may = count > 0 && !self.holds.has(slot) && self.may_wait_on(candidate, request);
        if may { count } else { 0 }
    }

    fn may_wait_on(&self, candidate: &Candidate, request: &Request<'_>) -> bool {
        // A new leader asks for all that is placed on a node with a driver, whatever its slots are.
        request.may_use(candidate)
            && candidate.node.ecs().is_none()
            && candidate.can_start_more()
            && candidate.empty_room().fit(&request.demand, 1).is_ok()
            && self.accepts(candidate)
            && candidate.has_room_soon(self.state, request.demand.wants, self.is_urgent)
    }

    /// How many more elements `pull` may prefetch on a node: at most its part, and only
    /// elements that do not fit on other nodes.
    fn part_left(&self, candidate: &Candidate, demand: &Demand<'_>) -> u64 {
        self.part
            .saturating_sub(candidate.prefetched_by_plan())
            .min(self.beyond_others_capacity(demand))
    }

    /// How many waiting elements do not fit on nodes without an offer.
    fn beyond_others_capacity(&self, demand: &Demand<'_>) -> u64 {
        self.waiting.saturating_sub(self.others_capacity.get(demand).copied().unwrap_or(0))
    }

    fn accepts(&self, candidate: &Candidate) -> bool {
        candidate.accepts(self.priority, self.state, self.nodes.plan)
    }

    /// Allocates resources on the node for `count` of the requested elements.
    pub(super) fn allocate(&mut self, slot: Slot, request: &Request<'_>, count: u64) {
        self.waiting = self.waiting.saturating_sub(count);
        let (demand, mut gpus) = (&request.demand, Vec::new());
        self.nodes
            .assign(slot, |candidate| gpus = candidate.taken.add(&candidate.node, demand, count));
        self.holds.allocate(slot, &self.nodes.candidates[slot], request, count);
        let leaving = Leaving::starting(self.now_ms, request.timeout_ms, demand.amounts());
        match gpus.is_empty() {
            true => self.planned.push((slot, leaving, count)),
            false => self.planned.extend(
                gpus.into_iter().map(|gpus| (slot, Leaving { gpus, ..leaving.clone() }, 1)),
            ),
        }
    }

    /// Prefetches `count` elements on the node.
    pub(super) fn prefetch(&mut self, slot: Slot, count: u64) {
        self.waiting = self.waiting.saturating_sub(count);
        self.nodes.assign(slot, |candidate| candidate.prefetch(count, self.part));
    }

    /// Records a pick for the node.
    pub(super) fn push(&mut self, slot: Slot, pick: Pick) {
        self.nodes.candidates[slot].push(pick);
    }

    pub(super) fn places(&mut self) -> Vec<Place> {
        self.nodes.places()
    }
}
