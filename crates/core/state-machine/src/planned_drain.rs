//! A drain that begins at a later time. Until then, its node gets only attempts that end before.
//!
//! The exact timeout is a part of a task's shape only while some drain is planned. With every timeout in the
//! shapes, a plan would cost as much as there are timeouts in the queue.

use model::{NodeId, RunId, TaskPosition, TaskSpec};
use proto::record::PlanDrain;

use crate::node::{Node, PlannedDrain};
use crate::queue::{NO_TIMEOUT, Shape, timeout_ms};
use crate::state::State;
use crate::timers::Timer;

/// A task without a timeout is taken to need this many times as long as its last attempts.
const GUESS_FACTOR: u64 = 2;

impl From<PlanDrain> for PlannedDrain {
    fn from(plan: PlanDrain) -> PlannedDrain {
        let because = plan.because.unwrap_or_default().into();
        PlannedDrain { because, at_ms: plan.at_ms, wait_ms: plan.wait_ms }
    }
}

impl From<PlannedDrain> for PlanDrain {
    fn from(PlannedDrain { because, at_ms, wait_ms }: PlannedDrain) -> PlanDrain {
        PlanDrain { at_ms, wait_ms, because: Some(because.into()), ..PlanDrain::default() }
    }
}

impl Node {
    /// How long it is until its planned drain, in milliseconds; `u64::MAX` without one.
    pub fn time_left_ms(&self, now_ms: u64) -> u64 {
        self.planned_drain.as_ref().map_or(u64::MAX, |drain| drain.at_ms.saturating_sub(now_ms))
    }

    pub(crate) fn planned_drain_timer(&self) -> Option<Timer> {
        Some(Timer::PlannedDrain { at_ms: self.planned_drain.as_ref()?.at_ms, node: self.id })
    }
}

impl Shape {
    /// How much time an attempt needs before a planned drain, in milliseconds; `u64::MAX` if nothing tells
    /// when it ends. 0 if no drain is planned, or if the task may run during one.
    pub fn time_needed_ms(&self) -> u64 {
        match self.exact_timeout_ms {
            None => 0,
            Some(NO_TIMEOUT) => self.ran_ms.map_or(u64::MAX, |ms| ms.saturating_mul(GUESS_FACTOR)),
            Some(timeout_ms) => timeout_ms,
        }
    }
}

impl State {
    /// The nodes with a planned drain.
    pub fn planned_drains(&self) -> impl Iterator<Item = NodeId> {
        self.planned_drains.iter().copied()
    }

    /// Whether an attempt of a task that starts now could still run when the planned drain of the node begins.
    pub fn runs_into_drain(&self, node: &Node, task: (RunId, TaskPosition), now_ms: u64) -> bool {
        if node.planned_drain.is_none() {
            return false;
        }
        let Some(run) = self.run(task.0) else { return false };
        self.shape(&run, task).time_needed_ms() > node.time_left_ms(now_ms)
    }

    /// The value of [`Shape::exact_timeout_ms`].
    pub(crate) fn exact_timeout_of(&self, task: &TaskSpec) -> Option<u64> {
        if self.planned_drains.is_empty() || task.nodes.allow_drained {
            return None;
        }
        Some(timeout_ms(task))
    }

    /// Replaces the planned drain of a node, and returns the former one.
    pub(crate) fn set_planned_drain(
        &mut self,
        id: NodeId,
        drain: Option<PlannedDrain>,
    ) -> Option<PlannedDrain> {
        let node = self.node_mut(id)?;
        let former_timer = node.planned_drain_timer();
        let former = std::mem::replace(&mut node.planned_drain, drain);
        let timer = node.planned_drain_timer();

        let had_none = self.planned_drains.is_empty();
        if let Some(former_timer) = &former_timer {
            self.timers.clear(former_timer);
            self.planned_drains.remove(&id);
        }
        if let Some(timer) = timer {
            self.timers.set(timer);
            self.planned_drains.insert(id);
        }
        if had_none != self.planned_drains.is_empty() {
            self.reshape_queue();
        }
        former
    }
}
