//! Handles the tasks that cannot start. The planner first tries to make room for such a task. If
//! that fails, it may keep capacity, quota and locks for the task.
//!
//! A reservation needs a forecast of every suitable node, which is expensive. Waiting tasks are
//! therefore collected in a list, and most get their reservation only when a later task could
//! overtake them.

use std::collections::BTreeSet;
use std::rc::Rc;

use model::{Gang, WhenFull};
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Shape};

use super::capacity::BackfillWindow;
use super::explain::Explanations;
use super::forecast::{AllowanceWait, WaitingTask};
use super::input::Backfill;
use super::make_room::{Needs, Preemption, ScaleUp};
use super::output::Plan;
use super::place::{Draft, Loans};
use super::request::{QueueEntry, Request};
use super::reserve::{Reservations, claims};

/// The maximum number of tasks per plan that may reserve *eagerly*, that is, at once. Other tasks
/// normally reserve only when a later task could overtake them.
const EAGER_RESERVATIONS_MAX: usize = 8;

/// Identifies tasks that ask the nodes for the same resources, regardless of priority.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DemandKey<'a> {
    demand: Demand<'a>,
    gang: Option<Gang>,
    /// The owner, if the task is a child. With borrowed CPUs, it can start long before another task
    /// of its size, which may be waiting for the end of the child's parent.
    borrower: Option<&'a str>,
}

impl<'a> DemandKey<'a> {
    fn new(shape: &'a Shape, demand: Demand<'a>) -> DemandKey<'a> {
        DemandKey { demand, gang: shape.gang, borrower: shape.parent.map(|_| &*shape.owner) }
    }
}

/// The tasks that cannot start in this plan, and everything that the plan does for them.
#[derive(Default)]
pub(super) struct WaitingTasks<'a> {
    /// All tasks recorded as waiting in this plan, so that no task reserves twice.
    added: BTreeSet<QueuedTask>,
    /// The waiting tasks for which no capacity, quota or locks have been kept yet, in queue order.
    pending: Vec<PendingTask<'a>>,
    /// The shapes of the tasks that this plan has considered for an immediate reservation. Any two
    /// of them differ in their node constraints or in their need for resources such as GPUs.
    eager_shapes: Vec<&'a Shape>,
    /// The resource needs of the tasks that have tried to reserve in this plan. A later task with
    /// the same needs may not reserve.
    tried_demands: BTreeSet<DemandKey<'a>>,
    /// The resource needs for which `add_overtaken` has allowed an extra try to reserve. Tasks with
    /// equal needs share one such extra try per plan.
    overtaken_demands: BTreeSet<DemandKey<'a>>,
    preemption: Preemption<'a>,
    /// The machines that pools could add. Set only when planning which machines to start.
    scale_up: Option<ScaleUp>,
    reservations: Reservations<'a>,
    explanations: Explanations<'a>,
}

struct PendingTask<'a> {
    entry: QueueEntry<'a>,
    /// The task's request that could not be placed. If `None`, `reserve_pending` builds a request
    /// for the task's next element.
    request: Option<Box<Request<'a>>>,
}

impl<'a> WaitingTasks<'a> {
    pub(super) fn new(scale_up: Option<ScaleUp>) -> WaitingTasks<'a> {
        WaitingTasks { scale_up, ..WaitingTasks::default() }
    }

    /// Records a task that cannot start. The task may try to reserve capacity, either at once or in
    /// the next call of [`Self::reserve_pending`].
    pub(super) fn add(
        &mut self,
        draft: &mut Draft<'a>,
        loans: &Loans<'a>,
        entry: QueueEntry<'a>,
        request: Option<Request<'a>>,
    ) {
        if !self.added.insert(entry.task) {
            return;
        }
        self.pending.push(PendingTask { entry, request: request.map(Box::new) });

        if draft.input.explains
            || draft.input.backfill == Backfill::Off
            || self.try_take_eager_slot(draft, entry)
        {
            self.reserve_pending(draft, loans);
        }
    }

    /// Records a task that was overtaken while waiting for the backfill phase. The task may try to
    /// reserve capacity at once.
    pub(super) fn add_overtaken(
        &mut self,
        draft: &mut Draft<'a>,
        loans: &Loans<'a>,
        entry: QueueEntry<'a>,
    ) {
        self.reserve_pending(draft, loans);

        // Allow one extra try to reserve. Tasks with equal resource needs normally share one try
        // per plan. A younger task may have used that try while this task waited for backfill.
        let demand = DemandKey::new(entry.shape, Demand::of(entry.shape));
        if self.overtaken_demands.insert(demand) {
            self.tried_demands.remove(&demand);
        }

        self.add(draft, loans, entry, None);
        self.reserve_pending(draft, loans);
    }

    /// Returns whether the task in `entry` should reserve at once, before any task tries to
    /// overtake it. Users then see the reservation, and `windlass move` respects it.
    ///
    /// A plan considers at most `EAGER_RESERVATIONS_MAX` tasks, including those that it turns down.
    /// It skips a task that has the same node constraints and counted resources (such as GPUs) as a
    /// task already considered.
    fn try_take_eager_slot(&mut self, draft: &Draft<'a>, entry: QueueEntry<'a>) -> bool {
        let QueueEntry { task, shape, .. } = entry;
        let constraints = |shape: &'a Shape| {
            shape.requirements.as_ref().map(|required| (&required.nodes, &required.counted))
        };
        if self.eager_shapes.len() == EAGER_RESERVATIONS_MAX
            || self.eager_shapes.iter().any(|other| constraints(other) == constraints(shape))
        {
            return false;
        }
        self.eager_shapes.push(shape);

        let is_stored = draft.state.sharing().reservation(task).is_some();
        if shape.each_node.is_some() {
            // An `--each-node` task has one reservation for all its elements, and placing any
            // element ends it. So reserve again after a placement, for the elements that still
            // wait.
            return !is_stored || draft.placed_in_plan(task) > 0;
        }
        if is_stored {
            return false;
        }
        if shape.gang.is_some() {
            return true;
        }

        // A reservation costs a journal entry, which would be wasted in two cases:
        // - The task has placed elements, so it fits again when one of them ends.
        // - The task fits on the emptiest suitable node after one attempt ends, whichever it is.
        !draft.has_placed_elements(task) && !draft.candidates.fits_after_any_end(&Demand::of(shape))
    }

    /// Keeps capacity, quota and locks for the waiting tasks recorded so far. Call this before
    /// placing any element. Otherwise the element could take resources that those tasks need.
    pub(super) fn reserve_pending(&mut self, draft: &mut Draft<'a>, loans: &Loans<'a>) {
        let mut pending = std::mem::take(&mut self.pending);
        for PendingTask { entry, request } in pending.drain(..) {
            let request = match request {
                Some(request) => *request,
                None if self.can_skip(draft, entry.shape) => continue,
                None => draft.next_request(entry),
            };
            let loan = loans.possible_loan(draft.state, entry);
            let task = WaitingTask::new(draft.state, request, loan);

            if draft.input.explains {
                self.explanations.record_obstacles(draft, &task);
            }
            self.reserve_and_claim(draft, &task);
        }

        // Keep the emptied vector, to reuse its memory.
        self.pending = pending;
    }

    /// Whether the plan has nothing to do for waiting tasks with this `shape`: nothing to explain,
    /// and no capacity, quota or locks to keep.
    fn can_skip(&self, draft: &mut Draft<'a>, shape: &'a Shape) -> bool {
        !draft.input.explains
            && shape.each_node.is_none()
            && self.tried_demands.contains(&DemandKey::new(shape, Demand::of(shape)))
            && draft.allowances.ignoring_claims(&Request::for_shape(shape)).is_none()
    }

    /// Protects a waiting task from the tasks behind it in the queue: reserves capacity on nodes,
    /// and keeps quota and locks for it.
    fn reserve_and_claim(&mut self, draft: &mut Draft<'a>, task: &WaitingTask<'a>) {
        let request = task.request_with_loan();
        let allowance = draft.allowances.ignoring_claims(&request);
        let has_quota_or_locks = allowance.is_some();
        if allowance.is_some_and(|allowance| !allowance.could_ever_fit(draft.state, &request)) {
            return;
        }

        // Keep nothing for a task that waits for an exclusive task's extra GPUs. The exclusive task may
        // be waiting for a job that needs what would be kept.
        let allowance_wait = AllowanceWait::of(draft, task);
        if allowance_wait
            .as_ref()
            .is_some_and(|wait| wait.is_for_extra_gpus && !wait.needs_only_preemption)
        {
            return;
        }

        let needs_loan = task.needs_loan(draft);
        if allowance_wait.is_none() && !needs_loan && will_be_placed_soon(draft, &task.request) {
            if has_quota_or_locks {
                claims::claim_exclusively(draft, task);
            }
            return;
        }

        let reservation_window = self.reserve_if_eligible(draft, task, allowance_wait.as_ref());
        if has_quota_or_locks {
            claims::claim_until_start(draft, task, reservation_window, allowance_wait, needs_loan);
        }
    }

    /// Tries to reserve capacity for `task`. On success, returns the period in which other tasks
    /// may still use that capacity.
    fn reserve_if_eligible(
        &mut self,
        draft: &mut Draft<'a>,
        task: &WaitingTask<'a>,
        allowance_wait: Option<&AllowanceWait>,
    ) -> Option<Rc<BackfillWindow>> {
        // A task that waits for quota or a lock gets no new reservation, because the reserved node
        // would sit idle. The exception is a task that can get the quota or lock by preemption.
        // An existing reservation may still be renewed.
        let is_stored = task.stored_reservation(draft).is_some();
        if !is_stored && allowance_wait.is_some_and(|wait| !wait.needs_only_preemption) {
            return None;
        }

        if task.request.shape.each_node.is_some() {
            let explanations = &mut self.explanations;
            return self.reservations.try_reserve_pinned(draft, task, allowance_wait, explanations);
        }

        let demand = task.request.demand;
        let is_first_with_demand =
            self.tried_demands.insert(DemandKey::new(task.request.shape, demand));
        if !is_first_with_demand {
            return None;
        }

        let window =
            self.reservations.try_reserve(draft, task, allowance_wait, &mut self.explanations);
        if is_stored || window.is_some() {
            self.explanations.record_task_ahead(task.request.shape, demand);
        }
        window
    }

    /// Preempts attempts or adds pool machines for a task that cannot start. Returns whether the
    /// task should get another turn.
    pub(super) fn try_make_room(
        &mut self,
        draft: &mut Draft<'a>,
        loans: &mut Loans<'a>,
        entry: QueueEntry<'a>,
    ) -> bool {
        let may_preempt = self.preemption.is_possible_for(draft.state, entry.shape);
        if !(may_preempt || self.is_scaling_up()) || self.added.contains(&entry.task) {
            return false;
        }

        // Tasks ahead in the queue reserve first, because freed capacity would go to them.
        self.reserve_pending(draft, loans);

        let request = draft.next_request(entry);
        let is_allowed = draft.allowed_count(&request) > 0;
        if is_allowed && will_be_placed_soon(draft, &request) {
            return false;
        }

        // If the task keeps failing on some nodes, do not preempt in a plan that has placed one of
        // its elements. That placement can make the task avoid those nodes, so attempts there would
        // be stopped in vain. The next plan follows at once, and knows which nodes are avoided.
        let may_preempt = may_preempt
            && (entry.shape.suspects.is_none() || draft.placed_in_plan(entry.task) == 0);

        // Only the next plan knows which idle GPUs an exclusive task has got, too.
        let may_preempt =
            may_preempt && (request.gpu_milli() == 0 || !draft.has_placed_exclusive_task());

        // The same goes for the CPUs that a gang can still borrow.
        let may_preempt = may_preempt && !(entry.shape.is_gang_child() && loans.has_lent());

        let mut unplaced = request.shape.at_once();
        if may_preempt {
            let has_preempted = if entry.shape.each_node.is_some() {
                self.preemption.try_preempt_on_parent_node(draft, loans, entry)
                    || self.preemption.try_preempt_pinned(draft, &request)
            } else if let Err(shortfall) = self.preemption.try_preempt(draft, &request) {
                unplaced = shortfall.elements;
                self.preemption.try_preempt_on_parent_node(draft, loans, entry)
            } else {
                true
            };
            if has_preempted {
                loans.promise(&self.preemption.gang_lenders);
                if draft.input.explains {
                    let loan = loans.possible_loan(draft.state, entry);
                    let task = WaitingTask::new(draft.state, request, loan);
                    self.explanations.record_obstacles_until_exit(draft, &task);
                }
                self.explanations.record_task_ahead(entry.shape, Demand::of(entry.shape));
                return true;
            }
        }

        // Each element of an `--each-node` task must run on its own node, so a new pool machine
        // cannot help.
        if entry.shape.each_node.is_some() {
            return false;
        }
        let Some(scale_up) = &mut self.scale_up else { return false };

        // With `when_full: fail`, only a retry would still be waiting when the machine arrives.
        if entry.shape.placement.when_full == WhenFull::Fail && !draft.is_retry(&request) {
            return false;
        }

        // Add no machine for a task that lacks quota or locks. The exception is a task that can get
        // them by preemption: that task needs a node to run on before it can preempt.
        let task = WaitingTask::new(draft.state, request, None);
        let will_preempt = may_preempt
            && !draft.has_capacity(&request)
            && AllowanceWait::of(draft, &task).is_some_and(|wait| wait.needs_only_preemption);
        if !is_allowed && !will_preempt {
            return false;
        }

        // The members of a gang that can borrow CPUs need no machine.
        let with_loans = loans.unplaceable_members(draft, entry);
        let unplaced = with_loans.map_or(unplaced, |members| members.min(unplaced));

        let gangs_ahead = &self.reservations.gangs_awaiting_machines;
        let has_added = scale_up.try_add_machines(draft, &request, unplaced, gangs_ahead);
        if has_added && with_loans.is_some() {
            loans.try_place(draft, entry);
        }
        has_added && is_allowed
    }

    pub(super) fn has_reservation(&self) -> bool {
        !self.reservations.is_empty()
    }

    /// Whether this is a trial plan that determines which machines the pools should start.
    pub(super) fn is_scaling_up(&self) -> bool {
        self.scale_up.is_some()
    }

    pub(super) fn can_add_machine_for(&self, request: &Request<'_>) -> bool {
        self.scale_up.as_ref().is_some_and(|scale_up| scale_up.has_machine_for(request))
    }

    /// Moves the preemptions, reservations and explanations into the finished plan.
    pub(super) fn add_to_plan(mut self, plan: &mut Plan) {
        plan.preempted = self.preemption.commands;
        plan.reserve = self.reservations.commands;
        plan.obstacles = self.explanations.take_obstacles();
        plan.expected = self.explanations.expected_starts;
    }

    /// Returns the machines that the pools should start or keep, according to this plan.
    pub(super) fn into_needs(self, draft: &Draft<'_>) -> Needs {
        let Some(scale_up) = self.scale_up else { return Needs::default() };
        scale_up.into_needs(draft, &self.preemption.promised_nodes())
    }
}

/// Whether the request will be placed shortly without help: a node with enough capacity is about to
/// ask for work, or a node that runs short tasks is about to accept more prefetched elements.
fn will_be_placed_soon(draft: &Draft<'_>, request: &Request<'_>) -> bool {
    let candidates = &draft.candidates;
    request.shape.gang.is_none()
        && (candidates.can_allocate(request) || candidates.can_prefetch_soon(request))
}
