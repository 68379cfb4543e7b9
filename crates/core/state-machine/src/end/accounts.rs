//! Releases the resources of an ended attempt, and records its usage and its run time.

use model::{Amounts, Element, Ending, JobSpec, Occupancy, Outcome, StopCause, TaskSpec, level};

use crate::context::Context;
use crate::idle_gpus;
use crate::node::Node;
use crate::run::ActiveAttempt;
use crate::sharing::{Dominant, dominant};
use crate::state::State;

/// Returns how long the attempt has held its resources, for usage reports. Call this before
/// [`release`], which forgets the CPUs that the attempt has lent or borrowed.
pub(super) fn occupancy(
    state: &State,
    context: &Context,
    spec: &TaskSpec,
    live: &ActiveAttempt,
    outcome: &Outcome,
) -> Occupancy {
    // A start may hang for minutes before it is given up or canceled, which is not its owner's doing.
    let is_exempt = context.level >= level::SHARED_DIRECTORIES
        && matches!(outcome.ending, Ending::NotStarted(_));
    if context.level < level::OCCUPANCY || is_exempt {
        return Occupancy::default();
    }

    // Charge until now, instead of until the reported end, in two cases. A lost attempt has no
    // reported end. An attempt that waited for its gang or for a reboot has held its resources
    // after its command exited.
    let ends_now = outcome.ended_us == 0 || live.succeeded.is_some();
    let until_ms = if ends_now { context.now_ms } else { outcome.ended_us / 1000 };

    let node = state.node(live.node).filter(|node| !node.borrowers.is_empty());
    let loans = node.into_iter().flat_map(|node| node.loans_of(live.seq));
    let outcome_has_limit = outcome.usage.memory_limit_bytes == live.raised_memory_bytes;
    Occupancy {
        is_since_placement: live.has_room_since_placement,
        until_ms: if ends_now { until_ms } else { 0 },
        shared_cpu_ms: loans.map(|loan| loan.cpu_ms(until_ms)).fold(0, u64::saturating_add),
        raised_memory_bytes: if outcome_has_limit { 0 } else { live.raised_memory_bytes },
        extra_gpu_milli: idle_gpus::extra_milli(spec, state.counted_of(live, spec)),
    }
}

/// Frees the locks, node capacity and quota that the attempt held. Charges the attempt's usage to
/// the job's owner.
pub(super) fn release(
    state: &mut State,
    context: &Context,
    job: &JobSpec,
    generation: u32,
    spec: &TaskSpec,
    live: &ActiveAttempt,
    outcome: &Outcome,
) {
    state.locks.release(&spec.locks);

    let mut resources = spec.resources_at(live.raised_memory_bytes);
    let held = state.counted_of(live, spec);
    let usage_rate = dominant(resources, held);
    let extra_gpu_milli = idle_gpus::extra_milli(spec, held);
    if let Some(node) = state.node_mut(live.node) {
        resources.cpu_milli = remove_from(node, live.seq, context).unwrap_or(resources.cpu_milli);
        if !outcome.is_checkpointed() {
            node.allocate();
        }
    }

    // Charge the attempt's whole usage now if its start was never reported. An attempt with a
    // reported start was already charged while it ran.
    let is_start_reported = live.started_us > 0;
    let has_run = is_start_reported || !matches!(outcome.ending, Ending::NotStarted(_));
    if context.level >= level::SHARING && has_run {
        let uncounted = if is_start_reported { Dominant::default() } else { usage_rate };
        state.sharing.charge(&job.owner, context.now_ms, uncounted, ran_ms(context, live, outcome));
    }

    let counted = if is_start_reported { usage_rate } else { Dominant::default() };
    let amounts = Amounts { resources, counted: spec.counted.clone() };
    if extra_gpu_milli > 0 {
        state.sharing.holdings.release_extra_gpus(&job.owner, extra_gpu_milli);
    }
    state.sharing.holdings.release(&job.owner, generation, &amounts, counted);
}

/// Records the attempt's run time, from which the planner guesses future ones. If the attempt
/// resumed from a checkpoint, `checkpointed_ms` is the element's run time up to that checkpoint.
pub(super) fn note_run_time(
    state: &mut State,
    context: &Context,
    job: &JobSpec,
    element: Element,
    live: &ActiveAttempt,
    checkpointed_ms: u64,
    outcome: &Outcome,
) {
    if context.level < level::GUESSES || outcome.started_us == 0 {
        return;
    }

    let task = (element.run, element.task);
    let ran_ms = checkpointed_ms.saturating_add(ran_ms(context, live, outcome));
    match outcome.stopped {
        None | Some(StopCause::Timeout)
            if outcome.ending != Ending::Gone && !outcome.exceeded_memory() =>
        {
            state.note_run_time(job, task, ran_ms);
        }
        // Record nothing after a cancel, a deadline or a periodic checkpoint. The time of such a
        // stop says nothing about the task's full run time.
        Some(StopCause::Cancel | StopCause::Deadline) => {}
        Some(StopCause::Checkpoint) if live.stop.is_none() => {}
        // An interrupted attempt shows only that the task runs at least this long.
        _ => state.note_least_run_time(job, task, ran_ms),
    }
}

fn ran_ms(context: &Context, live: &ActiveAttempt, outcome: &Outcome) -> u64 {
    // The node's clock may have jumped, so cap the reported run time at the time since the placement.
    let most_ms = context.now_ms.saturating_sub(live.placed_ms);
    outcome.ended_us.checked_sub(outcome.started_us).map_or(most_ms, |us| most_ms.min(us / 1000))
}

/// Removes the attempt `seq` from `node`, and returns the freed CPUs in thousandths. The result is
/// `None` if no child borrows CPUs on `node`; all the attempt's CPUs are then freed.
///
/// Borrowed and lent CPUs do not count as freed. Borrowed CPUs return to the attempt's parent, and
/// lent CPUs stay with its children.
fn remove_from(node: &mut Node, seq: u64, context: &Context) -> Option<u64> {
    if node.borrowers.is_empty() {
        node.remove(seq, context);
        return None;
    }

    let affected: Vec<u64> = node.borrowers_of(seq).chain([seq]).collect();
    let held_cpu_milli = |node: &Node| -> u64 {
        let assignments = affected.iter().filter_map(|seq| node.assigned.get(seq));
        assignments.map(|assigned| assigned.own().cpu_milli).sum()
    };

    let before = held_cpu_milli(node);
    node.remove(seq, context);
    Some(before.saturating_sub(held_cpu_milli(node)))
}
