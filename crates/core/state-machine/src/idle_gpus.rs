//! Gives the attempts of an exclusive task the idle GPUs of their nodes.
//!
//! This happens after the placement. If the GPUs were part of the request, the task could not run on
//! nodes with fewer of them, or under a smaller quota.
//!
//! These *extra* GPUs come from the part of the quota that no placed or queued task requests. They then
//! count against later jobs, except those that a task submits: the exclusive task may be waiting for
//! such a job, and a running process cannot give a GPU back.

use model::{
    Amounts, Counted, GpuSet, JobSpec, NodeId, Quota, RunId, TaskPosition, TaskSpec, gpus, level,
};

use crate::context::Context;
use crate::fit::Demand;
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

    let mut spare_milli = spare_quota_milli(state, &owner);

    // Each round gives every attempt one more GPU, and drops the attempts that find none.
    while !attempts.is_empty() {
        attempts.retain(|&(node, seq)| {
            if spare_milli < gpus::WHOLE {
                return false;
            }
            let Some(gpu) = next_idle(state, node, seq) else { return false };
            let Some(node) = state.node_mut(node) else { return false };
            node.add_gpu(seq, gpu);
            state.sharing.holdings.add_extra_gpus(&owner, gpus::WHOLE);
            spare_milli -= gpus::WHOLE;
            true
        });
    }
}

/// The thousandths of GPUs in an owner's quota that are neither held nor requested by a queued task.
///
/// Without the queue, a series of exclusive tasks could keep a request waiting forever, and take the
/// quota of elements that come later in the same plan.
fn spare_quota_milli(state: &State, owner: &str) -> u64 {
    let quota = state.sharing.quota(owner);
    let limit_milli = quota.and_then(|quota| quota.counted.get(gpus::NAME).copied());
    let Some(limit_milli) = limit_milli.filter(|milli| *milli != Quota::NO_LIMIT) else {
        return u64::MAX;
    };
    let held_milli = state.sharing.held_with_extra_gpus(owner).counted.get(gpus::NAME);
    let mut spare_milli = limit_milli.saturating_sub(held_milli);

    for (shape, tasks) in state.queue.shapes().filter(|(shape, _)| &*shape.owner == owner) {
        let each_milli = Demand::of(shape).counted().get(gpus::NAME);
        if each_milli == 0 || each_milli.saturating_mul(shape.at_once()) > limit_milli {
            continue;
        }
        for &(id, position) in tasks.by_age().keys() {
            let Some(run) = state.run(id) else { continue };
            let task = &run.tasks[position as usize];
            let parallel_max = run.spec.tasks[position as usize].indices().parallel_max();
            let count = task.queued.len().min(task.parallel_left(parallel_max));
            spare_milli = spare_milli.saturating_sub(each_milli.saturating_mul(count));
            if spare_milli < gpus::WHOLE {
                return 0;
            }
        }
    }
    spare_milli
}

/// Whether the quota allows `more` for this job, also beside the extra GPUs that count against it.
///
/// For a plan, only the planner checks this. A plan is committed node by node, so an exempt job may
/// come before another that was within the quota when it was planned.
pub(crate) fn is_within_quota(state: &State, job: &JobSpec, more: &Amounts) -> bool {
    let Some(quota) = state.sharing.quota(&job.owner) else { return true };
    let held = match job.submitting_run() {
        Some(_) => state.sharing.held(&job.owner),
        None => state.sharing.held_with_extra_gpus(&job.owner),
    };
    quota.fit_count(&held, more).is_ok()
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
