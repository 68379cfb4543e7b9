//! Stops attempts, the *victims*, to free quota, locks and capacity for a higher-priority task.
//!
//! Victims take time to exit, so a later plan places the task. Until then, each plan counts the
//! resources of stopping attempts as free, and so stops no further attempts for the same element.
//! Each plan also *promises* these resources to the task: no other task may use them. Without the
//! promise, the requeued victims would take the resources back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use model::{Counted, NodeId, Resources};
use proto::record::Preempt;
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Shape, State};

use super::gang_loans::GangLoans;
use super::projected::{ProjectedNode, ProjectedNodes, remove_from_all};
use super::victims::{self, Victim, VictimSet};
use crate::placement::capacity::{
    Allocation, BackfillWindow, Bottleneck, Candidates, Preemptible, ReservedCapacity,
};
use crate::placement::forecast::WaitingTask;
use crate::placement::nodes::Slot;
use crate::placement::place::{Draft, Loans, PinnedElement};
use crate::placement::request::{QueueEntry, Request};

/// The maximum number of elements for which one plan preempts. Later plans preempt for the others.
const ELEMENTS_MAX: u64 = 256;
/// A preemption that frees quota or locks counts as at least this many elements towards
/// `ELEMENTS_MAX`. It is expensive, because it examines all running attempts.
const ALLOWANCE_SEARCH_COST: u64 = 16;

/// The preemptions of one plan.
#[derive(Debug, Default)]
pub(crate) struct Preemption<'a> {
    /// Caches the lowest priority of all preemptible tasks that have placed elements.
    lowest_priority: Option<u32>,
    /// The cached result of `project_nodes`, and the `Draft::element_budget` for which it is valid.
    /// Placing an element changes that budget, and so invalidates the cache.
    cached_nodes: Option<(u64, ProjectedNodes<'a>)>,
    /// The attempts that this plan preempts.
    stopped: Vec<Preemptible>,
    /// The elements that will start once preempted attempts have exited, by node.
    promised: BTreeMap<Slot, Vec<(QueuedTask, Demand<'a>)>>,
    /// The nodes on which a child task will borrow CPUs, once the attempts that this plan has
    /// preempted for it have exited.
    lender_nodes: BTreeSet<NodeId>,
    /// The attempts whose CPUs a preempting gang will borrow, by node and key in `Node::assigned`.
    pub(crate) gang_lenders: BTreeSet<(NodeId, u64)>,
    /// How much of `ELEMENTS_MAX` this plan has spent: one for each element that it made room for,
    /// but at least `ALLOWANCE_SEARCH_COST` for a preemption that frees a quota or a lock.
    element_count: u64,
    pub(crate) commands: Vec<Preempt>,
}

/// The error of `try_preempt`: preempting would not free enough for the task to start.
pub(crate) struct Shortfall {
    /// The number of elements or gang members that still could not start.
    pub(crate) elements: u64,
}

/// The attempts to preempt so that one more element fits on a node. Options sort by their
/// [`VictimSet`], so the option that stops the fewest attempts comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NodeOption {
    victims: VictimSet,
    node: NodeId,
    slot: Slot,
}

impl<'a> Preemption<'a> {
    /// Whether preemption is worth trying for tasks with this `shape`. Their owner must be allowed
    /// to preempt, and a preemptible task with a lower priority must be on some node. Always false
    /// once this plan has reached `ELEMENTS_MAX`.
    pub(crate) fn is_possible_for(&mut self, state: &State, shape: &Shape) -> bool {
        if self.element_count >= ELEMENTS_MAX {
            return false;
        }

        let lowest_priority = *self.lowest_priority.get_or_insert_with(|| {
            let priorities = state.sharing().preemptible().iter().filter_map(|&(run, position)| {
                Some(state.run(run)?.spec.tasks[position as usize].priority)
            });
            priorities.min().unwrap_or(u32::MAX)
        });
        lowest_priority < shape.priority.0 && state.sharing().may_preempt(&shape.owner)
    }

    pub(crate) fn promised_nodes(&self) -> BTreeSet<Slot> {
        self.promised.keys().copied().collect()
    }

    /// Stops running attempts to make room for a task's elements. Stops none unless at least one
    /// element, or the whole gang, can start afterwards.
    pub(crate) fn try_preempt(
        &mut self,
        draft: &mut Draft<'a>,
        request: &Request<'a>,
    ) -> Result<(), Shortfall> {
        let required = request.shape.at_once();
        let allowed = draft.allowed_count(request);

        // Choose victims for the quota and the locks first, because they free capacity as well.
        let mut victims = if allowed == 0 {
            self.victims_for_allowance(draft, request).ok_or(Shortfall { elements: required })?
        } else {
            Vec::new()
        };
        let mut nodes = self.take_projected_nodes(draft);
        remove_from_all(&mut nodes, &victims);

        // Choose a node for each element, with further victims where capacity is short.
        let wanted = self.wanted_count(draft, request, allowed);
        let loans = GangLoans::of(&draft.candidates, request, &self.lender_nodes);
        let mut slots =
            self.choose_nodes(&draft.candidates, &mut nodes, request, &loans, wanted, &mut victims);
        let found = slots.len() as u64;
        if found < required {
            // Put `nodes` back into the cache only if it is unchanged. Choosing a victim changes
            // `nodes`, and so does choosing a node for a gang member.
            if required == 1 && victims.is_empty() {
                self.cached_nodes = Some((draft.element_budget, nodes));
            }
            return Err(Shortfall { elements: required - found });
        }

        // Victims are chosen separately for each element, and for the quota and locks. Only if
        // there were several such choices can a later one have made an earlier victim unnecessary.
        let has_several_choices = victims.len() > 1 && (found > 1 || allowed == 0);
        if has_several_choices
            && self.spare_needless(draft, request, &loans, &mut slots, &mut victims)
        {
            nodes = self.project_nodes(&draft.candidates);
            remove_from_all(&mut nodes, &victims);
            for (index, slot) in slots.iter().enumerate() {
                let node = nodes.get_mut(slot).expect("it was chosen from the projected nodes");
                let element = loans.next_on(*slot, &slots[..index], request);
                node.taken.add(&draft.candidates.get(*slot).node, &element.demand, 1);
            }
        }

        self.promise_capacity(draft, request, &loans, &nodes, &slots);
        self.stop(request, victims);
        self.element_count += if allowed == 0 { found.max(ALLOWANCE_SEARCH_COST) } else { found };
        self.cached_nodes = Some((draft.element_budget, nodes));
        Ok(())
    }

    /// Preempts attempts for an `--each-node` task, whose elements can each run on only one node.
    /// `of_task` is any request of that task. Returns whether room was made for at least one
    /// element.
    pub(crate) fn try_preempt_pinned(
        &mut self,
        draft: &mut Draft<'a>,
        of_task: &Request<'a>,
    ) -> bool {
        // Take the nodes that need the fewest preemptions first. This matters if a parallel limit
        // allows only some elements to start. A node whose victims are already stopping needs no
        // further preemption, so the next plan chooses it again instead of stopping more attempts.
        let wanted = draft.pinned_count(of_task) as usize;
        let elements = draft.pinned_elements(of_task);
        let mut open = self.cheapest_first(draft, of_task, elements);
        for served in 0..wanted {
            let Some(element) = open.pop_front() else { return served > 0 };
            let request = element.request(of_task);
            let command_count = self.commands.len();
            if self.element_count >= ELEMENTS_MAX || self.try_preempt(draft, &request).is_err() {
                return served > 0;
            }
            // A victim for the quota, or a gang, may have left room on another node.
            let has_choice = (1..open.len()).contains(&(wanted - served - 1));
            if has_choice && self.commands.len() > command_count {
                open = self.cheapest_first(draft, of_task, open.into());
            }
        }
        wanted > 0
    }

    /// Orders the elements for which room can be made by what that costs.
    fn cheapest_first(
        &mut self,
        draft: &mut Draft<'a>,
        of_task: &Request<'a>,
        elements: Vec<PinnedElement<'a>>,
    ) -> VecDeque<PinnedElement<'a>> {
        // The victims for the quota and the locks are stopped whichever node is chosen, and may
        // leave room on one.
        let mut for_allowance = Vec::new();
        if let Some(first) = elements.first().map(|element| element.request(of_task))
            && draft.allowed_count(&first) == 0
        {
            for_allowance = self.victims_for_allowance(draft, &first).unwrap_or_default();
        }
        let mut nodes = self.take_projected_nodes(draft);
        remove_from_all(&mut nodes, &for_allowance);

        let mut options = BTreeMap::new();
        for element in elements {
            let request = element.request(of_task);
            if let Some(node) = nodes.get(&element.slot)
                && let Some(option) =
                    self.option_on(&draft.candidates, element.slot, node, &request, &[])
            {
                options.insert(option, element);
            }
        }
        if for_allowance.is_empty() {
            self.cached_nodes = Some((draft.element_budget, nodes));
        }
        options.into_values().collect()
    }

    /// Preempts attempts so that a child task can start on its parent's node. The child borrows the
    /// parent's CPUs, so only the rest of its demand must be freed. Returns true on success.
    pub(crate) fn try_preempt_on_parent_node(
        &mut self,
        draft: &mut Draft<'a>,
        loans: &Loans<'a>,
        entry: QueueEntry<'a>,
    ) -> bool {
        if entry.shape.gang.is_some() {
            return false;
        }
        let Some(loan) = loans.possible_loan(draft.state, entry) else { return false };
        let Some(request) = draft.next_request_on(entry, loan.node) else { return false };
        let task = WaitingTask::new(draft.state, request, Some(loan));
        let Some(node) = task.lender_node() else { return false };

        // Preempt for only one child per node. A parent lends CPUs to only one element per plan.
        if self.lender_nodes.contains(&node) {
            return false;
        }

        let request = Request { demand: task.demand_on(node).on(node), ..task.request };
        let fits_already =
            draft.candidates.can_allocate(&request) && draft.allowed_count(&request) > 0;
        if fits_already || self.try_preempt(draft, &request).is_err() {
            return false;
        }
        self.lender_nodes.insert(node);
        true
    }

    /// Removes from `victims` the attempts that need not be stopped after all, and returns whether
    /// there were any. For example, the victim chosen for a second element may free enough for the
    /// first element too. The first element then changes its node, which is updated in `slots`.
    fn spare_needless(
        &self,
        draft: &mut Draft<'a>,
        request: &Request<'a>,
        loans: &GangLoans,
        slots: &mut Vec<Slot>,
        victims: &mut Vec<Preemptible>,
    ) -> bool {
        let needs_allowance = draft.allowed_count(request) == 0;

        // Consider the nodes in `slots`, and all nodes of the gangs among the victims. Preempting
        // one member stops its whole gang, which frees capacity on those nodes too.
        let gangs = Vec::from_iter(victims.iter().copied().filter(|victim| victim.gang_size > 1));
        let is_member =
            |victim: &Victim<'_>| gangs.iter().any(|gang| victim.preemptible.ends_with(gang));
        let mut nodes = self.project_nodes(&draft.candidates);
        nodes.retain(|slot, node| slots.contains(slot) || node.victims.iter().any(is_member));

        let count_on = |candidates: &Candidates<'a>, slot: Slot, stopped: &[Preemptible]| {
            // Give a reserved node no more elements than it has in `slots`. Only that many are
            // known not to delay its reservations.
            let count_max = if candidates.reserved.on(slot).is_empty() {
                request.shape.gang.map_or(ELEMENTS_MAX, |gang| gang.per_node_max())
            } else {
                slots.iter().filter(|other| **other == slot).count() as u64
            };
            let mut node = nodes[&slot].clone();
            node.remove(stopped);
            loans.fit_count(candidates, slot, node.taken, request, count_max) as usize
        };

        let mut counts = BTreeMap::from_iter(
            nodes.keys().map(|slot| (*slot, count_on(&draft.candidates, *slot, victims))),
        );
        let mut has_spared = false;
        for spared in victims.clone() {
            let others =
                Vec::from_iter(victims.iter().copied().filter(|other| !other.ends_with(&spared)));
            let mut remaining = counts.clone();
            for (slot, node) in &nodes {
                if node.victims.iter().any(|victim| victim.preemptible.ends_with(&spared)) {
                    remaining.insert(*slot, count_on(&draft.candidates, *slot, &others));
                }
            }
            let all_fit = remaining.values().sum::<usize>() >= slots.len();
            if all_fit && (!needs_allowance || self.frees_allowance(draft, request, &others)) {
                *victims = others;
                counts = remaining;
                has_spared = true;
            }
        }

        if has_spared {
            let places =
                counts.into_iter().flat_map(|(slot, count)| std::iter::repeat_n(slot, count));
            *slots = places.take(slots.len()).collect();
        }
        has_spared
    }

    /// Whether one element of `request`, or its whole gang, gets its quota and locks once `victims`
    /// and the attempts that are already stopping have exited.
    fn frees_allowance(
        &self,
        draft: &mut Draft<'a>,
        request: &Request<'a>,
        victims: &[Preemptible],
    ) -> bool {
        let Some(mut allowance) = draft.allowances.after_claims(request) else {
            return true;
        };
        let is_victim =
            |attempt: Preemptible| victims.iter().any(|victim| attempt.ends_with(victim));
        for allocation in
            draft.candidates.running_anywhere().iter().flat_map(|on_node| on_node.iter())
        {
            if self.is_stopping(allocation) || allocation.preemptible.is_some_and(is_victim) {
                allowance.release(allocation);
            }
        }
        allowance.fit_count(request) > 0
    }

    /// Returns the number of elements to preempt for. `allowed` is how many the quota and locks permit.
    fn wanted_count(&self, draft: &mut Draft<'a>, request: &Request<'a>, allowed: u64) -> u64 {
        let run = draft.state.run(request.run);
        let placeable = run.map_or(0, |run| draft.placeable_count(&run, request.task()));

        // Preempt for only one element if `request` does not describe the task's other elements.
        // This applies to a retry with extra memory, to a child that borrows CPUs, and to an
        // element of an `--each-node` task.
        if request.demand.wants != request.shape.wants || request.shape.each_node.is_some() {
            return 1;
        }
        placeable.min(allowed).min(ELEMENTS_MAX - self.element_count).max(request.shape.at_once())
    }

    /// Chooses the attempts to stop so that the quota and locks allow one more element, or the gang.
    fn victims_for_allowance(
        &self,
        draft: &mut Draft<'a>,
        request: &Request<'a>,
    ) -> Option<Vec<Preemptible>> {
        let mut allowance = draft.allowances.after_claims(request)?;
        let running = draft.candidates.running_anywhere();
        let holders: Vec<&Allocation> = running
            .iter()
            .flat_map(|on_node| on_node.iter())
            .filter(|allocation| allowance.is_blocked_by(request, allocation))
            .collect();

        let mut possible = Vec::new();
        for holder in holders {
            if self.is_stopping(holder) {
                allowance.release(holder);
            } else if let Some(victim) = Victim::of(&draft.candidates, holder) {
                possible.push(victim);
            }
        }

        let chosen = victims::choose(&possible, request, request.locks(), |ending| {
            let mut allowance = allowance.clone();
            for victim in ending {
                allowance.release(&victim.allocation);
            }
            allowance.fit_count(request) > 0
        })?;
        Some(chosen.indices.into_iter().map(|index| possible[index].preemptible).collect())
    }

    /// Returns a node for each of up to `wanted` elements. Each element gets the node with the
    /// cheapest `VictimSet`. Appends the victims to `all_victims`, and updates `nodes` as if the
    /// victims had exited and the elements had started.
    fn choose_nodes(
        &self,
        candidates: &Candidates<'a>,
        nodes: &mut ProjectedNodes<'a>,
        request: &Request<'a>,
        loans: &GangLoans,
        wanted: u64,
        all_victims: &mut Vec<Preemptible>,
    ) -> Vec<Slot> {
        let only = request.demand.only.and_then(|node| candidates.nodes.slot(node));
        let option_on = |slot: Slot, node: &ProjectedNode<'_>, chosen: &[Slot]| {
            self.option_on(candidates, slot, node, &loans.next_on(slot, chosen, request), chosen)
        };
        let all_options = |nodes: &ProjectedNodes<'_>, chosen: &[Slot]| -> BTreeSet<NodeOption> {
            nodes
                .range(only.map_or(0..=Slot::MAX, |slot| slot..=slot))
                .filter_map(|(slot, node)| option_on(*slot, node, chosen))
                .collect()
        };

        let mut chosen = Vec::new();
        let mut options = all_options(nodes, &chosen);
        while (chosen.len() as u64) < wanted
            && let Some(NodeOption { victims: set, slot, .. }) = options.pop_first()
            && let Some(node) = nodes.get_mut(&slot)
        {
            let victims: Vec<Preemptible> =
                set.indices.iter().map(|index| node.victims[*index].preemptible).collect();
            node.remove(&victims);
            let element = loans.next_on(slot, &chosen, request);
            node.taken.add(&candidates.get(slot).node, &element.demand, 1);
            chosen.push(slot);

            // Preempting a gang also frees capacity on other nodes, which changes their options.
            let stops_a_gang = set.attempt_count > victims.len() as u64;
            if stops_a_gang {
                remove_from_all(nodes, &victims);
                options = all_options(nodes, &chosen);
            } else {
                options.extend(option_on(slot, node, &chosen));
            }
            all_victims.extend(victims);
        }
        chosen
    }

    /// Finds the cheapest victims that let one more element start on a node. `chosen` lists the nodes
    /// of the request's previous elements.
    fn option_on(
        &self,
        candidates: &Candidates<'a>,
        slot: Slot,
        node: &ProjectedNode<'_>,
        request: &Request<'a>,
        chosen: &[Slot],
    ) -> Option<NodeOption> {
        let count = 1 + chosen.iter().filter(|other| **other == slot).count() as u64;
        if request.shape.gang.is_some_and(|gang| count > gang.per_node_max()) {
            return None;
        }
        if candidates.may_soon_avoid(slot, request) {
            return None;
        }

        // Skip this node if the freed capacity would go to another task's reservation. Capacity
        // kept for other preempting tasks needs no check, because `node.taken` includes it.
        for reserved in candidates.reserved.on(slot) {
            let is_promise = self.promised_on(slot).iter().any(|(task, _)| *task == reserved.task);
            if !is_promise && candidates.count_allowed_by(reserved, slot, request, count) != count {
                return None;
            }
        }

        let candidate = candidates.get(slot);
        let victims = victims::choose(&node.victims, request, &Counted::NONE, |ending| {
            let mut taken = node.taken.clone();
            for Victim { allocation, .. } in ending {
                taken.remove(&allocation.amounts, allocation.gpus);
            }
            candidate.room_with(&taken).fit(&request.demand, 1).is_ok()
        })?;
        Some(NodeOption { victims, node: candidate.id, slot })
    }

    /// Keeps capacity, quota and locks for the preempting task. `slots` gives the node of each of
    /// its elements. No other task may use the kept capacity, even for backfill.
    fn promise_capacity(
        &mut self,
        draft: &mut Draft<'a>,
        request: &Request<'a>,
        loans: &GangLoans,
        nodes: &ProjectedNodes<'a>,
        slots: &[Slot],
    ) {
        let task = request.task();
        for (index, &slot) in slots.iter().enumerate() {
            let element = loans.next_on(slot, &slots[..index], request);
            self.promised.entry(slot).or_default().push((task, element.demand));
            if let Some(loan) = loans.next_loan(slot, &slots[..index]) {
                let node = draft.candidates.get(slot).id;
                self.lender_nodes.insert(node);
                self.gang_lenders.insert((node, loan.lender));
            }
        }
        draft.record_promised(request, slots.len() as u64);

        let window = Rc::new(BackfillWindow::closed(draft.candidates.now_ms));
        for &slot in BTreeSet::from_iter(slots) {
            let reserved = ReservedCapacity {
                task,
                is_promise: true,
                window: window.clone(),
                taken_at_start: nodes[&slot].taken.clone(),
                headroom_and_load: draft
                    .candidates
                    .get(slot)
                    .room()
                    .headroom_and_load(&request.demand),
                needed_beyond_blockers: Resources::default(),
                bottleneck: Bottleneck::default(),
            };
            draft.candidates.reserved.add(slot, reserved);
        }
    }

    /// Adds a `Preempt` command for the attempts in `victims`. That list is empty if the attempts
    /// that are already stopping free enough resources.
    fn stop(&mut self, request: &Request<'_>, victims: Vec<Preemptible>) {
        if victims.is_empty() {
            return;
        }
        debug_assert!(
            victims.iter().all(|new| self.stopped.iter().all(|old| old.attempt != new.attempt)),
            "no attempt is preempted for two requests"
        );

        self.commands.push(Preempt {
            run: request.run.0,
            task: request.position,
            victims: victims.iter().map(|victim| victim.attempt.into()).collect(),
        });
        self.stopped.extend(victims);
    }

    /// Returns the result of `project_nodes`, and takes it out of the cache if that is still valid.
    fn take_projected_nodes(&mut self, draft: &Draft<'a>) -> ProjectedNodes<'a> {
        match self.cached_nodes.take() {
            Some((budget, nodes)) if budget == draft.element_budget => nodes,
            _ => self.project_nodes(&draft.candidates),
        }
    }

    /// Returns each node as it will be after the preemptions so far. Nodes with prefetched elements
    /// are left out, because those elements would take the freed capacity.
    fn project_nodes(&self, candidates: &Candidates<'a>) -> ProjectedNodes<'a> {
        let usable = candidates.all().filter(|(_, candidate)| candidate.prefetched == 0);
        usable.map(|(slot, _)| (slot, self.project_node(candidates, slot))).collect()
    }

    fn project_node(&self, candidates: &Candidates<'a>, slot: Slot) -> ProjectedNode<'a> {
        let candidate = candidates.get(slot);
        let mut node = ProjectedNode { taken: candidate.taken.clone(), victims: Vec::new() };

        for allocation in candidates.running_on(&candidate.node).iter() {
            // Borrowed CPUs go back to their lender, unless that is stopping too.
            let allocation = match &allocation.without_loan {
                Some(own) if !allocation.is_stopping => own,
                _ => allocation,
            };
            if self.is_stopping(allocation) {
                node.taken.remove(&allocation.amounts, allocation.gpus);
            } else if let Some(victim) = Victim::of(candidates, allocation) {
                node.victims.push(victim);
            }
        }
        for (_, demand) in self.promised_on(slot) {
            node.taken.add(&candidate.node, demand, 1);
        }
        node
    }

    fn promised_on(&self, slot: Slot) -> &[(QueuedTask, Demand<'a>)] {
        self.promised.get(&slot).map_or(&[], Vec::as_slice)
    }

    /// Whether the attempt is already being stopped, or is stopped by this plan.
    fn is_stopping(&self, allocation: &Allocation<'_>) -> bool {
        let is_preempted =
            |attempt: Preemptible| self.stopped.iter().any(|victim| attempt.ends_with(victim));
        allocation.is_stopping || allocation.preemptible.is_some_and(is_preempted)
    }
}
