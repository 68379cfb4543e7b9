//! Determines what is ahead of a task in the queue, at a bounded cost however long the queue is.

use std::cmp::Reverse;

use model::{RunId, TaskPosition, TaskSpec};

use super::answer::{Reason, ReasonCode, count_of};
use super::context::Context;

/// Maximum number of tasks that are counted.
const COUNTED_MAX: usize = 100_000;
/// Maximum number of tasks whose elements are counted.
const SCANNED_MAX: usize = 1_000;
/// A task that has waited this long with nothing placed may have a node reserved for it.
const STARVED_AFTER_MS: u64 = 10_000;

/// What is ahead of a task.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct QueuePosition {
    /// The number of tasks.
    pub(super) tasks: u64,
    /// The number of tasks with a higher priority.
    pub(super) higher: u64,
    /// Their queued elements; `None` if there are too many tasks to count them.
    pub(super) elements: Option<u64>,
    /// The first run that has waited for long with nothing placed.
    pub(super) starved: Option<RunId>,
}

impl Context<'_> {
    /// Determines what is ahead of a task: tasks with a higher priority, and older runs with the
    /// same priority.
    pub(super) fn queue_position(&self, task: TaskPosition, spec: &TaskSpec) -> QueuePosition {
        let state = &self.view.state;
        let own_place = (self.resolved.run, task);
        let mut queue_position = QueuePosition { elements: Some(0), ..QueuePosition::default() };
        let mut scanned = 0;
        for (shape, tasks) in state.queue().shapes() {
            if shape.priority > Reverse(spec.priority) {
                break;
            }
            let higher = shape.priority < Reverse(spec.priority);
            let end = if higher { (RunId(u64::MAX), TaskPosition::MAX) } else { own_place };
            let room = COUNTED_MAX.saturating_sub(queue_position.tasks as usize);
            for (run, position) in tasks.range(..end).take(room) {
                queue_position.tasks += 1;
                queue_position.higher += u64::from(higher);
                scanned += 1;
                if scanned > SCANNED_MAX {
                    queue_position.elements = None;
                    continue;
                }
                let Some(other) = state.run(*run) else { continue };
                let of_task = &other.tasks[*position as usize];
                queue_position.elements =
                    queue_position.elements.map(|sum| sum + of_task.queued.len());
                let is_starved =
                    other.submitted_ms.saturating_add(STARVED_AFTER_MS) < state.time_ms();
                if is_starved && of_task.live.is_empty() && queue_position.starved.is_none() {
                    queue_position.starved = Some(*run);
                }
            }
        }
        queue_position
    }
}

impl QueuePosition {
    /// Describes it, if anything is ahead.
    pub(super) fn reason(&self, run: RunId) -> Option<Reason> {
        if self.tasks == 0 {
            return None;
        }
        let more = if self.tasks >= COUNTED_MAX as u64 { "more than " } else { "" };
        let stand = if self.tasks == 1 { "stands" } else { "stand" };
        let mut text = format!("{more}{} {stand} before it", count_of(self.tasks, "task"));
        if let Some(elements) = self.elements {
            text.push_str(&format!(" with {}", count_of(elements, "waiting element")));
        }
        if self.higher > 0 {
            text.push_str(&format!(", {} of higher priority", self.higher));
        }
        let change = format!(
            "those before it are placed or canceled; to pass them, `windlass cancel {run}` and submit it again with a higher `--priority`"
        );
        Some(Reason::new(ReasonCode::Behind, text, change))
    }
}
