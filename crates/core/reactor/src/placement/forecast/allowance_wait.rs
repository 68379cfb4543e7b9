//! Predicts when a waiting task gets its quota and its locks.

use std::rc::Rc;

use model::{RunId, TimeBasis};

use super::waiting_task::WaitingTask;
use crate::placement::capacity::{
    Allocation, Allowance, BackfillWindow, Candidates, blocking_runs, is_start_guaranteed,
};
use crate::placement::place::Draft;
use crate::placement::request::Request;

/// The predicted wait of a task for its quota or its locks.
pub(crate) struct AllowanceWait {
    /// The period until the waiting task is expected to get its quota and locks. Other tasks may
    /// use them for backfill during this period.
    pub(crate) window: Rc<BackfillWindow>,
    /// Whether the task could get its quota and locks by preempting attempts that hold them.
    pub(crate) needs_only_preemption: bool,
    /// Whether the task cannot get its quota until an exclusive task with extra GPUs has ended.
    pub(crate) is_for_extra_gpus: bool,
    /// The last run that must release quota or locks before the waiting task can start. The
    /// `TimeBasis` says how the time of that release was predicted. Used only by `windlass why`.
    pub(crate) last_blocker: Option<(TimeBasis, RunId)>,
}

impl AllowanceWait {
    /// Predicts the task's wait. Returns `None` if its quota and locks allow it to start now.
    pub(crate) fn of<'a>(draft: &mut Draft<'a>, task: &WaitingTask<'a>) -> Option<AllowanceWait> {
        let request = task.request_with_loan();
        let now_ms = draft.candidates.now_ms;
        let allowance = draft.allowances.after_claims(&request)?;
        if allowance.fit_count(&request) > 0 {
            return None;
        }

        // Compute the worst-case wait. Assume that each attempt holds its quota and locks until its
        // timeout stops it.
        let mut holders = find_holders(&draft.candidates, task, &allowance);
        holders.sort_by_key(|holder| holder.deadline_ms);
        let deadline_ms =
            find_blockers(&allowance, &request, &holders).last().map(|last| last.deadline_ms);

        let stoppable =
            holders.iter().filter(|holder| holder.preemptible.is_some() || holder.is_stopping);
        let needs_only_preemption =
            task.preempts_below > 0 && !find_blockers(&allowance, &request, stoppable).is_empty();

        let without_extra_gpus = holders.iter().filter(|holder| !holder.has_extra_gpus());
        let is_for_extra_gpus = allowance.is_blocked_by_extra_gpus(&request)
            && find_blockers(&allowance, &request, without_extra_gpus).is_empty();

        // Compute the expected wait. Assume that each attempt ends at its estimated time. The
        // task's own parent comes last, because it may be waiting for the task. For a distributed
        // child all parents do, because it counts on their quota already.
        let is_distributed = request.shape.is_distributed_child();
        holders.sort_by_key(|holder| {
            let is_own_run = request.shape.parent == Some(holder.run);
            let is_last = holder.may_have_children && (is_distributed || is_own_run);
            (is_last, holder.expected_end.ms)
        });
        let blockers = find_blockers(&allowance, &request, &holders);
        let Some((last, deadline_ms)) = blockers.last().zip(deadline_ms) else {
            let window = window_behind_claims(draft, &request);
            return Some(AllowanceWait {
                window,
                needs_only_preemption,
                is_for_extra_gpus,
                last_blocker: None,
            });
        };

        let expected_ms = last.expected_end.ms;
        let is_guaranteed =
            is_start_guaranteed(draft.state.guesses_enabled(), now_ms, expected_ms, deadline_ms);
        let guesses_from_ms = task.claim_accepts_guesses_from_ms(&draft.candidates, |time_ms| {
            let recent = holders.iter().filter(|holder| holder.since_ms > time_ms);
            !find_blockers(&allowance, &request, recent).is_empty()
        });
        let window = Rc::new(BackfillWindow {
            closes_ms: if is_guaranteed { deadline_ms } else { expected_ms },
            deadline_ms: (deadline_ms < u64::MAX).then_some(deadline_ms),
            guesses_from_ms,
            priority: request.priority(),
            is_guaranteed,
            // The children of a blocking run may normally overtake, because the run may be waiting
            // for them. A guaranteed start needs no such exception: it relies only on attempts that
            // have a deadline, and a running parent has none.
            blocking_runs: if is_guaranteed {
                Vec::new()
            } else {
                blocking_runs(draft.state, &blockers)
            },
        });

        let last_blocker = Some((last.end_basis(is_guaranteed), last.run));
        Some(AllowanceWait { window, needs_only_preemption, is_for_extra_gpus, last_blocker })
    }

    /// Whether the task is expected to wait for its quota or locks at least until `time_ms`.
    pub(crate) fn lasts_until(&self, time_ms: u64) -> bool {
        self.window.closes_ms >= time_ms
    }
}

/// Returns the running and newly planned attempts that hold quota or locks which the task lacks.
fn find_holders<'a>(
    candidates: &Candidates<'a>,
    task: &WaitingTask<'a>,
    allowance: &Allowance<'_>,
) -> Vec<Allocation<'a>> {
    let request = task.request_with_loan();
    let running = candidates.running_anywhere();
    running
        .iter()
        .flat_map(|on_node| on_node.iter())
        .chain(candidates.planned_anywhere())
        .filter(|allocation| allowance.is_blocked_by(&request, allocation))
        .map(|allocation| allocation.assuming_preemption(task.preempts_below, candidates.now_ms))
        .collect()
}

/// Returns the shortest prefix of `holders` that would free enough quota and locks for `request`.
/// Returns an empty list if all of `holders` together would free too little.
fn find_blockers<'h, 'a>(
    allowance: &Allowance<'_>,
    request: &Request<'_>,
    holders: impl IntoIterator<Item = &'h Allocation<'a>>,
) -> Vec<&'h Allocation<'a>> {
    let mut allowance = allowance.clone();
    let mut blockers = Vec::new();
    for holder in holders {
        allowance.release(holder);
        blockers.push(holder);
        if allowance.fit_count(request) > 0 {
            return blockers;
        }
    }
    Vec::new()
}

/// Returns the period in which other tasks may backfill ahead of `request`. Call this only if
/// `request` would lack quota or locks even after all running attempts ended.
///
/// The missing quota or locks may be kept for other waiting tasks. The period then ends when the
/// last of those tasks is expected to start. Otherwise the quota or locks belong to elements that
/// are about to start, and the period is empty.
fn window_behind_claims<'a>(draft: &mut Draft<'a>, request: &Request<'a>) -> Rc<BackfillWindow> {
    let last = draft.allowances.last_window_against(request);
    last.unwrap_or_else(|| Rc::new(BackfillWindow::closed(draft.candidates.now_ms)))
}
