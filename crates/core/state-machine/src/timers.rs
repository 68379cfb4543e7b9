//! Everything that is due at a certain time: retries, timeouts, the ends of drains, and tokens that
//! expire.
//!
//! Timers fire according to the time stamped on batches, so every control node fires the same ones
//! at the same index. If there is no other batch, the leader commits one when the next timer is
//! due.

use std::sync::Arc;

use imbl::OrdMap;
use model::{NodeId, RangeSet, RunId, TaskPosition, TaskSpec, level};

use crate::members::JoinTokenId;
use crate::run::{Run, TaskRun};

/// A timer. Of those that are due, all timers of an earlier kind fire first, in the order of their
/// times. This order is part of how batches are applied: a new kind must come last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// An API token expires.
    Token {
        /// When, Unix milliseconds.
        at_ms: u64,
        /// The token.
        id: Arc<str>,
    },
    /// A join token expires.
    JoinToken {
        /// When, Unix milliseconds.
        at_ms: u64,
        /// The token.
        id: JoinTokenId,
    },
    /// The deadline of a drain.
    Drain {
        /// When, Unix milliseconds.
        at_ms: u64,
        /// The node.
        node: NodeId,
    },
    /// Something happens to elements of a task.
    Task {
        /// When, Unix milliseconds.
        at_ms: u64,
        /// The run.
        run: RunId,
        /// The task.
        task: TaskPosition,
        /// What happens.
        purpose: TaskTimer,
    },
    /// The timeout of an attempt that waits for the reboot of its node.
    Reboot {
        /// When, Unix milliseconds.
        at_ms: u64,
        /// The node.
        node: NodeId,
    },
    /// The start of a planned drain.
    PlannedDrain {
        /// When, Unix milliseconds.
        at_ms: u64,
        /// The node.
        node: NodeId,
    },
}

/// What a timer of a task is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaskTimer {
    /// The retry delay of some elements is over.
    Retry,
    /// The task has waited too long for its approval.
    Approval,
    /// The pending timeout: elements have waited too long for their first node.
    Pending,
    /// The total timeout of the task.
    Total,
    /// The time limit of the run, or of its `finally` tasks once those may run.
    Run,
    /// The time before which the run does not begin.
    Begin,
    /// The wait for nodes that are absent, of a task that runs on each or of elements that were queued again.
    Absence,
    /// The pending timeout of elements that were queued later than the first of their task.
    QueuedLater,
}

impl Timer {
    /// When it is due, Unix milliseconds.
    pub fn at_ms(&self) -> u64 {
        match self {
            Timer::Token { at_ms, .. }
            | Timer::JoinToken { at_ms, .. }
            | Timer::Drain { at_ms, .. }
            | Timer::Reboot { at_ms, .. }
            | Timer::PlannedDrain { at_ms, .. }
            | Timer::Task { at_ms, .. } => *at_ms,
        }
    }

    /// When it fires, if no credential is deleted before `kept_until_ms`.
    fn fires_ms(&self, kept_until_ms: u64) -> u64 {
        match self {
            Timer::Token { .. } | Timer::JoinToken { .. } => self.at_ms().max(kept_until_ms),
            Timer::Drain { .. }
            | Timer::Task { .. }
            | Timer::Reboot { .. }
            | Timer::PlannedDrain { .. } => self.at_ms(),
        }
    }

    /// The lowest possible timer of each kind.
    fn lowest() -> [Timer; 6] {
        let at_ms = 0;
        [
            Timer::Token { at_ms, id: "".into() },
            Timer::JoinToken { at_ms, id: [0; 8] },
            Timer::Drain { at_ms, node: NodeId::default() },
            Timer::Task { at_ms, run: RunId(0), task: 0, purpose: TaskTimer::Retry },
            Timer::Reboot { at_ms, node: NodeId::default() },
            Timer::PlannedDrain { at_ms, node: NodeId::default() },
        ]
    }
}

/// All timers in order. Retry timers have the ordinals of their elements; others have none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timers {
    due: OrdMap<Timer, RangeSet>,
}

impl Timers {
    /// When the next fires, Unix milliseconds, if no credential is deleted before `kept_until_ms`.
    pub(crate) fn next_timer_ms(&self, kept_until_ms: u64) -> Option<u64> {
        self.first_of_each_kind().map(|timer| timer.fires_ms(kept_until_ms)).min()
    }

    /// All timers.
    pub fn iter(&self) -> impl Iterator<Item = (&Timer, &RangeSet)> {
        self.due.iter()
    }

    /// The first timer of each kind that has any.
    fn first_of_each_kind(&self) -> impl Iterator<Item = &Timer> {
        let is_same_kind =
            |a: &Timer, b: &Timer| std::mem::discriminant(a) == std::mem::discriminant(b);
        Timer::lowest().into_iter().filter_map(move |lowest| {
            let (first, _) = self.due.range(lowest.clone()..).next()?;
            is_same_kind(first, &lowest).then_some(first)
        })
    }

    pub(crate) fn set(&mut self, timer: Timer) {
        self.due.entry(timer).or_default();
    }

    pub(crate) fn clear(&mut self, timer: &Timer) {
        self.due.remove(timer);
    }

    /// Removes a timer. Returns whether it was set.
    pub(crate) fn take(&mut self, timer: &Timer) -> bool {
        self.due.remove(timer).is_some()
    }

    /// Delays the retry of an element until `at_ms`.
    pub(crate) fn add_retry(&mut self, at_ms: u64, run: RunId, task: TaskPosition, ordinal: u32) {
        let timer = Timer::Task { at_ms, run, task, purpose: TaskTimer::Retry };
        self.due.entry(timer).or_default().insert(ordinal);
    }

    /// Cancels the delayed retry of an element.
    pub(crate) fn remove_retry(
        &mut self,
        at_ms: u64,
        run: RunId,
        task: TaskPosition,
        ordinal: u32,
    ) {
        let timer = Timer::Task { at_ms, run, task, purpose: TaskTimer::Retry };
        if let Some(ordinals) = self.due.get_mut(&timer) {
            ordinals.remove(ordinal);
            if ordinals.is_empty() {
                self.due.remove(&timer);
            }
        }
    }

    /// Removes and returns the next timer that is due at `now_ms`. No credential is deleted before
    /// `kept_until_ms`.
    pub(crate) fn take_due(
        &mut self,
        now_ms: u64,
        kept_until_ms: u64,
    ) -> Option<(Timer, RangeSet)> {
        let is_due = |timer: &&Timer| timer.fires_ms(kept_until_ms) <= now_ms;
        let timer = self.first_of_each_kind().find(is_due)?.clone();
        self.due.remove(&timer).map(|ordinals| (timer, ordinals))
    }
}

/// The pending and total timeouts of a task, as timers.
pub(crate) fn deadlines(
    spec: &TaskSpec,
    ready_ms: u64,
    run: RunId,
    task: TaskPosition,
) -> impl Iterator<Item = Timer> {
    [(spec.pending_timeout_ms, TaskTimer::Pending), (spec.total_timeout_ms, TaskTimer::Total)]
        .into_iter()
        .filter(|(after_ms, _)| *after_ms > 0)
        .map(move |(after_ms, purpose)| {
            let at_ms = ready_ms.saturating_add(after_ms);
            Timer::Task { at_ms, run, task, purpose }
        })
}

/// The pending timeout of the oldest elements that were queued later than the first of their task.
pub(crate) fn queued_later(id: RunId, task: TaskPosition, run: &Run) -> Option<Timer> {
    let oldest = run.tasks[task as usize].queued_later.get_min()?;
    let at_ms = oldest.at_ms.saturating_add(run.spec.tasks[task as usize].pending_timeout_ms);
    Some(Timer::Task { at_ms, run: id, task, purpose: TaskTimer::QueuedLater })
}

/// The timer that ends a task's wait for approval, if the task waits and this level has such limits.
pub(crate) fn approval(
    level: u32,
    run: RunId,
    task: TaskPosition,
    task_run: &TaskRun,
    spec: &TaskSpec,
) -> Option<Timer> {
    if level < level::APPROVAL_LIMITS || task_run.approved.is_some() {
        return None;
    }

    let (after_ms, _) = spec.approval_limit()?;
    let at_ms = task_run.ready_ms?.saturating_add(after_ms);
    Some(Timer::Task { at_ms, run, task, purpose: TaskTimer::Approval })
}

/// The same for all tasks of a run.
pub(crate) fn approvals(level: u32, id: RunId, run: &Run) -> impl Iterator<Item = Timer> {
    let tasks = run.spec.tasks.iter().zip(0..).filter(|(spec, _)| spec.graph.approval.is_some());
    tasks.filter_map(move |(spec, task)| approval(level, id, task, &run.tasks[task as usize], spec))
}

/// The next check for nodes that are absent, once the task has begun to wait.
pub(crate) fn absence(id: RunId, task: TaskPosition, run: &Run) -> Option<Timer> {
    let ready_ms = run.ready_ms(task)?;
    let at_ms = match run.tasks[task as usize].absence_ms {
        0 => ready_ms.saturating_add(run.spec.tasks[task as usize].each_node.as_ref()?.wait_ms),
        at_ms => at_ms,
    };
    Some(Timer::Task { at_ms, run: id, task, purpose: TaskTimer::Absence })
}

/// The time limit that applies to a graph now.
pub(crate) fn run_limit(id: RunId, run: &Run) -> Option<Timer> {
    let graph = run.graph.as_ref()?;
    let limits = &run.spec.graph;
    let at_ms = match graph.finally_ms {
        Some(since_ms) => since_ms.saturating_add(limits.finally_limit_ms()),
        None if limits.timeout_ms == 0 => return None,
        None => graph.begun_ms?.saturating_add(limits.timeout_ms),
    };
    Some(Timer::Task { at_ms, run: id, task: 0, purpose: TaskTimer::Run })
}

/// The timeouts of a run and its tasks, including those that have passed.
pub(crate) fn of_run(level: u32, id: RunId, run: &Run) -> impl Iterator<Item = Timer> {
    let tasks = run.spec.tasks.iter().zip(0..);
    let limited =
        tasks.filter(|(spec, _)| spec.pending_timeout_ms > 0 || spec.total_timeout_ms > 0);
    let of_tasks = limited
        .filter_map(move |(spec, task)| Some(deadlines(spec, run.ready_ms(task)?, id, task)));
    let at_ms = run.earliest_start_ms();
    let begin = Timer::Task { at_ms, run: id, task: 0, purpose: TaskTimer::Begin };
    let begin = (at_ms > run.submitted_ms).then_some(begin);
    let positions = 0..run.tasks.len() as TaskPosition;
    let absences = positions.clone().filter_map(move |task| absence(id, task, run));
    let later = positions.filter_map(move |task| queued_later(id, task, run));
    of_tasks
        .flatten()
        .chain(later)
        .chain(absences)
        .chain(approvals(level, id, run))
        .chain(run_limit(id, run))
        .chain(begin)
}
