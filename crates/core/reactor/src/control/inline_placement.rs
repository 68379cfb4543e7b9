//! Places a run in the batch that creates it, if the queue is empty and a node has free resources.
//! This saves a short task the wait for a second commit. The same goes for a task of a graph, in the
//! batch that ends its parents.
//!
//! The state machine is deterministic, so the effect of a batch on the state is known before it is
//! written. The batch is applied to a copy of the state, and the plan for that copy is appended to
//! the batch. If another entry comes first after all, the state machine refuses picks that no longer
//! hold, as for any plan.
//!
//! This runs while a batch is sealed, so it must be cheap: few elements, few nodes, and no
//! competing tasks. Everything else is left to the planner.

use model::RunId;
use proto::job::AttemptEnd;
use proto::record::{Batch, command::Kind};
use state_machine::State;

use super::effect::LeaderId;
use crate::placement::{self, PlacementInput, Plan};

/// Batches with more commands than this are left to the planner.
const COMMANDS_MAX: usize = 8;
/// So are larger jobs, in bytes, and batches that report more ends.
const JOB_BYTES_MAX: usize = 256 << 10;
const ENDS_MAX: usize = 128;
/// The most elements placed this way, besides two for each end that the batch reports.
const ELEMENTS_MAX: u64 = 16;
/// With more nodes than this, placement is left to the planner.
const NODES_MAX: usize = 32;

/// A plan for the elements that `batch` queues, or `None` if they are left to the planner.
pub(super) fn plan(
    state: &State,
    leader: LeaderId,
    batch: &Batch,
    placement_input: impl FnOnce() -> PlacementInput,
) -> Option<Plan> {
    let ends = batch.commands.iter().map(|command| match &command.kind {
        Some(Kind::Report(report)) => report.ends.len(),
        _ => 0,
    });
    let ends: usize = ends.sum();
    if batch.commands.len() > COMMANDS_MAX || ends > ENDS_MAX {
        return None;
    }
    let may_queue = batch.commands.iter().any(|command| may_queue_a_few(state, command));
    if !may_queue || !state.queue().is_empty() {
        return None;
    }
    let placement_input = placement_input();
    if placement_input.nodes.len() > NODES_MAX {
        return None;
    }

    let mut after_batch = state.clone();
    after_batch.apply(state.applied() + 1, leader, batch);
    let elements_max = ELEMENTS_MAX + 2 * ends as u64;
    if after_batch.is_recovering() || !(1..=elements_max).contains(&after_batch.waiting()) {
        return None;
    }

    let plan = placement::plan(&after_batch, &placement_input);
    // Only the planner may reject or stop elements, because its state includes all entries.
    if plan.is_empty() || !plan.rejected.is_empty() || !plan.preempted.is_empty() {
        return None;
    }
    Some(plan)
}

/// Whether the command may add elements to the queue, and is small enough to be applied on trial.
fn may_queue_a_few(state: &State, command: &proto::record::Command) -> bool {
    let may_unblock_tasks = |end: &AttemptEnd| {
        let run = end.attempt.and_then(|attempt| state.run(RunId(attempt.run)));
        run.is_some_and(|run| run.graph.is_some())
    };

    match &command.kind {
        Some(Kind::SubmitJob(submit)) => {
            submit.job.len() <= JOB_BYTES_MAX && submit.staged.is_none()
        }
        Some(Kind::Report(report)) => {
            state.has_graphs() && report.ends.iter().any(may_unblock_tasks)
        }
        Some(Kind::RecordTicks(due)) => due.schedules.len() as u64 <= ELEMENTS_MAX,
        _ => false,
    }
}
