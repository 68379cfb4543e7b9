//! What tasks need and what is free, counted from the assignments alone.

use std::collections::BTreeMap;

use model::{NodeId, RunId, TaskSpec, gpus};
use state_machine::{Assigned, Node, Run, State};

use crate::work::LOCK;

/// CPUs, memory, GPUs, and units of the lock.
pub(super) type Amounts = [u64; 4];
pub(super) const CPUS: usize = 0;
pub(super) const MEMORY: usize = 1;
const LOCKS: usize = 3;

/// What the first queued element of a run needs.
#[derive(Clone)]
pub(super) struct Need {
    pub(super) run: RunId,
    pub(super) ordinal: u32,
    pub(super) owner: String,
    pub(super) spec: TaskSpec,
    pub(super) each: Amounts,
}

fn amounts(resources: model::Resources, spec: &TaskSpec) -> Amounts {
    [
        resources.cpu_milli,
        resources.memory_bytes,
        spec.counted.get(gpus::NAME),
        spec.locks.get(LOCK),
    ]
}

impl Need {
    pub(super) fn of(id: RunId, run: &Run) -> Need {
        let task = &run.tasks[0];
        let spec = run.spec.tasks[0].clone();
        let ordinal = task.queued.first().unwrap_or(0);
        let each = amounts(spec.resources_at(task.raised_memory_bytes(ordinal)), &spec);
        Need { run: id, ordinal, owner: run.spec.owner.clone(), spec, each }
    }

    /// Whether a quota or a lock has a say in when it starts.
    pub(super) fn is_limited(&self, state: &State) -> bool {
        self.each[LOCKS] > 0 || state.sharing().quota(&self.owner).is_some()
    }
}

/// The runs with an element that could be placed, the oldest first.
pub(super) fn waiting(state: &State) -> Vec<Need> {
    let waiting = state.runs().iter().filter(|(_, run)| run.can_place_more(0));
    waiting.map(|(id, run)| Need::of(id, &run)).collect()
}

/// What some attempts have.
#[derive(Default)]
pub(super) struct Held {
    nodes: BTreeMap<NodeId, Amounts>,
    owners: BTreeMap<String, Amounts>,
}

impl Held {
    pub(super) fn by(state: &State, counts: impl Fn(&Assigned) -> bool) -> Held {
        let mut held = Held::default();
        for node in state.nodes().values() {
            for at in node.assigned.values().filter(|at| counts(at)) {
                let run = state.run(at.run).expect("what is placed has a run");
                let own = amounts(at.own(), &run.spec.tasks[0]);
                let of_owner = held.owners.entry(run.spec.owner.clone()).or_default();
                for sums in [held.nodes.entry(node.id).or_default(), of_owner] {
                    sums.iter_mut().zip(own).for_each(|(sum, amount)| *sum += amount);
                }
            }
        }
        held
    }

    /// How many elements fit on a node, or how many members of a gang may go there.
    pub(super) fn count_on(&self, node: &Node, need: &Need) -> u64 {
        let all =
            [node.capacity.cpu_milli, node.capacity.memory_bytes, node.counted.get(gpus::NAME)];
        let taken = self.nodes.get(&node.id).copied().unwrap_or_default();
        let fit =
            (0..3).filter_map(|at| all[at].saturating_sub(taken[at]).checked_div(need.each[at]));
        let is_met = need.spec.nodes.constraints.iter().all(|one| one.is_met(&node.labels));
        let most = if need.spec.gang.is_some_and(|gang| !gang.share_nodes) { 1 } else { u64::MAX };
        if is_met { fit.min().unwrap_or(1).min(most) } else { 0 }
    }

    /// Whether it fits on these nodes, with all members if it is a gang.
    pub(super) fn has_room<'a>(&self, nodes: impl Iterator<Item = &'a Node>, need: &Need) -> bool {
        nodes.map(|node| self.count_on(node, need)).sum::<u64>() >= need.spec.at_once()
    }

    pub(super) fn is_within_limits(&self, state: &State, need: &Need) -> bool {
        let locked: u64 = self.owners.values().map(|held| held[LOCKS]).sum();
        let locks = need.each[LOCKS] * need.spec.at_once();
        let cpus = state.sharing().quota(&need.owner).and_then(|quota| quota.cpu_milli);
        (locks == 0 || locked + locks <= state.locks().size(LOCK))
            && self.is_within(need, CPUS, cpus)
            && self.has_memory_in_quota(state, need)
    }

    pub(super) fn has_memory_in_quota(&self, state: &State, need: &Need) -> bool {
        self.is_within(
            need,
            MEMORY,
            state.sharing().quota(&need.owner).and_then(|quota| quota.memory_bytes),
        )
    }

    fn is_within(&self, need: &Need, at: usize, limit: Option<u64>) -> bool {
        let held = self.owners.get(&need.owner).map_or(0, |held| held[at]);
        let wanted = need.each[at];
        wanted == 0 || limit.is_none_or(|limit| held + wanted * need.spec.at_once() <= limit)
    }
}

/// The machines that the pools could still start.
pub(super) fn future_machines(state: &State) -> impl Iterator<Item = &Node> {
    state.pools().open().flat_map(|pool| {
        std::iter::repeat_n(
            &*pool.template,
            (pool.spec.max as usize).saturating_sub(pool.machines.len()),
        )
    })
}

/// Keeps since when each of `now` has been so without a break, and returns for how long.
pub(super) fn durations<K: Ord + Clone>(
    since: &mut BTreeMap<K, u64>,
    now: impl Iterator<Item = K>,
    now_ms: u64,
) -> Vec<(K, u64)> {
    *since = now.map(|key| (key.clone(), since.get(&key).copied().unwrap_or(now_ms))).collect();
    since.iter().map(|(key, since_ms)| (key.clone(), now_ms - since_ms)).collect()
}
