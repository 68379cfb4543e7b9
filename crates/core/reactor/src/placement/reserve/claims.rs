//! Decides whether a waiting task gets a *claim*, which keeps quota and locks for that task. Also
//! decides how long other tasks may still use the claimed quota and locks.
//!
//! A claim does for quota and locks what a reservation does for capacity on a node. Unlike
//! reservations, claims are not stored: each plan makes them again.

use std::rc::Rc;

use crate::placement::capacity::{BackfillWindow, Candidates, blocking_runs};
use crate::placement::forecast::{AllowanceWait, Openings, WaitingTask};
use crate::placement::place::Draft;

/// Keeps quota and locks for `task`. Other tasks may use them for backfill until `task` is expected
/// to start.
///
/// If no start can be predicted, they are kept only if `task` waits for nodes to reconnect.
pub(crate) fn claim_until_start<'a>(
    draft: &mut Draft<'a>,
    task: &WaitingTask<'a>,
    reservation_window: Option<Rc<BackfillWindow>>,
    allowance_wait: Option<AllowanceWait>,
    needs_loan: bool,
) {
    // A task with a reservation is expected to start when its reserved nodes are free. The
    // exception is a task that can run entirely on new pool machines.
    if let Some(window) = reservation_window
        && (needs_loan || task.count_on_new_machines(draft.state) < task.request.shape.at_once())
    {
        claim(draft, task, window);
        return;
    }

    // Ignore free capacity on other nodes for a child that must borrow its parent's CPUs. Such a
    // child can start only on the parent's node. Counting other nodes would make the child always
    // seem about to start, so it would keep its quota forever.
    let waits_only_for_parent_node = needs_loan && allowance_wait.is_none();
    if !waits_only_for_parent_node
        && let Some(window) = window_without_reservation(&draft.candidates, task, allowance_wait)
    {
        claim(draft, task, window);
        return;
    }

    // Keep the quota and locks while the task's nodes are disconnected. After a change of leader,
    // nodes reconnect one by one. A younger task could otherwise take the quota or locks just
    // because its node reconnected first.
    if task.needs_disconnected_nodes(&draft.candidates) {
        claim_exclusively(draft, task);
    }
}

/// Keeps quota and locks for `task`, which may start at any moment. Other tasks may not use the
/// kept quota and locks, even for backfill.
pub(crate) fn claim_exclusively<'a>(draft: &mut Draft<'a>, task: &WaitingTask<'a>) {
    let window = Rc::new(BackfillWindow::closed(draft.candidates.now_ms));
    claim(draft, task, window);
}

fn claim<'a>(draft: &mut Draft<'a>, task: &WaitingTask<'a>, mut window: Rc<BackfillWindow>) {
    // Users expect tasks to get a lock in queue order. So until `strict_until_ms`, a guessed run
    // time is not enough to overtake `task`: only a timeout counts.
    if !task.request.locks().is_empty() {
        let strict_until_ms = task.strict_order_until_ms(&draft.candidates);
        let guesses_from_ms = window.guesses_from_ms.max(strict_until_ms);
        window = Rc::new(BackfillWindow { guesses_from_ms, ..Rc::unwrap_or_clone(window) });
    }
    draft.allowances.claim(task.request_with_loan(), window);
}

/// Returns the period in which other tasks may use the quota and locks that are kept for `task`, or
/// `None` if nothing should be kept. Use this if no reservation predicts the start of `task`.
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
        // Use the longer of two waits: the wait for capacity, and the wait for quota and locks. A
        // task preempts others to get quota or locks only once it fits on a node.
        let for_capacity = window_until_capacity(candidates, task, on_existing_nodes)?;
        return Some(if wait.lasts_until(for_capacity.closes_ms) {
            wait.window
        } else {
            for_capacity
        });
    }

    // Let no other task use the quota while a pool starts machines for `task`. Without the quota,
    // `task` could not run on those machines.
    if fits_on_new_machines {
        return Some(Rc::new(BackfillWindow::closed(candidates.now_ms)));
    }

    // Keep nothing for a task that needs no locks. At this point, the task lacks only capacity.
    if task.request.locks().is_empty() {
        return None;
    }
    window_until_capacity(candidates, task, on_existing_nodes)
}

/// Returns a backfill period that ends when `count` of the task's elements are expected to fit.
fn window_until_capacity<'a>(
    candidates: &Candidates<'a>,
    task: &WaitingTask<'a>,
    count: u64,
) -> Option<Rc<BackfillWindow>> {
    let openings = Openings::find(candidates, task, None);
    let start = openings.start_in(&openings.select_earliest(count as usize)?);

    // Other tasks may have reserved the selected nodes. Unless `task` qualifies as backfill, it
    // must wait for those tasks to start. Extend the period to the latest of their starts.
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
        priority: task.request.priority(),
        is_guaranteed: start.time.is_guaranteed,
        blocking_runs: blocking_runs(candidates.state, &start.blockers),
    }))
}
