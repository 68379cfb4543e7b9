//! Implements `when_full: fail`: rejects elements that fit on no node, instead of letting them wait.

use model::RangeSet;
use proto::record::{Range, RejectUnplaceable};
use state_machine::TaskRun;

use super::draft::Draft;
use crate::placement::request::{QueueEntry, Request};

/// The maximum number of tasks whose elements one plan rejects.
const TASKS_MAX: usize = 1024;
/// The maximum number of element ranges that one plan rejects per task. Later plans reject the rest.
const RANGES_MAX: usize = 1024;

/// Rejects the task's unplaced elements, except for retries. Returns false if the rejection must
/// wait. That happens if the elements may still fit, or if this plan has reached `TASKS_MAX`.
pub(crate) fn try_reject<'a>(draft: &mut Draft<'a>, entry: QueueEntry<'a>) -> bool {
    // A disconnected node, or a node that has not asked for work yet, may still take the elements.
    let candidates = &draft.candidates;
    let may_still_fit = !candidates.nodes.all_connected()
        || candidates.can_allocate(&Request { may_overflow: true, ..draft.next_request(entry) });
    if may_still_fit || draft.rejected.len() >= TASKS_MAX {
        return false;
    }

    // Elements that the array's parallel limit holds back are not rejected yet: they may fit later.
    let (run_id, position) = entry.task;
    let Some(run) = draft.state.run(run_id) else { return true };
    let task = &run.tasks[position as usize];
    let parallel_max = run.spec.tasks[position as usize].indices().parallel_max();
    let cursor = draft.cursor(entry.task);
    let count_max = task.parallel_left(parallel_max) - cursor.placed;
    let ordinals = never_placed(task, cursor.next_ordinal, count_max);

    let is_rejected =
        draft.rejected.iter().any(|other| other.run == run_id.0 && other.task == position);
    if !ordinals.is_empty() && !is_rejected {
        draft.rejected.push(RejectUnplaceable { run: run_id.0, task: position, ordinals });
    }
    true
}

/// Returns up to `count_max` queued elements that have had no attempt, from array position `from` on.
fn never_placed(task: &TaskRun, from: u32, count_max: u64) -> Vec<Range> {
    let mut ordinals = RangeSet::new();
    ordinals.extend_from(&task.queued, from..=u32::MAX);
    for (ordinal, _) in task.retry_state.range(from..) {
        ordinals.remove(*ordinal);
    }

    let mut ranges = proto::ranges(&ordinals.take_first(count_max));
    ranges.truncate(RANGES_MAX);
    ranges
}
