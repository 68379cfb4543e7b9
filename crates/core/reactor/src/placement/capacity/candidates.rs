//! Finds free capacity on the nodes during one plan, and allocates it.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use model::{Amounts, NodeId};
use proto::record::Pick;
use state_machine::{Demand, Node, Shape, State};

use super::allocation::Allocation;
use super::replan::ReplanTimer;
use super::reserved::{ReservedCapacity, ReservedNodes};
use crate::placement::input::PlacementInput;
use crate::placement::nodes::{
    Candidate, FreeKey, NodeFilter, NodeIndex, Slot, allocated_assignments,
};
use crate::placement::request::{Request, ReservationMode};

/// The nodes that can receive work, with the capacity that this plan has allocated and reserved.
pub(crate) struct Candidates<'a> {
    pub(crate) nodes: &'a mut NodeIndex,
    pub(crate) state: &'a State,
    /// The time of the plan, in Unix milliseconds.
    pub(crate) now_ms: u64,
    /// The capacity that this plan has reserved for waiting tasks so far.
    pub(crate) reserved: ReservedNodes<'a>,
    pub(crate) replan: ReplanTimer,
    /// The allocations that this plan has made, by node. Identical allocations can share one entry,
    /// which includes their count.
    planned: BTreeMap<NodeId, Vec<(Allocation<'a>, u64)>>,
    /// Caches the allocations that existed before this plan, for the nodes examined so far.
    running: RefCell<BTreeMap<NodeId, Rc<[Allocation<'a>]>>>,
    /// The number of waiting elements in the cluster that this plan has not placed yet.
    pub(crate) waiting_elements: u64,
    /// The most elements that the `pull` policy may prefetch to one node in this plan. It is the
    /// number of waiting elements divided by the number of nodes.
    prefetch_share: u64,
    /// Caches whether any node runs tasks short enough for prefetching.
    is_any_prefetching: OnceCell<bool>,
    /// For each [`Demand`], how many elements fit on the nodes that have not asked for work yet.
    /// The plan leaves that many elements in the queue, because those nodes will ask soon.
    unoffered_capacity: BTreeMap<Demand<'a>, u64>,
    /// The nodes on which this plan has placed a *trial*: a single element that tests whether a
    /// task still fails on the node. See [`Request::is_trial_on`].
    with_trial: BTreeSet<NodeId>,
    /// Whether this plan has placed an element of a task that keeps failing on some node.
    has_placed_failing_task: bool,
    /// The last node chosen by the `round_robin` policy.
    pub(crate) round_robin_last: Option<NodeId>,
    /// Whether the priority being planned is higher than the lowest priority in the queue.
    is_urgent: bool,
}

/// A node with free capacity for at least one of the requested elements.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fit {
    pub(crate) free: FreeKey,
    pub(crate) slot: Slot,
    /// The number of requested elements that fit on the node.
    pub(crate) allocatable: u64,
}

impl<'a> Candidates<'a> {
    /// Begins the bookkeeping for a plan. The caller must have synced `nodes` with `state`.
    pub(crate) fn new(
        nodes: &'a mut NodeIndex,
        state: &'a State,
        input: &PlacementInput,
    ) -> Candidates<'a> {
        let now_ms = input.now_ms.max(state.time_ms());
        let node_count = (nodes.ids.len() as u64).max(1);
        let replan = ReplanTimer::new(now_ms);
        replan.request_before_planned_drains(state);
        Candidates {
            nodes,
            state,
            now_ms,
            reserved: ReservedNodes::default(),
            replan,
            planned: BTreeMap::new(),
            running: RefCell::default(),
            waiting_elements: state.waiting(),
            prefetch_share: state.waiting().div_ceil(node_count),
            is_any_prefetching: OnceCell::new(),
            unoffered_capacity: BTreeMap::new(),
            with_trial: BTreeSet::new(),
            has_placed_failing_task: false,
            round_robin_last: input.turn,
            is_urgent: false,
        }
    }

    /// Prepares for the tasks of the next priority. The caller sets `is_urgent` if tasks with a
    /// lower priority are queued too. Urgent elements may exceed a node's normal prefetch limit.
    pub(crate) fn begin_priority(&mut self, is_urgent: bool) {
        self.is_urgent = is_urgent;
        self.unoffered_capacity.clear();
    }

    pub(crate) fn get(&self, slot: Slot) -> &Candidate {
        &self.nodes.candidates[slot]
    }

    /// Returns all candidate nodes, ordered by id.
    pub(crate) fn all(&self) -> impl Iterator<Item = (Slot, &Candidate)> {
        self.nodes.ids.iter().map(|(_, slot)| (*slot, self.get(*slot)))
    }

    /// Whether the node would be a candidate if it were connected, and is worth waiting for. A node
    /// without a lease is not: it is never declared lost, so the wait could last forever.
    pub(crate) fn may_reconnect(&self, node: &Node) -> bool {
        node.lease_ms > 0 && node.takes_work() && self.nodes.slot(node.id).is_none()
    }

    /// Returns which nodes `request` may use: all nodes, or only those that have asked for work.
    pub(crate) fn node_filter(&self, request: &Request<'_>) -> NodeFilter {
        // A cluster's only candidate node gets work without asking: there is no load to balance.
        let is_single = self.nodes.ids.len() == 1;
        if request.is_pull() && !is_single { NodeFilter::Offering } else { NodeFilter::All }
    }

    /// Whether at least one node can start an element of `request` now. Nodes that have not asked
    /// for work count too.
    pub(crate) fn can_allocate(&self, request: &Request<'_>) -> bool {
        if let Some(node) = request.demand.only {
            return self.nodes.slot(node).is_some_and(|slot| self.allocatable(slot, request) > 0);
        }
        self.fits(request, NodeFilter::All).next().is_some()
    }

    /// Returns the nodes on which at least one requested element can start, the emptiest first.
    pub(crate) fn fits(
        &self,
        request: &Request<'_>,
        node_filter: NodeFilter,
    ) -> impl Iterator<Item = Fit> {
        // Nodes are sorted by free CPUs, so the first node with too few CPUs ends the search.
        let emptiest_first = self.nodes.by_free.nodes(node_filter);
        emptiest_first
            .take_while(|(free, ..)| free.cpu_milli.0 >= request.demand.wants.cpu_milli)
            .map(|&(free, _, slot)| Fit {
                free,
                slot,
                allocatable: self.allocatable(slot, request),
            })
            .filter(|fit| fit.allocatable > 0)
    }

    /// Returns how many requested elements can start on the node without delaying a reservation.
    pub(crate) fn allocatable(&self, slot: Slot, request: &Request<'_>) -> u64 {
        let candidate = self.get(slot);
        if !request.may_use(candidate) {
            return 0;
        }

        let Ok(mut count) = candidate.room().fit(&request.demand, request.count) else { return 0 };
        if request.is_trial_on(candidate.id) {
            count = count.min(u64::from(!self.with_trial.contains(&candidate.id)));
        }
        for reserved in self.reserved.on(slot) {
            count = self.count_allowed_by(reserved, slot, request, count);
        }
        count
    }

    /// Whether the task keeps failing on the node, and this plan may have placed it elsewhere. It then
    /// avoids the node once the plan is committed.
    pub(crate) fn may_soon_avoid(&self, slot: Slot, request: &Request<'_>) -> bool {
        let Some(suspects) = &request.shape.suspects else { return false };
        self.has_placed_failing_task && suspects.failing.contains(&self.get(slot).id)
    }

    /// Returns how many of `count` elements may start on the node without delaying the task for
    /// which `reserved` is kept.
    ///
    /// If all elements are refused, this also schedules a new plan for the time at which they might
    /// qualify as backfill.
    pub(crate) fn count_allowed_by(
        &self,
        reserved: &ReservedCapacity<'_>,
        slot: Slot,
        request: &Request<'_>,
        count: u64,
    ) -> u64 {
        if count == 0 || request.mode == ReservationMode::Ignore {
            return count;
        }
        // A reboot takes the whole node, and an exclusive task its idle GPUs, so attempts would
        // have been stopped in vain.
        if reserved.is_promise
            && (request.reboots(self.state) || request.takes_idle_gpus(self.state))
        {
            return 0;
        }
        if request.mode == ReservationMode::Avoid
            && reserved.bottleneck.is_used_by(&request.demand.amounts())
        {
            return 0;
        }
        if reserved.window.admits(self.now_ms, request.run_time) {
            return count;
        }

        let spare_count = reserved.spare_count(self.get(slot), &request.demand, count);
        if spare_count == 0 {
            self.replan.request_after_refusal(&reserved.window, request.run_time);
        }
        spare_count
    }

    /// Whether an element with this `demand` will fit as soon as the next attempt ends, whichever
    /// attempt that is. Only the emptiest suitable node is checked.
    ///
    /// Each attempt there must by itself free as many CPUs as the element needs. For example, the
    /// result is true for a 1-CPU element and a node that is full of 1-CPU attempts.
    pub(crate) fn fits_after_any_end(&self, demand: &Demand<'_>) -> bool {
        let mut emptiest_first =
            self.nodes.by_free.nodes(NodeFilter::All).map(|(.., slot)| self.get(*slot));
        let Some(candidate) = emptiest_first.find(|node| node.fits_when_idle(demand)) else {
            return false;
        };

        allocated_assignments(&candidate.node).all(|assigned| {
            let released = Amounts { resources: assigned.own(), counted: assigned.counted.clone() };
            let mut taken = candidate.taken.clone();
            taken.remove(&released, assigned.gpus);
            released.resources.cpu_milli >= demand.wants.cpu_milli
                && candidate.room_with(&taken).fit(demand, 1).is_ok()
        })
    }

    /// Allocates resources on the node for `count` of the requested elements.
    pub(crate) fn allocate(&mut self, slot: Slot, request: &Request<'a>, count: u64) {
        debug_assert!(
            self.get(slot).room().fit(&request.demand, count) == Ok(count),
            "a plan never exceeds the capacity of a node"
        );
        debug_assert!(
            self.respects_reservations(slot, request, count),
            "an element on a reserved node either backfills or uses spare capacity"
        );

        let candidate = &self.nodes.candidates[slot];
        if request.is_trial_on(candidate.id) {
            self.with_trial.insert(candidate.id);
        }
        self.has_placed_failing_task |= request.shape.suspects.is_some();
        self.reserved.record_allocation(slot, candidate, request, count, self.now_ms);

        let reboots = request.reboots(self.state);
        let mut gpus_by_element = Vec::new();
        self.nodes.assign(slot, |candidate| {
            gpus_by_element = candidate.taken.add(&candidate.node, &request.demand, count);
            if reboots {
                candidate.close();
            }
        });
        self.waiting_elements = self.waiting_elements.saturating_sub(count);

        // Forecasts later in this plan must know when the new elements will end.
        let allocation = Allocation::starting(self.state, self.now_ms, request);
        let planned = self.planned.entry(self.nodes.candidates[slot].id).or_default();
        if gpus_by_element.is_empty() {
            planned.push((allocation, count));
        } else {
            let with_gpus = |gpus| (Allocation { gpus, ..allocation.clone() }, 1);
            planned.extend(gpus_by_element.into_iter().map(with_gpus));
        }
    }

    fn respects_reservations(&self, slot: Slot, request: &Request<'_>, count: u64) -> bool {
        self.reserved.on(slot).iter().all(|reserved| {
            reserved.window.admits(self.now_ms, request.run_time)
                || reserved.spare_count(self.get(slot), &request.demand, count) == count
        })
    }

    /// Adds the elements of `pick` to the node's `Place` command. They must already be allocated or
    /// prefetched on the node.
    pub(crate) fn push_pick(&mut self, slot: Slot, pick: Pick) {
        debug_assert!(
            self.get(slot).changed_in_plan == self.nodes.plan_number,
            "elements are allocated or prefetched before they are added to a command"
        );
        self.nodes.candidates[slot].push_pick(pick);
    }
}

/// Methods that list the allocations on the nodes, for forecasts and for preemption.
impl<'a> Candidates<'a> {
    /// Returns the allocations that existed on the node before this plan.
    pub(crate) fn running_on(&self, node: &Node) -> Rc<[Allocation<'a>]> {
        let load = || Allocation::all_on(self.state, self.now_ms, node).into();
        self.running.borrow_mut().entry(node.id).or_insert_with(load).clone()
    }

    /// Returns all allocations from before this plan, by node. Draining and disconnected nodes are
    /// included, because their attempts still hold quota and locks.
    pub(crate) fn running_anywhere(&self) -> Vec<Rc<[Allocation<'a>]>> {
        let busy_nodes = self.state.nodes().values().filter(|node| node.running() > 0);
        busy_nodes.map(|node| self.running_on(node)).collect()
    }

    /// Returns one allocation for each element that this plan starts on the node.
    pub(crate) fn planned_on(&self, slot: Slot) -> impl Iterator<Item = &Allocation<'a>> {
        let groups = self.planned.get(&self.get(slot).id).into_iter().flatten();
        groups.flat_map(|(allocation, count)| std::iter::repeat_n(allocation, *count as usize))
    }

    /// Returns one allocation for each element that this plan starts on any node.
    pub(crate) fn planned_anywhere(&self) -> impl Iterator<Item = &Allocation<'a>> {
        let groups = self.planned.values().flatten();
        groups.flat_map(|(allocation, count)| std::iter::repeat_n(allocation, *count as usize))
    }
}

/// Prefetching: sending elements to a busy node, where they wait for short tasks to end.
impl<'a> Candidates<'a> {
    /// Records how many elements with this `shape` fit on nodes that have not asked for work yet.
    /// The number only limits prefetching, so it is not recorded if no node accepts prefetching.
    pub(crate) fn count_unoffered_capacity(&mut self, shape: &'a Shape) {
        let request = Request {
            count: self.waiting_elements,
            may_overflow: false,
            ..Request::for_shape(shape)
        };
        if !request.is_pull()
            || self.unoffered_capacity.contains_key(&request.demand)
            || self.prefetch_targets(&request).next().is_none()
        {
            return;
        }

        let mut allocatable = 0;
        if self.node_filter(&request) == NodeFilter::Offering {
            for fit in self.fits(&request, NodeFilter::NotOffering) {
                allocatable += fit.allocatable;
                if allocatable >= self.waiting_elements {
                    break;
                }
            }
        }
        self.unoffered_capacity.insert(request.demand, allocatable);
    }

    /// Returns the nodes that accept more prefetched elements, the shortest backlog first.
    pub(crate) fn prefetch_targets(&self, request: &Request<'_>) -> impl Iterator<Item = Slot> {
        let ranking = if self.is_urgent {
            &self.nodes.by_urgent_prefetched
        } else {
            &self.nodes.by_prefetched
        };

        // The `pull` policy prefetches only those elements that do not fit on the nodes that will
        // soon ask for work.
        let all_fit_elsewhere = request.is_pull() && self.excess_elements(&request.demand) == 0;
        let nodes_max = if all_fit_elsewhere { 0 } else { usize::MAX };
        ranking.nodes(self.node_filter(request)).take(nodes_max).map(|(.., slot)| *slot)
    }

    /// Returns how many of the requested elements may be prefetched on the node.
    pub(crate) fn prefetchable(&self, slot: Slot, request: &Request<'_>) -> u64 {
        let candidate = self.get(slot);
        let limit = candidate.prefetched_max(self.is_urgent);
        let mut count = limit.saturating_sub(candidate.prefetched).min(request.count);
        if request.is_pull() {
            let share_left = self.prefetch_share.saturating_sub(candidate.prefetched_by_plan());
            count = count.min(share_left).min(self.excess_elements(&request.demand));
        }

        // Prefetch nothing on a reserved node. A node starts prefetched elements as soon as they
        // fit, without asking the planner, so they could take the reserved capacity.
        if count == 0 || !self.reserved.on(slot).is_empty() {
            return 0;
        }
        if self.may_wait_on(candidate, request) { count } else { 0 }
    }

    /// Whether an element of `request` can be prefetched on some node, once fewer elements wait
    /// there.
    pub(crate) fn can_prefetch_soon(&self, request: &Request<'_>) -> bool {
        let is_any_prefetching = || self.all().any(|(_, node)| node.is_prefetching());
        request.may_prefetch
            && request.demand.allows_prefetch(self.state.level())
            && *self.is_any_prefetching.get_or_init(is_any_prefetching)
            && self.all().any(|(slot, node)| {
                node.is_prefetching()
                    && self.reserved.on(slot).is_empty()
                    && self.may_wait_on(node, request)
            })
    }

    /// Counts `count` more elements as prefetched on the node.
    pub(crate) fn prefetch(&mut self, slot: Slot, count: u64) {
        debug_assert!(
            self.reserved.on(slot).is_empty(),
            "nothing is prefetched on a reserved node"
        );
        self.waiting_elements = self.waiting_elements.saturating_sub(count);
        self.nodes.assign(slot, |candidate| candidate.prefetch(count, self.prefetch_share));
    }

    fn may_wait_on(&self, candidate: &Candidate, request: &Request<'_>) -> bool {
        // Do not prefetch on a node that may be broken for this task. A node that fails elements at
        // once looks fast, so it would be sent many and fail them all. There are two warning signs:
        // the task has kept failing there before, or the run's only ended attempt there has failed.
        let run = self.state.runs().get_if_decoded(request.run);
        if request.is_trial_on(candidate.id)
            || run.is_some_and(|run| run.sites.has_only_one_failure_on(candidate.id))
        {
            return false;
        }

        // Never prefetch to a cloud node. After a change of leader, all of its prefetched elements
        // would be launched at once, regardless of the node's task limit.
        request.may_use(candidate)
            && candidate.node.cloud().is_none()
            && candidate.can_start_more()
            && candidate.fits_when_idle(&request.demand)
            && candidate.fits_after_short_attempts(
                self.state,
                request.demand.wants,
                self.nodes.plan_number,
            )
    }

    /// Returns how many waiting elements would remain after filling the nodes that have not asked
    /// for work yet.
    fn excess_elements(&self, demand: &Demand<'_>) -> u64 {
        let unoffered = self.unoffered_capacity.get(demand).copied().unwrap_or(0);
        self.waiting_elements.saturating_sub(unoffered)
    }
}
