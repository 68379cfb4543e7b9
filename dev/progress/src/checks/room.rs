//! What tasks need and what is free, counted from the assignments alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{By, Capabilities, NodeId, Requirements, RunId, TaskSpec, UnfitFor, WhenFull, gpus};
use state_machine::{Node, NodeLimits, Run, State, TaskRun};

use crate::cluster::{Cluster, Placed};
use crate::draw::{LICENCE, LOCK};

/// An amount of each resource, at the positions below.
pub(super) type Amounts = [u64; 6];
pub(super) const CPUS: usize = 0;
pub(super) const MEMORY: usize = 1;
pub(super) const GPUS: usize = 2;
const LICENCES: usize = 3;
const TASKS: usize = 4;
pub(super) const LOCKS: usize = 5;

/// The run, the task and the ordinal of an element, and how many attempts it has had.
pub(super) type Key = (RunId, u32, u32, u32);

/// What a queued element needs.
#[derive(Clone)]
pub(super) struct Need {
    pub(super) id: RunId,
    pub(super) run: Arc<Run>,
    pub(super) task: u32,
    pub(super) ordinal: u32,
    pub(super) each: Amounts,
    requirements: Option<Arc<Requirements>>,
}

fn amounts(resources: model::Resources, spec: &TaskSpec) -> Amounts {
    let [gpu_milli, licences] = [gpus::NAME, LICENCE].map(|name| spec.counted.get(name));
    [resources.cpu_milli, resources.memory_bytes, gpu_milli, licences, 1, spec.locks.get(LOCK)]
}

/// What the quota of an owner allows.
pub(super) fn quota(state: &State, owner: &str) -> [Option<u64>; 3] {
    let Some(quota) = state.sharing().quota(owner) else { return [None; 3] };
    [quota.cpu_milli, quota.memory_bytes, quota.counted.get(gpus::NAME).copied()]
}

fn task_quota(state: &State, owner: &str) -> Option<u64> {
    state.sharing().quota(owner)?.tasks
}

impl Need {
    pub(super) fn of(id: RunId, run: &Arc<Run>, task: u32, ordinal: u32) -> Need {
        let spec = &run.spec.tasks[task as usize];
        let raised_bytes = run.tasks[task as usize].raised_memory_bytes(ordinal);
        let each = amounts(spec.resources_at(raised_bytes), spec);
        Need { id, run: run.clone(), task, ordinal, each, requirements: spec.requirements() }
    }

    /// Each queued element of a task.
    pub(super) fn all_of(state: &State, id: RunId, task: u32) -> Vec<Need> {
        let Some(run) = state.run(id) else { return Vec::new() };
        let queued = run.tasks[task as usize].queued.iter();
        queued.map(|ordinal| Need::of(id, &run, task, ordinal)).collect()
    }

    pub(super) fn spec(&self) -> &TaskSpec {
        &self.run.spec.tasks[self.task as usize]
    }

    pub(super) fn task_run(&self) -> &TaskRun {
        &self.run.tasks[self.task as usize]
    }

    pub(super) fn attempts(&self) -> u32 {
        self.task_run().retry_state.get(&self.ordinal).map_or(0, |retry| retry.attempts)
    }

    pub(super) fn waited_ms(&self, now_ms: u64) -> u64 {
        self.run.ready_ms(self.task).map_or(0, |ready_ms| now_ms.saturating_sub(ready_ms))
    }

    pub(super) fn key(&self) -> Key {
        (self.id, self.task, self.ordinal, self.attempts())
    }

    pub(super) fn is_of(&self, task: (RunId, u32)) -> bool {
        (self.id, self.task) == task
    }

    /// The selector of its task.
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.id, self.spec().name)
    }

    /// Whether a quota or a lock has a say in when it starts.
    pub(super) fn is_limited(&self, state: &State) -> bool {
        let mut limits = quota(state, &self.run.spec.owner).into_iter().zip(self.each);
        self.each[LOCKS] > 0
            || task_quota(state, &self.run.spec.owner).is_some()
            || limits.any(|(limit, wanted)| limit.is_some() && wanted > 0)
    }

    /// Whether it is an element of an every-node task, and belongs to this node.
    pub(super) fn is_bound_to(&self, node: &Node) -> bool {
        self.spec().node_of(self.ordinal).is_some_and(|name| node.is_called(name))
    }

    /// The attempt that has submitted it, if it is a child.
    pub(super) fn parent(&self, cluster: &Cluster) -> Option<Placed> {
        let element = self.run.spec.graph.parent?.attempt.element;
        cluster.placed().into_iter().find(|placed| placed.attempt.element == element)
    }

    /// Whether the retries of a task on each node leave it one of the slots of the parallel limit.
    pub(super) fn has_slot(&self) -> bool {
        self.spec().each_node.is_none()
            || self.run.free_slots(self.task) > 0
            || self.run.keeps_slot(self.task, self.ordinal)
    }

    /// Whether it is a gang or runs on each node.
    pub(super) fn is_distributed(&self) -> bool {
        self.spec().gang.is_some() || self.spec().each_node.is_some()
    }

    /// The attempts whose CPUs it may borrow: its parent, or if it is a distributed child, all of
    /// its owner's attempts that have children.
    pub(super) fn lenders(&self, cluster: &Cluster) -> Vec<Placed> {
        if !self.is_distributed() || self.run.spec.graph.parent.is_none() {
            return Vec::from_iter(self.parent(cluster));
        }
        cluster
            .placed()
            .into_iter()
            .filter(|placed| self.counts_as_waiting_parent(placed))
            .collect()
    }

    /// Whether an attempt has the same owner, and children.
    fn counts_as_waiting_parent(&self, placed: &Placed) -> bool {
        placed.run.spec.owner == self.run.spec.owner
            && !placed.live.is_being_ended()
            && placed.run.has_live_children(placed.at.task, placed.at.ordinal)
    }

    /// Whether the node has a fault of the directory or the engine that it needs.
    pub(super) fn is_kept_from(&self, node: &Node) -> bool {
        node.unmet_needs.iter().any(|need| match need {
            UnfitFor::Directory(directory) => {
                self.spec().container.image.is_empty() && self.spec().cwd == *directory
            }
            UnfitFor::ContainerEngine => !self.spec().container.image.is_empty(),
            UnfitFor::DiskSpace => !self.spec().may_use_disk_reserve(),
            other => unreachable!("the state does not store {other}"),
        })
    }

    /// Whether the node is drained, or will be before an attempt that starts now is sure to have ended.
    pub(super) fn is_drained_from(&self, cluster: &Cluster, node: &Node) -> bool {
        let spec = self.spec();
        if spec.nodes.allow_drained {
            return false;
        }
        let Some(planned) = &node.planned_drain else { return node.drain.is_some() };

        let timeouts = [spec.timeout_ms, spec.total_timeout_ms].into_iter().filter(|ms| *ms > 0);
        let ran_ms = cluster.state().shape(&self.run, (self.id, self.task)).ran_ms;
        let needed_ms = timeouts.min().or(ran_ms.map(|ms| 2 * ms));
        node.drain.is_some() || needed_ms.is_none_or(|ms| cluster.now_ms + ms > planned.at_ms)
    }

    /// Whether it may run on a node, however large that is.
    fn accepts(&self, node: &Node, limits: NodeLimits) -> bool {
        let spec = self.spec();
        let has_disk = limits.free_disk_percent >= Some(spec.placement.headroom_percent);
        if (spec.each_node.is_some() && !self.is_bound_to(node))
            || limits.refused_sizes.excludes(spec.resources)
            || (spec.placement.count_disk && !has_disk)
            || !node.capabilities().contains(Capabilities::needed_by(&self.run.spec, spec))
        {
            return false;
        }
        self.requirements.as_ref().is_none_or(|required| {
            selects(required, node)
                && required.level <= limits.task_level
                && limits.enforced_for(required.is_enforced_by_engine).contains(required.enforced)
        })
    }
}

/// Whether a node has the name and the labels that a task asks for.
pub(super) fn selects(required: &Requirements, node: &Node) -> bool {
    (required.nodes.names.is_empty() || required.nodes.names.contains(&node.name))
        && required.nodes.constraints.iter().all(|one| one.is_met(&node.labels))
}

/// The elements that could be placed, the oldest first: the first of each task, and all that are
/// bound to a node.
pub(super) fn waiting(state: &State) -> Vec<Need> {
    let mut waiting = Vec::new();
    for (id, run) in state.runs().iter() {
        for (spec, task) in run.spec.tasks.iter().zip(0..) {
            if !run.can_place_more(task) || run.parallel_left() < spec.at_once() {
                continue;
            }
            let count = if spec.each_node.is_some() { usize::MAX } else { 1 };
            let queued = run.tasks[task as usize].queued.iter();
            let needs = queued.map(|ordinal| Need::of(id, &run, task, ordinal));
            waiting.extend(needs.filter(Need::has_slot).take(count));
        }
    }
    waiting
}

/// What some attempts have.
#[derive(Clone)]
pub(super) struct Held<'a> {
    cluster: &'a Cluster,
    nodes: BTreeMap<NodeId, Amounts>,
    /// The thousandths of each GPU of each node.
    devices: BTreeMap<(NodeId, usize), u64>,
    owners: BTreeMap<String, Amounts>,
    /// The thousandths of GPUs in `owners` that were not requested.
    extra_gpus: BTreeMap<String, u64>,
    /// The number of attempts of each owner and generation.
    tasks: BTreeMap<(String, u32), u64>,
}

impl<'a> Held<'a> {
    pub(super) fn nothing(cluster: &'a Cluster) -> Held<'a> {
        Held {
            cluster,
            nodes: BTreeMap::new(),
            devices: BTreeMap::new(),
            owners: BTreeMap::new(),
            extra_gpus: BTreeMap::new(),
            tasks: BTreeMap::new(),
        }
    }

    pub(super) fn by(cluster: &'a Cluster, counts: impl Fn(&Placed) -> bool) -> Held<'a> {
        let mut held = Held::nothing(cluster);
        for placed in cluster.placed().iter().filter(|placed| counts(placed)) {
            let mut own = amounts(placed.at.own(), placed.spec());
            let extra_milli = placed.at.counted.get(gpus::NAME) - own[GPUS];
            if extra_milli > 0 {
                own[GPUS] += extra_milli;
                *held.extra_gpus.entry(placed.run.spec.owner.clone()).or_default() += extra_milli;
            }
            held.add(placed.live.node, &placed.run, own);
            for device in placed.at.gpus.iter() {
                *held.devices.entry((placed.live.node, device)).or_default() +=
                    own[GPUS].min(gpus::WHOLE);
            }
        }
        held
    }

    pub(super) fn add(&mut self, node: NodeId, run: &Run, amounts: Amounts) {
        let owner = &run.spec.owner;
        *self.tasks.entry((owner.clone(), run.generation())).or_default() += amounts[TASKS];
        let of_owner = self.owners.entry(owner.clone()).or_default();
        for sums in [self.nodes.entry(node).or_default(), of_owner] {
            sums.iter_mut().zip(amounts).for_each(|(sum, amount)| *sum += amount);
        }
    }

    /// The same without the CPUs that a child may borrow from these attempts.
    pub(super) fn with_loans(&self, need: &Need, lenders: &[Placed]) -> Held<'a> {
        let state = self.cluster.state();
        let mut held = self.clone();
        let mut lent_milli = 0;
        let mut lenders_by_node = BTreeMap::new();
        for lender in lenders {
            let node = state.node(lender.live.node).expect("what is placed has a node");
            let cpu_milli = node.lendable_cpu_milli(lender.live.seq);
            lent_milli += cpu_milli;

            // Each element borrows from only one lender.
            let mut with_loan = held.clone();
            let taken = &mut with_loan.nodes.entry(node.id).or_default()[CPUS];
            *taken = taken.saturating_sub(cpu_milli);
            let count = lenders_by_node.entry(node.id).or_insert(0);
            if cpu_milli > 0 && with_loan.count_on(node, need) > *count {
                *count += 1;
                held = with_loan;
            }
        }

        let owner = &need.run.spec.owner;
        let taken = &mut held.owners.entry(owner.clone()).or_default()[CPUS];
        *taken = taken.saturating_sub(lent_milli.min(quota(state, owner)[CPUS].unwrap_or(0)));
        held
    }

    /// Whether a child fits on these nodes and into its limits if it borrows from `lenders`. It may
    /// use their quota on other nodes if it is distributed, or cannot run on that of its parent.
    pub(super) fn fits_with_loans<'n>(
        &self,
        nodes: impl Iterator<Item = &'n Node>,
        need: &Need,
        lenders: &[Placed],
    ) -> bool {
        if lenders.is_empty() {
            return false;
        }
        let held = self.with_loans(need, lenders);
        let goes_anywhere = need.is_distributed() || self.is_stranded(need, &lenders[0]);
        let nodes = nodes.filter(|node| goes_anywhere || node.id == lenders[0].live.node);
        held.is_within_limits(need) && held.has_room(nodes, need)
    }

    /// The CPUs that the run of a child's parent has to lend on nodes where the child cannot run.
    pub(super) fn stranded_milli(&self, need: &Need) -> u64 {
        let parent_run = need.run.spec.graph.parent.map(|parent| parent.attempt.element.run);
        let mut parents = self.cluster.placed();
        parents
            .retain(|placed| Some(placed.at.run) == parent_run && self.is_stranded(need, placed));
        let lendable = parents.iter().filter_map(|parent| {
            Some(self.cluster.state().node(parent.live.node)?.lendable_cpu_milli(parent.live.seq))
        });
        if need.is_distributed() { 0 } else { lendable.sum() }
    }

    /// The same without the quota of the [stranded CPUs](Self::stranded_milli), which a child may use elsewhere.
    pub(super) fn with_stranded_quota(&self, need: &Need) -> Held<'a> {
        let mut held = self.clone();
        let taken = &mut held.owners.entry(need.run.spec.owner.clone()).or_default()[CPUS];
        *taken = taken.saturating_sub(self.stranded_milli(need));
        held
    }

    /// Whether a child could not run on its parent's node even if only waiting parents were there.
    fn is_stranded(&self, need: &Need, parent: &Placed) -> bool {
        let node = self.cluster.state().node(parent.live.node).expect("what is placed has a node");
        let mut parents = Held::by(self.cluster, |placed| need.counts_as_waiting_parent(placed));
        let taken = &mut parents.nodes.entry(node.id).or_default()[CPUS];
        *taken = taken.saturating_sub(parent.at.wants.cpu_milli);
        need.counts_as_waiting_parent(parent)
            && (!node.takes_work()
                || need.is_kept_from(node)
                || need.is_drained_from(self.cluster, node)
                || parents.count_within(node, NodeLimits::default(), need) == 0)
    }

    /// How many elements fit on a node, or how many members of a gang may go there.
    pub(super) fn count_on(&self, node: &Node, need: &Need) -> u64 {
        if need.is_kept_from(node) || need.is_drained_from(self.cluster, node) {
            return 0;
        }
        let suspects = self.cluster.state().suspects((need.id, need.task));
        let has_more_memory = need.each[MEMORY] > need.spec().resources.memory_bytes;
        if !has_more_memory && suspects.is_some_and(|nodes| nodes.avoided.contains(&node.id)) {
            return 0;
        }
        self.count_within(node, self.cluster.view.limits(node.id), need)
    }

    pub(super) fn count_within(&self, node: &Node, limits: NodeLimits, need: &Need) -> u64 {
        let spec = need.spec();
        let usable = |all: u64| all * u64::from(100 - spec.placement.headroom_percent) / 100;
        let all = [
            usable(node.capacity.cpu_milli),
            usable(node.capacity.memory_bytes),
            node.counted.get(gpus::NAME),
            node.counted.get(LICENCE),
            limits.tasks_max,
        ];
        let mut taken = self.nodes.get(&node.id).copied().unwrap_or_default();
        // A missing GPU is not among those that the node offers, but attempts may still hold it.
        let on_missing = node.missing_gpus.iter().filter_map(|at| self.devices.get(&(node.id, at)));
        taken[GPUS] -= on_missing.sum::<u64>();
        if spec.placement.by == By::Measured {
            taken[CPUS] += limits.foreign.cpu_milli;
            taken[MEMORY] += limits.foreign.memory_bytes;
        }
        // A headroom of memory also applies to a task that reserves none.
        if taken[MEMORY] > all[MEMORY] || !need.accepts(node, limits) {
            return 0;
        }

        let counts = [CPUS, MEMORY, GPUS, LICENCES, TASKS]
            .map(|at| all[at].saturating_sub(taken[at]).checked_div(need.each[at]));
        let is_alone = spec.each_node.is_some() || spec.gang.is_some_and(|gang| !gang.share_nodes);
        let most = if is_alone { 1 } else { u64::MAX };
        counts.into_iter().flatten().fold(most, u64::min).min(self.count_on_gpus(node, need))
    }

    pub(super) fn count_on_gpus(&self, node: &Node, need: &Need) -> u64 {
        let devices = node.gpus().usable_for(need.each[GPUS]);
        let free = devices.map(|at| gpus::WHOLE - self.devices.get(&(node.id, at)).unwrap_or(&0));
        match need.each[GPUS] {
            0 => u64::MAX,
            share @ ..gpus::WHOLE => free.map(|free| free / share).sum(),
            wanted => free.filter(|free| *free == gpus::WHOLE).sum::<u64>() / wanted,
        }
    }

    /// Whether it fits on these nodes, with all members if it is a gang.
    pub(super) fn has_room<'n>(&self, nodes: impl Iterator<Item = &'n Node>, need: &Need) -> bool {
        nodes.map(|node| self.count_on(node, need)).sum::<u64>() >= need.spec().at_once()
    }

    pub(super) fn is_within_limits(&self, need: &Need) -> bool {
        self.allowed_count(need) >= need.spec().at_once()
    }

    /// How many elements the quota and the lock allow.
    pub(super) fn allowed_count(&self, need: &Need) -> u64 {
        let state = self.cluster.state();
        let owner = &need.run.spec.owner;
        let mut held = self.owners.get(owner).copied().unwrap_or_default();
        if need.run.spec.submitting_run().is_some() {
            held[GPUS] -= self.extra_gpus.get(owner).unwrap_or(&0);
        }
        let limits = quota(state, owner).into_iter().enumerate();
        let by_quota = limits
            .filter_map(|(at, limit)| limit?.saturating_sub(held[at]).checked_div(need.each[at]));
        let placed = self.tasks.get(&(owner.clone(), need.run.generation())).copied().unwrap_or(0);
        let by_tasks = task_quota(state, owner).map(|limit| limit.saturating_sub(placed));

        let locked: u64 = self.owners.values().map(|held| held[LOCKS]).sum();
        let by_lock = state.locks().size(LOCK).saturating_sub(locked).checked_div(need.each[LOCKS]);
        by_quota.chain(by_tasks).chain(by_lock).min().unwrap_or(u64::MAX)
    }
}

/// Whether a gang has reserved fewer nodes than it needs, not counting those that have left since.
pub(super) fn has_partial_reservation(state: &State, (id, task): (RunId, u32)) -> bool {
    let Some(reservation) = state.sharing().reservation((id, task)) else { return false };
    let members = state.run(id).map_or(0, |run| run.spec.tasks[task as usize].at_once());
    let present = reservation.nodes.iter().filter(|node| state.node(**node).is_some());
    members > 1 && (present.count() as u64) < members
}

/// The machines that the pools could still start for an element.
pub(super) fn future_machines<'a>(state: &'a State, need: &Need) -> impl Iterator<Item = &'a Node> {
    let waits = need.spec().placement.when_full == WhenFull::Wait || need.attempts() > 0;
    state.pools().open().flat_map(move |pool| {
        let left = (pool.spec.max as usize).saturating_sub(pool.machines.len());
        std::iter::repeat_n(&*pool.template, if waits { left } else { 0 })
    })
}

/// Remembers since when something has been so without a break.
pub(super) struct Durations<K>(BTreeMap<K, u64>);

impl<K> Default for Durations<K> {
    fn default() -> Self {
        Durations(BTreeMap::new())
    }
}

impl<K: Ord + Copy> Durations<K> {
    /// Takes all that is so now, and returns one that has been for longer than `bound_ms`.
    pub(super) fn update(
        &mut self,
        keys: impl Iterator<Item = K>,
        now_ms: u64,
        bound_ms: u64,
    ) -> Option<K> {
        self.0 = keys.map(|key| (key, self.0.get(&key).copied().unwrap_or(now_ms))).collect();
        self.0.iter().find(|(_, since_ms)| now_ms - **since_ms > bound_ms).map(|(key, _)| *key)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = K> {
        self.0.keys().copied()
    }
}

/// The fault of a check about a queued element, with what `why` says about it.
pub(super) fn fault(check: &str, cluster: &Cluster, key: Key) -> crate::Fault {
    let (id, task, ordinal, _) = key;
    let need = Need::of(id, &cluster.state().run(id).expect("it is queued"), task, ordinal);
    let told = Vec::from_iter(cluster.why(&need.name()).into_iter().map(|reason| reason.text));
    let task = crate::trace::describe(need.spec());
    format!("{check}: element {ordinal} of {}, {task}: {told:?}", need.name())
}
