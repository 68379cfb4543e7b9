//! Describes the planner's decisions for `windlass why`, `windlass status` and the dashboard.
//!
//! The planner reports to this module while it decides, because an explanation depends on what the
//! tasks ahead in the queue have taken. No decision may depend on what is recorded here.

mod obstacles;

use std::collections::{BTreeMap, BTreeSet};

use model::{RunId, TimeBasis};
use state_machine::{Demand, Shape, State};

pub use obstacles::quota_and_lock_obstacles;

use super::capacity::{BackfillWindow, Candidates, stranded_cpu_milli};
use super::forecast::{AllowanceWait, Start, WaitingTask};
use super::output::{Expected, Obstacle};
use super::place::Draft;
use super::request::{QueueEntry, Request};

/// The explanations that one plan has collected about its waiting tasks.
#[derive(Default)]
pub(crate) struct Explanations<'a> {
    pub(super) expected_starts: Vec<Expected>,
    obstacles: BTreeMap<Shape, Vec<Obstacle>>,
    /// The obstacles of tasks that will start once preempted attempts have exited.
    obstacles_until_exit: BTreeMap<Shape, Vec<Obstacle>>,
    /// The shape and the resource needs of each task that has reserved or preempted in this plan so
    /// far. Such a task goes first in the next plans, so it can delay the tasks that are handled
    /// after it.
    tasks_ahead: Vec<(&'a Shape, Demand<'a>)>,
}

impl<'a> Explanations<'a> {
    /// Records why `task` cannot start, unless a task with the same `Shape` is already explained.
    pub(super) fn record_obstacles(&mut self, draft: &mut Draft<'a>, task: &WaitingTask<'a>) {
        let shape = task.request.shape;
        if !self.obstacles.contains_key(shape) {
            self.obstacles.insert(shape.clone(), obstacles::of_task(draft, task));
        }
    }

    /// Records why `task` cannot start yet, although the plan has promised it the room of attempts
    /// that are stopping. Those may be the victims of a task ahead, which goes first.
    pub(super) fn record_obstacles_until_exit(
        &mut self,
        draft: &Draft<'a>,
        task: &WaitingTask<'a>,
    ) {
        let shape = task.request.shape;
        if !self.obstacles_until_exit.contains_key(shape) {
            self.obstacles_until_exit.insert(shape.clone(), obstacles::until_exit(draft, task));
        }
    }

    /// Returns the obstacles by shape. If tasks of one shape differ, those of the task that has been
    /// promised nothing count.
    pub(super) fn take_obstacles(&mut self) -> BTreeMap<Shape, Vec<Obstacle>> {
        let mut all = std::mem::take(&mut self.obstacles_until_exit);
        all.append(&mut self.obstacles);
        all
    }

    /// Records the resource needs of a task that reserves or preempts. It may start on any node
    /// that suits it, not only on the reserved one. Users are therefore promised no start time for
    /// a later task that could use one of the same nodes, or needs the same quota or lock.
    pub(super) fn record_task_ahead(&mut self, shape: &'a Shape, mut demand: Demand<'a>) {
        // It returns to the nodes that it avoids if it fails on the others too.
        demand.avoided = &[];
        self.tasks_ahead.push((shape, demand));
    }

    /// Records the expected start of a task for which the plan has just reserved capacity.
    pub(super) fn record_start(
        &mut self,
        draft: &Draft<'a>,
        task: &WaitingTask<'a>,
        start: &Start<'_, '_>,
        window: &BackfillWindow,
        allowance_wait: Option<&AllowanceWait>,
    ) {
        let preempts = runs_to_preempt(start, allowance_wait);
        // For an `--each-node` task, this method is called once per reserved node, with the
        // earliest start first. Promise users only that first start.
        let is_earliest =
            self.expected_starts.last().is_none_or(|last| last.task != task.request.task());
        let is_next = is_earliest
            && preempts.is_empty()
            && is_enforced_by_timeouts(start, allowance_wait)
            && !depends_on_pools(task, start)
            && !depends_on_unreserved_headroom(draft, task)
            && !self.shares_a_node_with_task_ahead(&draft.candidates, task)
            && !self.shares_a_limit_with_task_ahead(draft.state, task);

        // A plan for a query such as `windlass why` is never committed, so its new reservations
        // never take effect. In such a plan, report the task as reserved only if the state has its
        // reservation.
        let is_reserved = !draft.input.explains || task.stored_reservation(draft).is_some();

        self.expected_starts.push(Expected {
            task: task.request.task(),
            nodes: start.node_ids(),
            at_ms: window.closes_ms,
            is_next,
            // The start time is certain only with a reservation. Without one, another owner's task
            // or an older run's retry may start first.
            is_certain: is_next
                && is_reserved
                && !depends_on_loans(draft.state, task, start)
                && !follows_older_reservation(draft.state, task, start),
            is_reserved,
            waits_for: last_blocker(start, allowance_wait),
            preempts,
            takes_guesses_from: window
                .accepts_guesses(draft.candidates.now_ms)
                .then_some(window.priority),
        });
    }

    fn shares_a_node_with_task_ahead(
        &self,
        candidates: &Candidates<'_>,
        task: &WaitingTask<'_>,
    ) -> bool {
        self.tasks_ahead.iter().any(|(_, ahead)| {
            candidates.all().any(|(_, node)| task.could_use(node) && node.fits_when_idle(ahead))
        })
    }

    /// Whether a task ahead may take the quota or a lock of `task`, even if it runs on another node.
    fn shares_a_limit_with_task_ahead(&self, state: &State, task: &WaitingTask<'_>) -> bool {
        let owner = &task.request.shape.owner;
        let has_quota = state.sharing().quota(owner).is_some();
        self.tasks_ahead.iter().any(|(shape, _)| {
            let locks = Request::for_shape(shape).locks();
            (has_quota && shape.owner == *owner)
                || task.request.locks().iter().any(|(name, _)| locks.get(name) > 0)
        })
    }
}

/// Whether a task of at least the same priority has an older reservation on a node of `start`. That
/// task goes first as soon as it can start, even if this plan did not renew its reservation.
fn follows_older_reservation(state: &State, task: &WaitingTask<'_>, start: &Start<'_, '_>) -> bool {
    let nodes = start.node_ids();
    let reservations = state.sharing().reservations().iter();
    reservations
        .take_while(|older| older.task != task.request.task())
        .filter(|older| older.nodes.iter().any(|node| nodes.contains(node)))
        .filter_map(|older| QueueEntry::find(state, older.task))
        .any(|older| older.shape.priority.0 >= task.request.priority())
}

/// Whether timeouts guarantee the predicted `start` of a waiting task. For that, every attempt that
/// blocks the task must time out by then, and so release its capacity, quota and locks.
fn is_enforced_by_timeouts(start: &Start<'_, '_>, allowance_wait: Option<&AllowanceWait>) -> bool {
    start.time.is_guaranteed
        && !start.blockers.iter().any(|blocker| blocker.may_have_children)
        && allowance_wait
            .is_none_or(|wait| wait.window.is_guaranteed && wait.last_blocker.is_some())
}

/// Whether `task` is a gang that needs pool machines, which makes its start uncertain. A new
/// machine may fail to start, and an idle one may be shut down before the gang's other nodes are
/// free.
fn depends_on_pools(task: &WaitingTask<'_>, start: &Start<'_, '_>) -> bool {
    let mut labels = start.nodes.iter().map(|node| &node.forecast.candidate.node.labels);
    start.needs_new_machines(task)
        || (start.nodes.len() > 1 && labels.any(|labels| labels.contains_key(model::pool::LABEL)))
}

/// Whether `task` needs headroom that its reservation leaves to others, because one of its elements
/// is running.
fn depends_on_unreserved_headroom(draft: &Draft<'_>, task: &WaitingTask<'_>) -> bool {
    let demand = &task.request.demand;
    demand.placement.headroom_percent > 0
        && demand.only.is_none()
        && draft.has_placed_elements(task.request.task())
}

/// Whether `task` is a child that counts on the CPUs or the quota of waiting parents, which makes
/// its start uncertain. No reservation keeps those, so another child may borrow them first.
fn depends_on_loans(state: &State, task: &WaitingTask<'_>, start: &Start<'_, '_>) -> bool {
    let shape = task.request.shape;
    let has_quota = state.sharing().quota(&shape.owner).is_some();
    shape.is_distributed_child()
        || (has_quota && stranded_cpu_milli(state, shape) > 0)
        || task.lender_node().is_some_and(|node| start.node_ids().contains(&node))
}

/// Returns the last run that must end before the waiting task starts. Also returns how the end of
/// that run was estimated.
fn last_blocker(
    start: &Start<'_, '_>,
    allowance_wait: Option<&AllowanceWait>,
) -> Option<(TimeBasis, RunId)> {
    if let Some(wait) = allowance_wait
        && wait.lasts_until(start.time.at_ms)
    {
        return wait.last_blocker;
    }

    let is_guaranteed = start.time.is_guaranteed;
    let last = start.blockers.iter().max_by_key(|blocker| {
        if is_guaranteed { blocker.deadline_ms } else { blocker.expected_end.ms }
    })?;
    Some((last.end_basis(is_guaranteed), last.run))
}

/// Returns the runs that the task is going to preempt, for capacity or for quota and locks.
fn runs_to_preempt(start: &Start<'_, '_>, allowance_wait: Option<&AllowanceWait>) -> Vec<RunId> {
    let victims = start.blockers.iter().filter(|blocker| blocker.preemptible.is_some());
    let mut runs: BTreeSet<RunId> = victims.map(|victim| victim.run).collect();
    if let Some((TimeBasis::Preemption, run)) = allowance_wait.and_then(|wait| wait.last_blocker) {
        runs.insert(run);
    }
    runs.into_iter().collect()
}
