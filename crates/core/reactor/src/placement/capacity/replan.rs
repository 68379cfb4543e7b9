//! Tracks when the leader should plan again although the state has not changed.
//!
//! A waiting task can become able to start without any change of the state. For example, a running
//! attempt becomes old enough to be preempted. Or an attempt runs longer than estimated, which
//! leaves more time for backfill. Only a timer can wake the planner in these cases.

use std::cell::Cell;

use super::window::BackfillWindow;
use crate::placement::estimate::RunTime;

/// The shortest delay after which `ReplanTimer` may trigger another plan.
const DELAY_MS_MIN: u64 = 1_000;

/// A timer that triggers another plan. It is due at the earliest time at which a task that cannot
/// start now might be able to start.
#[derive(Debug)]
pub(crate) struct ReplanTimer {
    now_ms: u64,
    /// When to plan again. It is a `Cell` because read-only searches for nodes set it.
    due_ms: Cell<Option<u64>>,
}

impl ReplanTimer {
    pub(super) fn new(now_ms: u64) -> ReplanTimer {
        ReplanTimer { now_ms, due_ms: Cell::new(None) }
    }

    /// Requests a new plan at `at_ms`, or after the minimum delay if that is later.
    pub(crate) fn request_at(&self, at_ms: u64) {
        let at_ms = at_ms.max(self.now_ms.saturating_add(DELAY_MS_MIN));
        let earliest_ms = self.due_ms.get().map_or(at_ms, |due_ms| due_ms.min(at_ms));
        self.due_ms.set(Some(earliest_ms));
    }

    /// Requests a new plan for the time at which a task with a reservation would no longer end before a
    /// planned drain. The reservation then stops holding up shorter tasks on that node.
    pub(crate) fn request_before_planned_drains(&self, state: &state_machine::State) {
        if state.planned_drains().next().is_none() {
            return;
        }
        for reservation in state.sharing().reservations() {
            let Some(run) = state.run(reservation.task.0) else { continue };
            let needed_ms = state.shape(&run, reservation.task).time_needed_ms();
            let nodes = reservation.nodes.iter().filter_map(|id| state.node(*id));
            for drain in nodes.filter_map(|node| node.planned_drain.as_ref()) {
                let last_start_ms = drain.at_ms.saturating_sub(needed_ms);
                if last_start_ms >= self.now_ms {
                    self.request_at(last_start_ms + 1);
                }
            }
        }
    }

    /// Requests a new plan for the time at which a task with this `run_time` might qualify as
    /// backfill. If there is no such time, no plan is requested. Call this after `window` has
    /// refused the task.
    pub(crate) fn request_after_refusal(&self, window: &BackfillWindow, run_time: RunTime) {
        if let Some(at_ms) = window.next_chance_ms(self.now_ms, run_time) {
            self.request_at(at_ms);
        }
    }

    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.due_ms.get()
    }
}
