//! The candidate nodes of one plan, and the resources that the plan has left on them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;

use model::{Amounts, GpuSet, NodeId, TimeBasis};
use proto::record::{Pick, Place};
use state_machine::{Demand, Node, Shape, State};

use crate::placement::capacity::allocation::{self, Leaving};
use crate::placement::capacity::reserved::Holds;
use crate::placement::estimate::Guess;
use crate::placement::input::PlacementInput;
use crate::placement::nodes::candidate::{Candidate, Free, allocated};
use crate::placement::nodes::index::Nodes;
use crate::placement::nodes::ranked::{NodeFilter, Slot};
use crate::placement::request::Request;

pub(crate) struct Candidates<'a> {
    pub(crate) nodes: &'a mut Nodes,
    pub(crate) state: &'a State,
    /// The time of the plan, Unix milliseconds.
    pub(crate) now_ms: u64,
    /// The room that is kept for tasks further ahead.
    pub(crate) holds: Holds<'a>,
    /// What the plan has allocated, with how many elements are alike.
    planned: BTreeMap<NodeId, Vec<(Leaving<'a>, u64)>>,
    /// What ran before the plan, on the nodes that were asked about.
    running: RefCell<BTreeMap<NodeId, Rc<[Leaving<'a>]>>>,
    /// Number of waiting elements, of all tasks.
    pub(crate) waiting: u64,
    /// The most elements that `pull` prefetches on one node: an equal part of all that wait.
    part: u64,
    /// How many elements with this demand fit on nodes without an offer. These nodes will ask for
    /// work soon.
    others_capacity: BTreeMap<Demand<'a>, u64>,
    /// The last node chosen by `round_robin`.
    pub(crate) turn: Option<NodeId>,
    /// The index of the last applied entry, which is unique to this plan.
    pub(crate) after: u64,
    is_urgent: bool,
}

/// A node with free resources for some of the requested elements.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fit {
    pub(crate) free: Free,
    pub(crate) slot: Slot,
    /// How many elements fit.
    pub(crate) allocatable: u64,
}

impl<'a> Candidates<'a> {
    /// `nodes` must be in sync with `state`.
    pub(crate) fn new(
        nodes: &'a mut Nodes,
        state: &'a State,
        input: &PlacementInput,
    ) -> Candidates<'a> {
        let now_ms = input.now_ms.max(state.time_ms());
        Candidates {
            now_ms,
            holds: Holds::new(now_ms),
            planned: BTreeMap::new(),
            running: RefCell::default(),
            waiting: state.waiting(),
            part: state.waiting().div_ceil((nodes.ids.len() as u64).max(1)),
            others_capacity: BTreeMap::new(),
            turn: input.turn,
            after: state.applied(),
            is_urgent: false,
            nodes,
            state,
        }
    }

    /// Begins with the next priority. Urgent elements may be prefetched beyond the usual limit.
    pub(crate) fn begin_priority(&mut self, is_urgent: bool) {
        self.is_urgent = is_urgent;
        self.others_capacity.clear();
    }

    /// Counts how many elements fit on nodes that have not made an offer yet. Only needed where
    /// elements may be prefetched.
    pub(crate) fn count_others_capacity(&mut self, shape: &'a Shape) {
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
    pub(crate) fn can_allocate(&self, request: &Request<'_>) -> bool {
        self.fits(request, NodeFilter::All).next().is_some()
    }

    /// All nodes, ordered by id.
    pub(crate) fn all(&self) -> impl Iterator<Item = (Slot, &Candidate)> {
        self.nodes.ids.iter().map(|(_, slot)| (*slot, &self.nodes.candidates[*slot]))
    }

    /// Whether one of these elements is prefetched as soon as its turn comes on a node.
    pub(crate) fn prefetches_soon(&self, request: &Request<'_>) -> bool {
        let is_soon = |(_, candidate): (Slot, &Candidate)| {
            candidate.is_prefetching() && self.may_wait_on(candidate, request)
        };
        request.may_prefetch && request.demand.allows_prefetch() && self.all().any(is_soon)
    }

    /// Whether the end of any attempt on the emptiest suitable node makes room for this demand, without
    /// the CPUs that are idle now. No room has to be kept for it then.
    pub(crate) fn fits_after_any_end(&self, demand: &Demand<'_>) -> bool {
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

    /// The attempts that had their room on a node before this plan.
    pub(crate) fn running(&self, node: &Node) -> Rc<[Leaving<'a>]> {
        let mut running = self.running.borrow_mut();
        running
            .entry(node.id)
            .or_insert_with(|| allocation::on_node(self.state, self.now_ms, node).into())
            .clone()
    }

    /// What the plan has allocated on a node, or on all.
    pub(crate) fn planned(&self, slot: Option<Slot>) -> impl Iterator<Item = &Leaving<'a>> {
        let only =
            slot.map_or(Bound::Unbounded, |slot| Bound::Included(self.nodes.candidates[slot].id));
        let of_nodes = self.planned.range((only, only));
        let alike = of_nodes.flat_map(|(_, alike)| alike);
        alike.flat_map(|(leaving, count)| std::iter::repeat_n(leaving, *count as usize))
    }

    /// The nodes with free resources for the request, the most free first.
    pub(crate) fn fits(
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
    pub(crate) fn ranked(&self, request: &Request<'_>) -> impl Iterator<Item = Slot> {
        let ranked = if self.is_urgent {
            &self.nodes.by_urgent_prefetched
        } else {
            &self.nodes.by_prefetched
        };
        // `pull` prefetches nothing while other nodes have free resources for everything that
        // waits.
        let none = request.is_pull() && self.beyond_others_capacity(&request.demand) == 0;
        let most = if none { 0 } else { usize::MAX };
        ranked.nodes(self.node_filter(request)).take(most).map(|(.., slot)| *slot)
    }

    /// The nodes that the request may be placed on.
    pub(crate) fn node_filter(&self, request: &Request<'_>) -> NodeFilter {
        // With a single node there is no other to leave the work to.
        let is_single = self.nodes.ids.len() == 1;
        if request.is_pull() && !is_single { NodeFilter::Offering } else { NodeFilter::All }
    }

    /// How many of the requested elements fit on the node.
    pub(crate) fn allocatable(&self, slot: Slot, request: &Request<'_>) -> u64 {
        let candidate = &self.nodes.candidates[slot];
        if request.may_use(candidate) {
            match candidate.room().fit(&request.demand, request.count) {
                Ok(count) => self.holds.allow(slot, candidate, request, count),
                Err(_) => 0,
            }
        } else {
            0
        }
    }

    /// How many of the requested elements may be prefetched on the node.
    pub(crate) fn prefetchable(&self, slot: Slot, request: &Request<'_>) -> u64 {
        let candidate = &self.nodes.candidates[slot];
        let part =
            if request.is_pull() { self.part_left(candidate, &request.demand) } else { u64::MAX };
        let left = candidate.prefetched_max(self.is_urgent).saturating_sub(candidate.prefetched);
        let count = left.min(part).min(request.count);
        let may =
            count > 0 && self.holds.on(slot).is_empty() && self.may_wait_on(candidate, request);
        if may { count } else { 0 }
    }

    fn may_wait_on(&self, candidate: &Candidate, request: &Request<'_>) -> bool {
        // A new leader asks for all that is placed on a node with a driver, whatever its slots are.
        request.may_use(candidate)
            && candidate.node.cloud().is_none()
            && candidate.can_start_more()
            && candidate.empty_room().fit(&request.demand, 1).is_ok()
            && candidate.has_room_soon(self.state, request.demand.wants, self.nodes.plan)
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

    /// Allocates resources on the node for `count` of the requested elements.
    pub(crate) fn allocate(&mut self, slot: Slot, request: &Request<'a>, count: u64) {
        self.waiting = self.waiting.saturating_sub(count);
        let demand = &request.demand;
        let mut gpus = Vec::new();
        self.nodes
            .assign(slot, |candidate| gpus = candidate.taken.add(&candidate.node, demand, count));
        self.holds.allocate(slot, &self.nodes.candidates[slot], request, count);
        let leaving = self.starting(request);
        let planned = self.planned.entry(self.nodes.candidates[slot].id).or_default();
        if gpus.is_empty() {
            planned.push((leaving, count))
        } else {
            planned.extend(gpus.into_iter().map(|gpus| (Leaving { gpus, ..leaving.clone() }, 1)))
        }
    }

    /// An attempt that starts now.
    fn starting(&self, request: &Request<'a>) -> Leaving<'a> {
        let lasts = request.lasts;
        let now_ms = self.now_ms;
        let at = match lasts.guess_ms {
            // Without guesses and a timeout, it is expected to run as long again as it has.
            u64::MAX => Guess { ms: now_ms, basis: TimeBasis::Age },
            ms if ms == lasts.timeout_ms => {
                Guess { ms: now_ms.saturating_add(ms), basis: TimeBasis::Timeout }
            }
            ms => {
                let basis = crate::placement::estimate::of_shape(self.state, request.shape)
                    .map_or(TimeBasis::Task, |guess| guess.basis);
                Guess { ms: now_ms.saturating_add(ms), basis }
            }
        };
        Leaving {
            at,
            limit_ms: now_ms.saturating_add(lasts.timeout_ms),
            begun_ms: now_ms,
            run: request.run,
            owner: &request.shape.owner,
            priority: request.shape.priority.0,
            amounts: request.demand.amounts(),
            gpus: GpuSet::default(),
            locks: request.locks(),
            is_stopping: false,
            may_lend: lasts.may_lend,
            preemptible: None,
        }
    }

    /// Prefetches `count` elements on the node.
    pub(crate) fn prefetch(&mut self, slot: Slot, count: u64) {
        self.waiting = self.waiting.saturating_sub(count);
        self.nodes.assign(slot, |candidate| candidate.prefetch(count, self.part));
    }

    /// Records a pick for the node.
    pub(crate) fn push(&mut self, slot: Slot, pick: Pick) {
        self.nodes.candidates[slot].push(pick);
    }

    pub(crate) fn places(&mut self) -> Vec<Place> {
        self.nodes.places()
    }
}
