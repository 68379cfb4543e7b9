//! Gives the attempts of an exclusive task the idle GPUs of their nodes.
//!
//! This happens after the placement, and the planner knows nothing of it. If the GPUs were part of
//! the request, the task could not run on nodes with fewer of them, or under a smaller quota.
//!
//! These extra GPUs are granted only while all the owner's GPUs stay within the quota. But they never
//! count against a later request: the exclusive task may be waiting for the job that makes it.

use model::{Amounts, Counted, GpuSet, NodeId, RunId, TaskPosition, TaskSpec, gpus, level};

use crate::context::Context;
use crate::node::Node;
use crate::run::ActiveAttempt;
use crate::state::State;

impl State {
    /// The counted resources that an attempt of this task holds, which may be more than it requests.
    pub fn counted_of<'a>(&'a self, live: &ActiveAttempt, spec: &'a TaskSpec) -> &'a Counted {
        if spec.takes_idle_gpus()
            && let Some(node) = self.node(live.node)
        {
            return node.counted_of(live.seq, spec);
        }
        &spec.counted
    }
}

/// Adds GPUs to elements that have just been assigned. They share the rest of the quota evenly.
pub(crate) fn grant(
    state: &mut State,
    context: &Context,
    run: RunId,
    task: TaskPosition,
    ordinals: impl Iterator<Item = u32>,
) {
    let Some(run) = state.runs.get_if_decoded(run) else { return };
    let spec = &run.spec.tasks[task as usize];
    if context.level < level::EXCLUSIVE_GPUS || !may_have_extra(spec) {
        return;
    }
    let owner = run.spec.owner.clone();
    let live = &run.tasks[task as usize].live;
    let mut attempts: Vec<(NodeId, u64)> = ordinals
        .filter_map(|ordinal| live.get(&ordinal))
        .map(|live| (live.node, live.seq))
        .collect();

    // Each round gives every attempt one more GPU, and drops the attempts that find none.
    while !attempts.is_empty() {
        attempts.retain(|&(node, seq)| {
            let counted = Counted::of_gpus(state.sharing.extra_gpu_milli(&owner) + gpus::WHOLE);
            let extra = Amounts { counted, ..Amounts::default() };
            if state.sharing.check_quota(&owner, &extra).is_err() {
                return false;
            }
            let Some(gpu) = next_idle(state, node, seq) else { return false };
            let Some(node) = state.node_mut(node) else { return false };
            node.add_gpu(seq, gpu);
            state.sharing.holdings.add_extra_gpus(&owner, gpus::WHOLE);
            true
        });
    }
}

/// The counted resources that an attempt of a task holds if it has these GPUs.
pub(crate) fn counted_with(spec: &TaskSpec, own: GpuSet) -> Counted {
    let mut counted = spec.counted.clone();
    if may_have_extra(spec) {
        let own_milli = u64::from(own.0.count_ones()) * gpus::WHOLE;
        counted.add(&Counted::of_gpus(own_milli.saturating_sub(counted.get(gpus::NAME))));
    }
    counted
}

/// The thousandths of GPUs in `held` that the task has not requested.
pub(crate) fn extra_milli(spec: &TaskSpec, held: &Counted) -> u64 {
    held.get(gpus::NAME).saturating_sub(spec.counted.get(gpus::NAME))
}

/// An attempt has either a share of one GPU, or whole ones.
fn may_have_extra(spec: &TaskSpec) -> bool {
    spec.takes_idle_gpus() && spec.counted.get(gpus::NAME).is_multiple_of(gpus::WHOLE)
}

/// The number of a GPU that the assignment `seq` can have in addition.
fn next_idle(state: &State, node: NodeId, seq: u64) -> Option<usize> {
    let node = state.node(node)?;
    let assigned = node.assigned.get(&seq)?;

    // On a larger node than it has asked for, it may run beside a task whose GPUs are reserved.
    let fills_node = assigned.wants.cpu_milli >= node.capacity.cpu_milli;
    if !fills_node && has_reserved_gpus(state, node) {
        return None;
    }

    // A process that sees a slice cannot use whole cards, so the two kinds are never mixed.
    let offered = node.gpus();
    let is_slice = |gpu: usize| offered.slices.contains(gpu);
    let idle = offered.usable_for(gpus::WHOLE).filter(|gpu| node.gpus_in_use.used(*gpu) == 0);
    idle.filter(|gpu| assigned.gpus.iter().all(|own| is_slice(own) == is_slice(*gpu)))
        .min_by_key(|gpu| is_slice(*gpu))
}

fn has_reserved_gpus(state: &State, node: &Node) -> bool {
    for reservation in state.sharing.reservations() {
        let (run, task) = reservation.task;
        if reservation.nodes.contains(&node.id)
            && let Some(run) = state.run(run)
            && run.spec.tasks[task as usize].counted.get(gpus::NAME) > 0
        {
            return true;
        }
    }
    false
}
