//! The main loop of the planner: the phases of a plan, and the turn of a single task.
//!
//! Unreserved capacity is handed out in queue order. Capacity that is reserved for a waiting task
//! is handed out afterwards, to the shortest tasks that do not delay the waiting task (backfill).

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use model::WhenFull;
use state_machine::queue::{QueuedTask, QueuedTasks};
use state_machine::sharing::Reservation;
use state_machine::{Shape, State};

use super::estimate;
use super::input::Backfill;
use super::make_room::{Needs, ScaleUp};
use super::order::standing::Standing;
use super::order::{NextTurn, Turns};
use super::output::Plan;
use super::place::{self, Draft, Loans, PlaceOutcome, when_full};
use super::request::{QueueEntry, Request, ReservationMode};
use super::waiting::WaitingTasks;

/// Builds one plan by walking through the queue.
pub(super) struct PlanBuilder<'a> {
    state: &'a State,
    draft: Draft<'a>,
    loans: Loans<'a>,
    waiting: WaitingTasks<'a>,
    /// Tasks that fit only into reserved capacity, and so were put off until the backfill phase.
    deferred: Vec<QueueEntry<'a>>,
    /// Tasks that need a lock which this plan gave to a younger task of another owner.
    overtaken_at_lock: BTreeSet<QueuedTask>,
}

/// The phases of a plan in which a task can place elements.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Reserved,
    QueueOrder,
    Backfill,
}

impl<'a> PlanBuilder<'a> {
    pub(super) fn new(draft: Draft<'a>, scale_up: Option<ScaleUp>) -> PlanBuilder<'a> {
        PlanBuilder {
            state: draft.state,
            loans: Loans::new(&draft),
            draft,
            waiting: WaitingTasks::new(scale_up),
            deferred: Vec::new(),
            overtaken_at_lock: BTreeSet::new(),
        }
    }

    /// Runs the five phases for each priority, from the highest to the lowest. A priority is
    /// finished before the next begins, so a reservation never holds back a higher priority.
    pub(super) fn run_phases(&mut self) {
        let reserved_tasks = tasks_with_stored_reservation(self.state);
        let lowest = self.state.queue().shapes().next_back().map(|(shape, _)| shape.priority.0);

        for (priority, shapes) in shapes_by_priority(self.state) {
            let is_urgent = Some(priority) != lowest;
            self.draft.candidates.begin_priority(is_urgent);

            // 1. Tasks with a reservation from an earlier plan start, or renew the reservation.
            self.place_reserved_tasks(&reserved_tasks, priority);

            // 2. Child tasks start on CPUs that they borrow from their parents.
            self.place_borrowing_children(priority);

            // 3. Tasks start in queue order. A task that does not fit may preempt or reserve.
            let mut turns = self.queue_order(shapes);
            if self.take_turns(&mut turns, Phase::QueueOrder).is_break() {
                return;
            }

            // 4. Short tasks start in reserved capacity, if they delay no reservation.
            let budget_before = self.draft.element_budget;
            if self.backfill(&mut turns).is_break() {
                return;
            }

            // 5. Tasks that waited for backfill and still did not start may reserve, too.
            let has_backfilled = self.draft.element_budget < budget_before;
            self.reserve_for_deferred(has_backfilled);
        }
    }

    /// Tries to start the tasks that have a reservation from an earlier plan, ignoring fair share.
    ///
    /// Each task may place one element or one gang here. Its further elements wait for their normal
    /// turn. As an exception, an `--each-node` task may place its element on every node.
    fn place_reserved_tasks(&mut self, reserved_tasks: &[QueueEntry<'a>], priority: u32) {
        for &entry in reserved_tasks.iter().filter(|entry| entry.shape.priority.0 == priority) {
            if entry.shape.is_distributed_child()
                || self.loans.possible_loan(self.state, entry).is_some()
            {
                self.try_borrow(entry);
            }

            let elements_max = if entry.shape.each_node.is_some() { u64::MAX } else { 1 };
            while self.draft.placed_in_plan(entry.task) == 0 {
                if self.take_turn(entry, elements_max, Phase::Reserved) != NextTurn::SameTask {
                    break;
                }
            }
        }
    }

    fn place_borrowing_children(&mut self, priority: u32) {
        while let Some(entry) = self.loans.next_borrower(priority) {
            self.try_borrow(entry);
        }
    }

    fn try_borrow(&mut self, entry: QueueEntry<'a>) {
        self.waiting.reserve_pending(&mut self.draft, &self.loans);
        self.loans.try_place(&mut self.draft, entry);
    }

    fn queue_order(&self, shapes: Vec<(&'a Shape, &'a QueuedTasks)>) -> Turns<'a> {
        let capacity = self.draft.candidates.nodes.total_capacity();
        let now_ms = self.draft.candidates.now_ms;
        let fair_share = self.state.sharing().settings().fair_share;
        Turns::new(shapes, fair_share, |owner| Standing::new(self.state, owner, capacity, now_ms))
    }

    fn backfill(&mut self, turns: &mut Turns<'a>) -> ControlFlow<()> {
        if self.draft.input.backfill == Backfill::Shortest {
            turns.order_by_run_time(|shape| {
                estimate::guess_for_shape(self.state, shape).map_or(u64::MAX, |guess| guess.ms)
            });
        }
        turns.begin_backfill();
        self.take_turns(turns, Phase::Backfill)
    }

    /// Tries to reserve capacity for the tasks in `deferred` that still wait after the backfill
    /// phase. Without a reservation, shorter tasks could overtake them in every plan.
    fn reserve_for_deferred(&mut self, has_backfilled: bool) {
        for entry in std::mem::take(&mut self.deferred) {
            if self.draft.has_nothing_to_place(entry) {
                continue;
            }
            if has_backfilled {
                self.waiting.add_overtaken(&mut self.draft, &self.loans, entry);
            } else {
                self.waiting.add(&mut self.draft, &self.loans, entry, None);
            }
        }
    }

    /// Tries each task of one phase in order. Returns `Break` if the whole plan has to end early.
    fn take_turns(&mut self, turns: &mut Turns<'a>, phase: Phase) -> ControlFlow<()> {
        let in_queue_order = phase == Phase::QueueOrder;
        let is_backfill_off = self.draft.input.backfill == Backfill::Off;

        while let Some(turn) =
            turns.next(|task| in_queue_order && self.is_still_overtaken_at_lock(task))
        {
            if self.draft.is_full() || (is_backfill_off && self.waiting.has_reservation()) {
                return ControlFlow::Break(());
            }

            let placed_before = self.draft.placed_in_plan(turn.entry.task);
            let next = self.take_turn(turn.entry, turn.elements_max, phase);
            let placed = self.draft.placed_in_plan(turn.entry.task) - placed_before;

            if placed > 0 && in_queue_order {
                self.overtaken_at_lock.extend(turns.overtaken_at_lock(turn));
            }
            turns.finish(turn, placed, next);
        }
        ControlFlow::Continue(())
    }

    /// Whether `task` is first in line for a lock. A task becomes first in line when a plan gives
    /// the lock to a younger task. It stays first until one of its elements is placed.
    fn is_still_overtaken_at_lock(&self, task: QueuedTask) -> bool {
        self.state.sharing().was_overtaken_at_lock(task) && self.draft.placed_in_plan(task) == 0
    }

    /// Tries to place up to `elements_max` elements of the task in `entry`. Returns which task with
    /// the same shape to try next.
    fn take_turn(&mut self, entry: QueueEntry<'a>, elements_max: u64, phase: Phase) -> NextTurn {
        if self.draft.has_nothing_to_place(entry) {
            return self.next_task_or_run(entry);
        }
        if let Some(outcome) = self.refusal_of_shape(entry.shape) {
            return self.handle_refusal(entry, outcome, phase, None);
        }

        // This task may fit. First let the waiting tasks ahead of it reserve, so that it cannot
        // take the resources that they wait for.
        self.waiting.reserve_pending(&mut self.draft, &self.loans);

        let may_defer = phase == Phase::QueueOrder && self.may_defer_to_backfill(entry);
        let mode = if may_defer { ReservationMode::Avoid } else { ReservationMode::Backfill };
        let budget_before = self.draft.element_budget;
        let outcome = place::task(&mut self.draft, entry, elements_max, mode);

        let has_placed = self.draft.element_budget < budget_before;
        if phase == Phase::QueueOrder && !may_defer && has_placed {
            self.reserve_for_displaced();
        }

        match outcome {
            PlaceOutcome::Complete => self.next_task_or_run(entry),
            PlaceOutcome::TurnUsedUp => NextTurn::SameTask,
            PlaceOutcome::NoCapacity | PlaceOutcome::NoAllowance => {
                let request = self.draft.next_request(entry);
                let lacks_capacity = outcome == PlaceOutcome::NoCapacity;
                if may_defer && lacks_capacity && self.draft.has_capacity(&request) {
                    self.deferred.push(entry);
                    return NextTurn::InBackfill;
                }
                self.handle_refusal(entry, outcome, phase, Some(request))
            }
        }
    }

    /// Returns the reason why no task with this `shape` can start, or `None` if one might start.
    /// The check is cheap and ignores reservations. In a full cluster, it rules out most tasks.
    fn refusal_of_shape(&mut self, shape: &'a Shape) -> Option<PlaceOutcome> {
        let request = Request::for_shape(shape);

        let allowance = self.draft.allowances.ignoring_claims(&request);
        if allowance.is_some_and(|allowance| allowance.fit_count(&request) == 0) {
            return Some(PlaceOutcome::NoAllowance);
        }

        // A retry with extra memory may also use the nodes that its task avoids.
        let avoids_nodes = shape.suspects.as_ref().is_some_and(|nodes| !nodes.avoided.is_empty());
        if !avoids_nodes
            && !self.draft.has_capacity(&request)
            && !self.waiting.can_add_machine_for(&request)
        {
            return Some(PlaceOutcome::NoCapacity);
        }
        None
    }

    fn next_task_or_run(&self, entry: QueueEntry<'_>) -> NextTurn {
        let (run_id, _) = entry.task;
        if self.draft.is_at_parallel_limit(run_id) { NextTurn::NextRun } else { NextTurn::NextTask }
    }

    /// Whether the task should stay out of reserved capacity until the backfill phase, so that
    /// shorter tasks get that capacity first.
    fn may_defer_to_backfill(&self, entry: QueueEntry<'a>) -> bool {
        if self.draft.candidates.reserved.is_empty() || self.waiting.is_scaling_up() {
            return false;
        }

        // Never put off a task that needs locks, because younger tasks could take the locks
        // meanwhile. Never put off a task with `when_full: fail`, because it could be rejected
        // although it fits.
        let request = self.draft.next_request(entry);
        if !request.locks().is_empty() || entry.shape.placement.when_full != WhenFull::Wait {
            return false;
        }
        if self.state.sharing().quota(&entry.shape.owner).is_none() {
            return true;
        }

        // The owner has a quota, which its younger tasks can use up while this task is put off. So
        // put this task off only until it has waited for as long as its estimated run time.
        let ready_ms = self.state.run(request.run).and_then(|run| run.ready_ms(request.position));
        ready_ms.is_none_or(|ready_ms| {
            ready_ms.saturating_add(request.run_time.estimate_ms) >= self.draft.candidates.now_ms
        })
    }

    /// Tries to reserve capacity for the tasks in `deferred` that no longer fit. Call this after
    /// placing a task from further back in the queue, which may have taken their capacity.
    fn reserve_for_displaced(&mut self) {
        for entry in std::mem::take(&mut self.deferred) {
            let request = self.draft.next_request(entry);
            if self.draft.has_capacity(&request) {
                self.deferred.push(entry);
            } else {
                self.waiting.add_overtaken(&mut self.draft, &self.loans, entry);
            }
        }
    }

    /// Handles a task that cannot start: rejects it, makes room for it, or lets it wait. `request`
    /// is the refused request, or `None` if `refusal_of_shape` ruled out the task's whole shape.
    fn handle_refusal(
        &mut self,
        entry: QueueEntry<'a>,
        outcome: PlaceOutcome,
        phase: Phase,
        request: Option<Request<'a>>,
    ) -> NextTurn {
        let must_not_wait = outcome == PlaceOutcome::NoCapacity
            && entry.shape.placement.when_full == WhenFull::Fail;
        if must_not_wait && when_full::try_reject(&mut self.draft, entry) {
            // Retries are never rejected, so they get room or wait like the elements of any other task.
            let is_retry = self.draft.is_retry(&self.draft.next_request(entry));
            if is_retry && self.waiting.try_make_room(&mut self.draft, &mut self.loans, entry) {
                return NextTurn::SameTask;
            }
            if self.draft.has_retries(entry.task) {
                self.waiting.add(&mut self.draft, &self.loans, entry, request);
            }
            return self.next_task_or_run(entry);
        }

        if self.waiting.try_make_room(&mut self.draft, &mut self.loans, entry) {
            return NextTurn::SameTask;
        }

        // No task may reserve in the backfill phase. Reservations must be granted in queue order,
        // and that phase tries tasks in a different order.
        if phase != Phase::Backfill {
            self.waiting.add(&mut self.draft, &self.loans, entry, request);
        }

        match request {
            Some(request) => self.next_turn_after_refusal(&request, phase),
            None => NextTurn::SkipShape,
        }
    }

    /// Decides what to try after `request` was refused: other elements of the same task, other
    /// tasks with the same shape, or neither.
    fn next_turn_after_refusal(&mut self, request: &Request<'a>, phase: Phase) -> NextTurn {
        if request.has_raised_memory() && self.draft.start_skipping_raised(request.task()) {
            return NextTurn::SameTask;
        }
        if phase != Phase::Backfill {
            return NextTurn::InBackfill;
        }
        // In two cases, the next task with this shape may backfill although this one could not. If
        // tasks are tried by age, the next one may be shorter. If this task is open-ended, it
        // may have been refused for that reason, and not for its run time.
        if self.draft.input.backfill == Backfill::Arrival || request.run_time.is_open_ended {
            return NextTurn::NextTask;
        }

        // No remaining task with this shape can backfill either: tasks are tried shortest first.
        NextTurn::SkipShape
    }

    pub(super) fn into_plan(mut self) -> Plan {
        self.overtaken_at_lock.retain(|task| {
            !self.state.sharing().was_overtaken_at_lock(*task)
                && self.draft.placed_in_plan(*task) == 0
        });

        let mut plan = self.draft.into_plan();
        self.waiting.add_to_plan(&mut plan);

        // Record the tasks that lost a lock to a younger task. Later plans put them first in line
        // for that lock.
        for task in self.overtaken_at_lock {
            plan.reserve.push(Reservation::lock_turn_marker(task).to_message());
        }
        plan
    }

    pub(super) fn into_needs(self) -> Needs {
        self.waiting.into_needs(&self.draft)
    }
}

/// Returns the queued tasks, grouped by priority and then by shape. The highest priority is first.
fn shapes_by_priority(state: &State) -> impl Iterator<Item = (u32, Vec<(&Shape, &QueuedTasks)>)> {
    let mut shapes = state.queue().shapes().peekable();
    std::iter::from_fn(move || {
        let (first, _) = shapes.peek()?;
        let Reverse(priority) = first.priority;
        let group =
            std::iter::from_fn(|| shapes.next_if(|(shape, _)| shape.priority.0 == priority));
        Some((priority, group.collect()))
    })
}

/// Returns the tasks that have a reservation in the state, the oldest reservation first.
fn tasks_with_stored_reservation(state: &State) -> Vec<QueueEntry<'_>> {
    let reservations = state.sharing().reservations().iter();
    reservations.filter_map(|reservation| QueueEntry::find(state, reservation.task)).collect()
}
