//! The candidate nodes of one plan, and the resources that the plan has left on them.

use std::collections::BTreeMap;

use machine::{Demand, State};
use model::{NodeId, Policy, RunId, TaskPosition};
use proto::record::{Pick, Place};

use super::candidate::{Candidate, Free};
use super::nodes::Nodes;
use super::ranked::{NodeFilter, Slot};

pub(super) struct Candidates<'a> {
    pub(super) nodes: &'a mut Nodes,
    state: &'a State,
    /// Number of waiting elements, of all tasks.
    waiting: u64,
    /// The most elements that `pull` prefetches on one node: an equal share of all that wait.
    fair_share: u64,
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

/// Elements of one task that can be placed interchangeably.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request<'a> {
    pub(super) run: RunId,
    pub(super) task: TaskPosition,
    /// The ordinal of the first element.
    pub(super) first: u32,
    pub(super) count: u64,
    /// What each element asks of its node.
    pub(super) demand: Demand<'a>,
    /// The node of the previous attempt. Another one is preferred.
    pub(super) avoid: Option<NodeId>,
    /// Only nodes that the task prefers come into question.
    pub(super) preferred_only: bool,
    /// Whether their run lets them wait on a node.
    pub(super) may_prefetch: bool,
    /// Nodes for overflow come into question, although the task does not ask for them.
    pub(super) overflows: bool,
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
        turn: Option<NodeId>,
    ) -> Candidates<'a> {
        Candidates {
            waiting: state.waiting(),
            fair_share: state.waiting().div_ceil((nodes.ids.len() as u64).max(1)),
            others_capacity: BTreeMap::new(),
            turn,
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
    pub(super) fn count_others_capacity(&mut self, demand: Demand<'a>) {
        let request = Request { count: self.waiting, overflows: false, ..Request::one(demand) };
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
    pub(super) fn can_allocate(&self, demand: Demand<'_>) -> bool {
        self.fits(&Request::one(demand), NodeFilter::All).next().is_some()
    }

    /// Whether any node could run such an element if it were empty.
    pub(super) fn could_ever_run(&self, demand: &Demand<'_>) -> bool {
        let mut candidates = self.nodes.ids.iter().map(|(_, slot)| &self.nodes.candidates[*slot]);
        candidates.any(|candidate| candidate.empty_room().fit(demand, 1).is_ok())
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
                Ok(count) if self.accepts(candidate) => count,
                _ => 0,
            },
            false => 0,
        }
    }

    /// How many of the requested elements may be prefetched on the node.
    pub(super) fn prefetchable(&self, slot: Slot, request: &Request<'_>) -> u64 {
        let candidate = &self.nodes.candidates[slot];
        let fair_share = if request.is_pull() {
            self.fair_share_left(candidate, &request.demand)
        } else {
            u64::MAX
        };
        let left = candidate.prefetched_max(self.is_urgent).saturating_sub(candidate.prefetched);
        // A new leader asks for all that is placed on a node with a driver, whatever its slots are.
        let may = request.may_use(candidate)
            && candidate.node.ecs().is_none()
            && candidate.can_start_more()
            && candidate.empty_room().fit(&request.demand, 1).is_ok()
            && self.accepts(candidate);
        if may { left.min(fair_share).min(request.count) } else { 0 }
    }

    /// How many more elements `pull` may prefetch on a node: at most its fair share, and only
    /// elements that do not fit on other nodes.
    fn fair_share_left(&self, candidate: &Candidate, demand: &Demand<'_>) -> u64 {
        self.fair_share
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
        self.nodes.assign(slot, |candidate| candidate.allocate(&request.demand, count));
    }

    /// Prefetches `count` elements on the node.
    pub(super) fn prefetch(&mut self, slot: Slot, count: u64) {
        self.waiting = self.waiting.saturating_sub(count);
        self.nodes.assign(slot, |candidate| candidate.prefetch(count, self.fair_share));
    }

    /// Records a pick for the node.
    pub(super) fn push(&mut self, slot: Slot, pick: Pick) {
        self.nodes.candidates[slot].push(pick);
    }

    /// Reserves one node for the current priority, chosen by `rotation` among those that could ever
    /// run such an element. Returns false if there is none.
    pub(super) fn reserve_node(&mut self, demand: &Demand<'_>, rotation: u64) -> bool {
        let candidates = self.nodes.ids.iter().map(|(_, slot)| &self.nodes.candidates[*slot]);
        let able = candidates.filter(|candidate| candidate.empty_room().fit(demand, 1).is_ok());
        let Some(at) = rotation.checked_rem(able.clone().count() as u64) else { return false };
        if let Some(candidate) = able.clone().nth(at as usize) {
            candidate.raise_priority_floor(self.priority, self.state, self.nodes.plan);
        }
        true
    }

    pub(super) fn places(&mut self) -> Vec<Place> {
        self.nodes.places()
    }
}

impl<'a> Request<'a> {
    /// A request for one element of any task.
    pub(super) fn one(demand: Demand<'a>) -> Request<'a> {
        let (run, avoid, preferred_only) = (RunId(0), None, false);
        Request {
            run,
            task: 0,
            first: 0,
            count: 1,
            demand,
            avoid,
            preferred_only,
            may_prefetch: true,
            overflows: true,
        }
    }

    /// Whether the request may be placed on this node, if it fits.
    fn may_use(&self, candidate: &Candidate) -> bool {
        let is_preferred = || {
            let requirements = self.demand.requirements;
            requirements.is_none_or(|requirements| candidate.node.is_preferred(requirements))
        };
        let node = &candidate.node;
        Some(candidate.id) != self.avoid
            && (!self.preferred_only || is_preferred())
            && (self.overflows
                || !node.is_overflow()
                || node.is_asked_for(self.demand.requirements))
    }

    /// The same request, first for the nodes that suit it best, then for all others.
    pub(super) fn by_preference(self) -> impl Iterator<Item = Request<'a>> {
        let nodes = self.demand.requirements.map(|requirements| &requirements.nodes);
        let prefers = nodes.is_some_and(|nodes| !nodes.prefer.is_empty());
        let avoids = self.avoid.into_iter().map(Some).chain([None]);
        let requests = avoids.flat_map(move |avoid| {
            [true, false].map(|preferred_only| Request { avoid, preferred_only, ..self })
        });
        requests.filter(move |request| prefers || !request.preferred_only)
    }

    /// Whether the policy places only on nodes that have made an offer.
    pub(super) fn is_pull(&self) -> bool {
        self.demand.placement.policy == Policy::Pull
    }
}
