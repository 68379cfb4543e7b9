//! Decides whether a waiting task claims its quota and locks, and until when others may use them.
//!
//! A claim does for quota and locks what a reservation does for capacity on a node. Unlike
//! reservations, claims are not stored: each plan makes them again.

use std::rc::Rc;

use crate::placement::capacity::{BackfillWindow, Candidates, blocking_runs};
use crate::placement::forecast::{AllowanceWait, Openings, WaitingTask};
use crate::placement::place::Draft;

/// Claims the task's quota and locks, and lets other tasks backfill them until its expected start.
/// A task with no prospect of starting claims nothing.
pub(crate) fn claim_until_start<'a>(
    draft: &mut Draft<'a>,
    task: &WaitingTask<'a>,
    reservation_window: Option<Rc<BackfillWindow>>,
    allowance_wait: Option<AllowanceWait>,
    needs_loan: bool,
) {
    // The reservation determines the start, unless new pool machines can run the task instead.
    if let Some(window) = reservation_window
        && (needs_loan || task.count_on_new_machines(draft.state) < task.request.shape.at_once())
    {
        claim(draft, task, window);
        return;
    }

    // A child that depends on a loan cannot use other nodes. If their free capacity determined its
    // window, the child would always seem about to start, and would block the quota forever.
    let waits_only_for_parent_node = needs_loan && allowance_wait.is_none();
    if !waits_only_for_parent_node
        && let Some(window) = window_without_reservation(&draft.candidates, task, allowance_wait)
    {
        claim(draft, task, window);
        return;
    }

    // Nodes reconnect one by one after a change of leader. A task must not lose its turn meanwhile.
    if task.needs_disconnected_nodes(&draft.candidates) {
        claim_exclusively(draft, task);
    }
}

/// Claims the quota and locks of a task that may start at any moment, so that no task backfills them.
pub(crate) fn claim_exclusively<'a>(draft: &mut Draft<'a>, task: &WaitingTask<'a>) {
    let window = Rc::new(BackfillWindow::closed(draft.candidates.now_ms));
    claim(draft, task, window);
}

fn claim<'a>(draft: &mut Draft<'a>, task: &WaitingTask<'a>, mut window: Rc<BackfillWindow>) {
    // Users expect tasks to acquire a lock in queue order, so at first no guess may change that order.
    if !task.request.locks().is_empty() {
        let strict_until_ms = task.strict_order_until_ms(&draft.candidates);
        let guesses_from_ms = window.guesses_from_ms.max(strict_until_ms);
        window = Rc::new(BackfillWindow { guesses_from_ms, ..Rc::unwrap_or_clone(window) });
    }
    draft.allowances.claim(task.request_with_loan(), window);
}

/// Returns the claim's window for a task whose start no reservation determines, or `None` if the task
/// should claim nothing.
fn window_without_reservation<'a>(
    candidates: &Candidates<'a>,
    task: &WaitingTask<'a>,
    allowance_wait: Option<AllowanceWait>,
) -> Option<Rc<BackfillWindow>> {
    let members = task.request.shape.at_once();
    let on_existing_nodes = members.saturating_sub(task.count_on_new_machines(candidates.state));
    let fits_on_new_machines = on_existing_nodes == 0;
    if task.count_on_idle_nodes(candidates) < on_existing_nodes {
        return None;
    }

    if let Some(wait) = allowance_wait {
        if !wait.needs_only_preemption || fits_on_new_machines {
            return Some(wait.window);
        }
        // A task preempts for quota or locks only once it has capacity, so it waits for both.
        let for_capacity = window_until_capacity(candidates, task, on_existing_nodes)?;
        return Some(if wait.lasts_until(for_capacity.closes_ms) {
            wait.window
        } else {
            for_capacity
        });
    }

    // A pool would start a machine in vain if other tasks used up the quota in the meantime.
    if fits_on_new_machines {
        return Some(Rc::new(BackfillWindow::closed(candidates.now_ms)));
    }

    // The task waits only for capacity. It keeps its turn at locks, but quota alone is not kept.
    if task.request.locks().is_empty() {
        return None;
    }
    window_until_capacity(candidates, task, on_existing_nodes)
}

/// Returns a window that closes when `count` of the task's elements are expected to fit on the nodes.
fn window_until_capacity<'a>(
    candidates: &Candidates<'a>,
    task: &WaitingTask<'a>,
    count: u64,
) -> Option<Rc<BackfillWindow>> {
    let openings = Openings::find(candidates, task, None);
    let start = openings.start_in(&openings.select_earliest(count as usize)?);

    // The task cannot start before the reservations on its nodes that it may not overtake.
    let reserved = start.nodes.iter().flat_map(|node| candidates.reserved.on(node.forecast.slot));
    let latest_ahead = reserved
        .map(|reserved| &reserved.window)
        .filter(|window| !window.admits(start.time.at_ms, task.request.run_time))
        .max_by_key(|window| window.closes_ms);
    if let Some(window) = latest_ahead
        && window.closes_ms > start.time.at_ms
    {
        return Some(window.clone());
    }

    let is_blocked_only_since = |time_ms| start.is_blocked_only_since(time_ms);
    Some(Rc::new(BackfillWindow {
        closes_ms: start.time.at_ms,
        deadline_ms: None,
        guesses_from_ms: task.claim_accepts_guesses_from_ms(candidates, is_blocked_only_since),
        is_guaranteed: start.time.is_guaranteed,
        blocking_runs: blocking_runs(candidates.state, &start.blockers),
    }))
}
