//! Tracks when the leader should plan again although the state has not changed.
//!
//! Time alone can let a task start: a backfill window grows, or an attempt becomes old enough to be
//! preempted. No command would wake the planner in these cases.

use std::cell::Cell;

use super::window::BackfillWindow;
use crate::placement::estimate::RunTime;

/// The minimum delay before a plan is repeated only because time has passed.
const DELAY_MS_MIN: u64 = 1_000;

/// The earliest time at which a task that this plan has refused might be able to start.
#[derive(Debug)]
pub(crate) struct ReplanTimer {
    now_ms: u64,
    /// The requested time. It is a `Cell` because read-only searches for nodes set it.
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

    /// Requests a new plan for the time when the window might admit a task that it has just refused.
    pub(crate) fn request_after_refusal(&self, window: &BackfillWindow, run_time: RunTime) {
        if let Some(at_ms) = window.next_chance_ms(self.now_ms, run_time) {
            self.request_at(at_ms);
        }
    }

    pub(crate) fn due_ms(&self) -> Option<u64> {
        self.due_ms.get()
    }
}
