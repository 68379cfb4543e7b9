//! The *draft*, or unfinished plan: the placements so far, and the progress of each task tried.
//!
//! The state does not change while a plan is made. Code that needs to know what is still queued or
//! still free must therefore ask the draft, not the state.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

use model::{NodeId, RunId};
use proto::record::RejectUnplaceable;
use state_machine::queue::QueuedTask;
use state_machine::{ElementNodes, Run, State, TaskRun};

use super::chunks::Chunks;
use super::distribute;
use super::gang::{self, PlacedGang};
use super::pinned_elements::PinnedElements;
use crate::placement::capacity::{Allowances, Candidates};
use crate::placement::estimate::RunTime;
use crate::placement::input::PlacementInput;
use crate::placement::output::Plan;
use crate::placement::request::{QueueEntry, Request, ReservationMode};

/// The maximum number of elements that one plan places, except in very large clusters.
const ELEMENTS_MAX: u64 = 4096;
/// A plan may place this many elements times the number of nodes, if that is more than
/// `ELEMENTS_MAX`. Each node's `Place` command has a fixed cost, so the command should carry
/// several elements even in a very large cluster.
const ELEMENTS_MAX_PER_NODE: u64 = 4;
/// The maximum number of tasks that one plan tries to place.
const TASKS_MAX: usize = 4096;

/// The placements that a plan has made so far, and the resources that remain.
pub(crate) struct Draft<'a> {
    pub(crate) state: &'a State,
    pub(crate) input: &'a PlacementInput,
    pub(crate) candidates: Candidates<'a>,
    pub(crate) allowances: Allowances<'a>,
    pub(super) gangs: Vec<PlacedGang>,
    pub(super) rejected: Vec<RejectUnplaceable>,
    /// How many more elements each run may place within its parallel limit. A run is added when the
    /// plan first examines it. Runs without a limit have no entry.
    parallel_left: BTreeMap<RunId, u64>,
    cursors: BTreeMap<QueuedTask, Cursor>,
    /// For each `--each-node` task, the elements that may still start in this plan. A task is added
    /// when the plan first examines it.
    pub(super) pinned: RefCell<BTreeMap<QueuedTask, PinnedElements<'a>>>,
    pub(super) element_nodes: OnceCell<ElementNodes<'a>>,
    /// How many more elements this plan may place.
    pub(crate) element_budget: u64,
    /// How many more tasks this plan may try to place.
    task_budget: usize,
}

/// The plan's progress through the elements of one task.
#[derive(Clone, Copy, Default)]
pub(super) struct Cursor {
    pub(super) next_ordinal: u32,
    pub(super) placed: u64,
    /// The number of the task's elements that will start once preempted attempts have exited.
    promised: u64,
    /// Whether to skip retries that need extra memory and cannot start, so that they do not hold up
    /// the task's smaller elements.
    pub(super) skips_raised: bool,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(candidates: Candidates<'a>, input: &'a PlacementInput) -> Draft<'a> {
        let state = candidates.state;
        let node_count = candidates.nodes.ids.len() as u64;
        Draft {
            state,
            input,
            allowances: Allowances::new(state, candidates.now_ms),
            candidates,
            gangs: Vec::new(),
            rejected: Vec::new(),
            parallel_left: BTreeMap::new(),
            cursors: BTreeMap::new(),
            pinned: RefCell::default(),
            element_nodes: OnceCell::new(),
            element_budget: ELEMENTS_MAX.max(ELEMENTS_MAX_PER_NODE * node_count),
            task_budget: TASKS_MAX,
        }
    }

    /// Turns the placements and rejections into a plan.
    pub(crate) fn into_plan(self) -> Plan {
        let mut plan = Plan {
            rejected: self.rejected,
            replan_at_ms: self.candidates.replan.due_ms(),
            turn: self.candidates.round_robin_last,
            ..Plan::default()
        };

        for gang in self.gangs {
            plan.places_before_gangs.push(gang.earlier_places.len());
            plan.places.extend(gang.earlier_places);
            plan.gangs.push(gang.command);
        }
        plan.places.extend(self.candidates.nodes.take_commands());
        plan
    }

    /// Whether the plan has reached its maximum number of elements or of tasks.
    pub(crate) fn is_full(&self) -> bool {
        self.element_budget == 0 || self.task_budget == 0
    }

    /// Whether this plan has placed a task that will also get the idle GPUs of its node.
    pub(crate) fn has_placed_exclusive_task(&self) -> bool {
        let mut placed = self.cursors.iter().filter(|(_, cursor)| cursor.placed > 0);
        placed.any(|(&(id, position), _)| {
            let run = self.state.run(id);
            run.is_some_and(|run| run.spec.tasks[position as usize].takes_idle_gpus())
        })
    }

    /// Whether the nodes can take one element of the request, or the whole gang. Quotas and locks
    /// are not checked.
    pub(crate) fn has_capacity(&mut self, request: &Request<'a>) -> bool {
        self.candidates.count_unoffered_capacity(request.shape);
        let request = Request { may_overflow: true, ..*request };

        if let Some(gang) = request.shape.gang {
            // Report no capacity if a member fits into reserved capacity, so that the gang is tried
            // again in the backfill phase. A gang should use reserved capacity first and leave the
            // rest to longer tasks, but `ReservationMode::Avoid` does not allow that.
            if request.mode == ReservationMode::Avoid && self.fits_in_reserved_capacity(&request) {
                return false;
            }
            return gang::unplaceable_members(&self.candidates, &request, gang) == 0;
        }
        if request.shape.each_node.is_some() {
            return self.candidates.can_allocate(&request);
        }
        distribute::can_place_one(&self.candidates, &request)
    }

    /// Whether one element of `request` fits into capacity that is reserved for a waiting task. The
    /// element must fit on the reserved node now, and use a resource that the waiting task lacks.
    fn fits_in_reserved_capacity(&self, request: &Request<'_>) -> bool {
        let amounts = request.demand.amounts();
        self.candidates.reserved.iter().any(|(slot, reserved)| {
            reserved.bottleneck.is_used_by(&amounts)
                && self.candidates.get(slot).fits_now(&request.demand)
        })
    }

    /// Returns how many elements of `request` the owner's quota and the task's locks allow.
    ///
    /// The result can be 0 because the quota or locks are kept for other waiting tasks. This method
    /// then schedules a new plan for the time when `request` might overtake those tasks.
    pub(crate) fn allowed_count(&mut self, request: &Request<'a>) -> u64 {
        let Some(allowance) = self.allowances.after_claims(request) else {
            return u64::MAX;
        };

        let count = allowance.fit_count(request);
        if count == 0 {
            self.allowances.replan_after_refusal(request, &self.candidates.replan);
        }
        count
    }
}

/// Builds the requests for the elements of a task.
impl<'a> Draft<'a> {
    /// Returns the request for the task's first element that this plan has not placed yet.
    pub(crate) fn next_request(&self, entry: QueueEntry<'a>) -> Request<'a> {
        if entry.shape.each_node.is_some() {
            return self.next_pinned_request(&self.request_for(entry, 0));
        }

        let from = self.cursor(entry.task).next_ordinal;
        let chunk = self.decoded_task(entry.task).and_then(|task| Chunks::new(task, from).next(1));
        self.request_for(entry, chunk.map_or(from, |chunk| chunk.first()))
    }

    /// Like [`Self::next_request`], but for an `--each-node` task it returns the request for the
    /// element that belongs to `node`. Returns `None` if that task has no element that may start
    /// there.
    pub(crate) fn next_request_on(
        &self,
        entry: QueueEntry<'a>,
        node: NodeId,
    ) -> Option<Request<'a>> {
        let request = self.next_request(entry);
        if entry.shape.each_node.is_none() {
            return Some(request);
        }

        let slot = self.candidates.nodes.slot(node)?;
        let element = self.pinned_elements(&request).into_iter().find(|one| one.slot == slot)?;
        Some(element.request(&request))
    }

    /// Returns the request for one element, including any extra memory that it gets as a retry.
    pub(super) fn request_for(&self, entry: QueueEntry<'a>, ordinal: u32) -> Request<'a> {
        let QueueEntry { task, timeout_ms, shape } = entry;
        let (run_id, position) = task;
        let mut request = Request {
            run: run_id,
            position,
            first_ordinal: ordinal,
            run_time: RunTime::of(self.state, shape, task, timeout_ms),
            mode: ReservationMode::Backfill,
            // Do not prefetch a task that has a reservation. Prefetching counts as a placement, so
            // it would end the reservation before the task has started.
            may_prefetch: shape.each_node.is_none()
                && self.state.sharing().reservation(task).is_none(),
            may_overflow: false,
            ..Request::for_shape(shape)
        };

        // The rest of this method is skipped for a run that is still stored in encoded form, which
        // saves memory. Such a run has had no attempts, so it has no retries.
        let Some(run) = self.state.runs().get_if_decoded(run_id) else { return request };
        if let Some(retry) = run.tasks[position as usize].retry_state.get(&ordinal) {
            let spec = &run.spec.tasks[position as usize];
            request.demand = request.demand.raised(spec, retry.raised_memory_bytes);

            // Do not prefetch an element that was requeued without a failure. The leader may have
            // just taken it back from a busy node, because it had waited there for too long.
            if retry.failures == 0 {
                request.may_prefetch = false;
            }
        }
        request.may_prefetch = request.may_prefetch && run.allows_prefetch(position);
        request
    }
}

/// Tracks how many elements of each task are placed, and how many remain.
impl<'a> Draft<'a> {
    /// Returns how many elements of the task this plan has placed.
    pub(crate) fn placed_in_plan(&self, task: QueuedTask) -> u64 {
        self.cursor(task).placed
    }

    /// Returns how many elements this plan has placed, by task. Tasks with none are left out.
    pub(crate) fn placed_in_plan_by_task(&self) -> BTreeMap<QueuedTask, u64> {
        let counts = self.cursors.iter().map(|(task, cursor)| (*task, cursor.placed));
        counts.filter(|(_, placed)| *placed > 0).collect()
    }

    /// Whether any element of the task is on a node, either in the state or through this plan.
    pub(crate) fn has_placed_elements(&self, task: QueuedTask) -> bool {
        self.placed_in_plan(task) > 0
            || self.decoded_task(task).is_some_and(|task| !task.live.is_empty())
    }

    /// Whether any waiting element of the task has had an earlier attempt.
    pub(crate) fn has_retries(&self, task: QueuedTask) -> bool {
        self.decoded_task(task).is_some_and(|task| !task.retry_state.is_empty())
    }

    /// Whether the first element of `request` has had an earlier attempt.
    pub(crate) fn is_retry(&self, request: &Request<'_>) -> bool {
        let task = self.decoded_task(request.task());
        task.is_some_and(|task| task.retry_state.contains_key(&request.first_ordinal))
    }

    /// Whether the task has no element that this plan may still place. Capacity is not checked.
    pub(crate) fn has_nothing_to_place(&mut self, entry: QueueEntry<'_>) -> bool {
        let (run_id, _) = entry.task;

        // Check whether this plan has already handled all of the task's placeable elements. The
        // state still lists an element as queued after this plan has placed it or preempted for it.
        let cursor = self.cursor(entry.task);
        if cursor.placed + cursor.promised > 0
            && let Some(run) = self.state.run(run_id)
            && self.placeable_count(&run, entry.task) == 0
        {
            return true;
        }

        self.parallel_left(run_id) < entry.shape.at_once() || self.is_held_back(entry.task)
    }

    /// Returns how many more of the task's queued elements may be placed within the parallel limits
    /// of its array and its run.
    pub(crate) fn placeable_count(&mut self, run: &Run, task: QueuedTask) -> u64 {
        let (run_id, position) = task;
        let elements = &run.tasks[position as usize];
        let parallel_max = run.spec.tasks[position as usize].indices().parallel_max();
        let before_plan = elements.queued.len().min(elements.parallel_left(parallel_max));

        let cursor = self.cursor(task);
        let handled = cursor.placed + cursor.promised;
        debug_assert!(handled <= before_plan, "a plan places only queued elements, each once");
        (before_plan - handled).min(self.parallel_left(run_id))
    }

    /// Whether the plan has found that the run's parallel limit allows no more elements.
    pub(crate) fn is_at_parallel_limit(&self, run_id: RunId) -> bool {
        self.parallel_left.get(&run_id) == Some(&0)
    }

    /// Sets `Cursor::skips_raised` for `task`. This plan then skips the task's retries that need
    /// extra memory and cannot start. Returns false if the flag was already set.
    pub(crate) fn start_skipping_raised(&mut self, task: QueuedTask) -> bool {
        let cursor = self.cursors.entry(task).or_default();
        !std::mem::replace(&mut cursor.skips_raised, true)
    }

    pub(super) fn cursor(&self, task: QueuedTask) -> Cursor {
        self.cursors.get(&task).copied().unwrap_or_default()
    }

    /// Returns the plan's progress through the task. A task seen for the first time counts towards
    /// `TASKS_MAX`.
    pub(super) fn begin_turn(&mut self, task: QueuedTask) -> Cursor {
        *self.cursors.entry(task).or_insert_with(|| {
            self.task_budget = self.task_budget.saturating_sub(1);
            Cursor::default()
        })
    }

    pub(super) fn advance_cursor(&mut self, task: QueuedTask, next_ordinal: u32) {
        self.cursors.entry(task).or_default().next_ordinal = next_ordinal;
    }

    /// Records `count` elements of `request` as placed. They count against `element_budget`, the
    /// owner's quota, the task's locks and the parallel limits.
    pub(super) fn record_placed(&mut self, request: &Request<'a>, count: u64) {
        debug_assert!(
            self.allowances
                .ignoring_claims(request)
                .is_none_or(|left| left.fit_count(request) >= count),
            "a plan never exceeds a quota or the size of a lock"
        );
        self.cursors.entry(request.task()).or_default().placed += count;
        self.element_budget = self.element_budget.saturating_sub(count);
        self.charge(request, count);
    }

    /// Records that `count` elements of `request` will start once preempted attempts have exited.
    /// The elements take their quota and locks now, so that no other task can take these first.
    pub(crate) fn record_promised(&mut self, request: &Request<'a>, count: u64) {
        self.cursors.entry(request.task()).or_default().promised += count;
        self.allowances.record_promise(request);
        self.charge(request, count);
    }

    fn charge(&mut self, request: &Request<'a>, count: u64) {
        self.allowances.take(request, count);
        if request.shape.each_node.is_some() {
            self.remove_pinned(request);
        }
        if let Some(left) = self.parallel_left.get_mut(&request.run) {
            debug_assert!(count <= *left, "a plan never exceeds the parallel limit of a run");
            *left -= count;
        }
    }

    /// Returns how many more elements the run's parallel limit allows, or `u64::MAX` if it has none.
    fn parallel_left(&mut self, run_id: RunId) -> u64 {
        if let Some(left) = self.parallel_left.get(&run_id) {
            return *left;
        }
        if !self.state.has_graphs() {
            return u64::MAX;
        }

        let left = self.state.runs().get_if_decoded(run_id).map_or(u64::MAX, Run::parallel_left);
        if left < u64::MAX {
            self.parallel_left.insert(run_id, left);
        }
        left
    }

    fn is_held_back(&self, task: QueuedTask) -> bool {
        if self.input.awaited_lists.is_empty() && !self.input.saves_disk_space {
            return false;
        }
        let (run_id, position) = task;
        let run = self.state.run(run_id);
        run.is_some_and(|run| self.input.holds_back(&run.spec.tasks[position as usize]))
    }

    /// Returns the state of the task's elements, or `None` if its run is still stored in encoded
    /// form, which saves memory. An encoded run has had no attempts.
    fn decoded_task(&self, task: QueuedTask) -> Option<&'a TaskRun> {
        let (run_id, position) = task;
        Some(&self.state.runs().get_if_decoded(run_id)?.tasks[position as usize])
    }
}
