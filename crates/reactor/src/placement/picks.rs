//! Places elements of one task, as far as its run, its locks and its owner's quota allow.

use std::collections::BTreeMap;

use machine::queue::QueuedTask;
use machine::{Run, Shape, State};
use model::RunId;
use model::quota::Shortage;
use proto::record::{Pick, PlaceGang, RejectUnplaceable};

use super::candidates::Candidates;
use super::chunks::Chunks;
use super::input::PlacementInput;
use super::locks::PlannedLocks;
use super::quotas::PlannedQuotas;
use super::request::Request;
use super::{distribute, gang, when_full};

/// The most elements placed by one plan, or `ELEMENTS_MAX_PER_NODE` times the number of nodes if
/// that is more. The second limit spreads the fixed cost of a placement over several elements, also
/// in large clusters.
const ELEMENTS_MAX: u64 = 4096;
const ELEMENTS_MAX_PER_NODE: u64 = 4;
/// The most tasks that one plan examines in full.
const TASKS_MAX: usize = 4096;
/// The most tasks of which one plan rejects elements.
const REJECTED_MAX: usize = 1024;
/// The most chunks of one task that a turn places.
const CHUNKS_MAX: usize = 1024;

/// Why a task has no more elements placed.
pub(super) enum Placed {
    /// Everything that may be placed now is placed.
    All,
    /// It has placed as many as it was allowed to.
    Turn,
    /// No node has free resources for the elements from this ordinal on.
    NoRoom(u32),
    /// An element needs more than the others of its shape, and no node has room for that.
    NoRoomForOne,
    /// The remaining elements cannot get their locks.
    Locked,
    /// They would exceed the quota of their owner.
    OverQuota(Shortage),
}

/// How far a plan has got with a task that has had a turn.
#[derive(Clone, Copy, Default)]
struct Cursor {
    from: u32,
    placed: u64,
}

/// What a plan has placed so far.
pub(super) struct Picks<'a> {
    state: &'a State,
    input: &'a PlacementInput,
    pub(super) candidates: Candidates<'a>,
    pub(super) gangs: Vec<PlaceGang>,
    pub(super) rejected: Vec<RejectUnplaceable>,
    pub(super) locks: PlannedLocks,
    pub(super) quotas: PlannedQuotas<'a>,
    /// How many more elements may be placed of the runs that have a limit, as far as examined.
    pub(super) room_in_runs: BTreeMap<RunId, u64>,
    cursors: BTreeMap<QueuedTask, Cursor>,
    /// How many more elements may be placed.
    pub(super) left: u64,
    /// How many more tasks may be examined.
    tasks_left: usize,
}

impl<'a> Picks<'a> {
    pub(super) fn new(candidates: Candidates<'a>, input: &'a PlacementInput) -> Picks<'a> {
        let state = candidates.state;
        Picks {
            state,
            input,
            gangs: Vec::new(),
            rejected: Vec::new(),
            locks: PlannedLocks::new(state),
            quotas: PlannedQuotas::new(state.sharing()),
            room_in_runs: BTreeMap::new(),
            cursors: BTreeMap::new(),
            left: ELEMENTS_MAX.max(ELEMENTS_MAX_PER_NODE * candidates.nodes.ids.len() as u64),
            tasks_left: TASKS_MAX,
            candidates,
        }
    }

    /// Whether the plan is as large as it may be.
    pub(super) fn is_full(&self) -> bool {
        self.left == 0 || self.tasks_left == 0
    }

    /// How many elements of a task the plan has placed.
    pub(super) fn placed(&self, task: QueuedTask) -> u64 {
        self.cursors.get(&task).map_or(0, |cursor| cursor.placed)
    }

    /// Why no element of a task may be placed whatever room there is, if that is so.
    pub(super) fn obstacle(&mut self, task: QueuedTask, shape: &'a Shape) -> Option<Placed> {
        let demand = machine::Demand::of(shape);
        // The reserved task comes up twice.
        let seen = (self.placed(task) > 0).then(|| self.state.run(task.0)).flatten();
        let is_done = seen.is_some_and(|run| self.waiting(&run, task) == 0);
        if is_done || self.room_in_run(task.0) < shape.at_once() || self.awaits_list(task) {
            return Some(Placed::All);
        }
        match self.quotas.fit_count(shape, &demand) {
            Err(shortage) => Some(Placed::OverQuota(shortage)),
            Ok(_) => (self.locks.fit_count(demand) < shape.at_once()).then_some(Placed::Locked),
        }
    }

    /// Whether any task of a shape could get room, without looking at one.
    pub(super) fn has_room(&mut self, shape: &'a Shape) -> bool {
        let request = Request::one(shape);
        self.candidates.count_others_capacity(shape);
        match shape.gang {
            Some(members) => gang::find(&self.candidates, &request, members).is_some(),
            None => distribute::has_room(&self.candidates, &request),
        }
    }

    /// The request for the next element of a task, which may need more than its shape.
    pub(super) fn next_request(
        &self,
        run: &Run,
        task: QueuedTask,
        shape: &'a Shape,
    ) -> Request<'a> {
        let from = self.cursors.get(&task).map_or(0, |cursor| cursor.from);
        let first = Chunks::new(&run.tasks[task.1 as usize], from).next(1);
        self.request(run, task, shape, first.map_or(0, |chunk| chunk.first()))
    }

    /// How many more elements of a task may be placed if there is room.
    pub(super) fn allowed(&mut self, run: &Run, task: QueuedTask, shape: &'a Shape) -> u64 {
        let demand = self.next_request(run, task, shape).demand;
        let within_quota = self.quotas.fit_count(shape, &demand).unwrap_or(0);
        self.waiting(run, task).min(within_quota).min(self.locks.fit_count(demand))
    }

    /// Places up to `most` elements of a task that has no obstacle, or a whole gang.
    pub(super) fn place(&mut self, task: QueuedTask, shape: &'a Shape, most: u64) -> Placed {
        self.tasks_left -= usize::from(!self.cursors.contains_key(&task));
        let Some(run) = self.state.run(task.0) else { return Placed::All };
        if let Some(members) = shape.gang {
            if self.waiting(&run, task) < shape.at_once() {
                return Placed::All;
            }
            let request = self.request(&run, task, shape, 0);
            let Some(placed) = gang::place(&mut self.candidates, &request, members) else {
                return Placed::NoRoom(0);
            };
            self.gangs.push(placed);
            self.count(task, shape, &request, shape.at_once());
            return Placed::All;
        }
        let (waiting, before) = (self.waiting(&run, task), self.placed(task));
        let result = self.place_chunks(&run, task, shape, waiting.min(most).min(self.left));
        let has_more = self.placed(task) - before == most && most < waiting;
        result.unwrap_or(if has_more { Placed::Turn } else { Placed::All })
    }

    /// Rejects elements that fit on no node and must not wait. Returns whether the next task of the
    /// shape should be examined.
    pub(super) fn reject(&mut self, (id, task): QueuedTask, shape: &Shape, from: u32) -> bool {
        // A node without an offer, or one that is not connected right now, may still take them.
        if !self.candidates.nodes.all_connected()
            || self.candidates.can_allocate(&Request::one(shape))
            || self.rejected.len() >= REJECTED_MAX
        {
            return false;
        }
        let Some(run) = self.state.run(id) else { return true };
        let of = &run.tasks[task as usize];
        let most = of.parallel_left(run.spec.tasks[task as usize].indices().parallel_max());
        let from = from.max(self.cursors.get(&(id, task)).map_or(0, |cursor| cursor.from));
        let ordinals = when_full::never_placed(of, from, most - self.placed((id, task)));
        if !ordinals.is_empty() {
            self.rejected.push(RejectUnplaceable { run: id.0, task, ordinals });
        }
        true
    }

    /// Returns what has kept it from placing `wanted` elements.
    fn place_chunks(
        &mut self,
        run: &Run,
        task: QueuedTask,
        shape: &'a Shape,
        mut wanted: u64,
    ) -> Option<Placed> {
        let from = self.cursors.entry(task).or_default().from;
        let (mut chunks, mut result) = (Chunks::new(&run.tasks[task.1 as usize], from), None);
        for _ in 0..CHUNKS_MAX {
            let Some(mut chunk) = chunks.next(wanted) else { break };
            let request =
                Request { avoid: chunk.last_node, ..self.request(run, task, shape, chunk.first()) };
            let is_raised = request.demand.wants != shape.wants;
            let count = match (
                self.quotas.fit_count(shape, &request.demand),
                self.locks.fit_count(request.demand),
            ) {
                (Err(_), _) if is_raised => continue,
                (Err(shortage), _) => return Some(Placed::OverQuota(shortage)),
                (_, 0) => return Some(Placed::Locked),
                (Ok(within_quota), unlocked) => chunk.len().min(within_quota).min(unlocked),
            };
            let mut placed = 0;
            for portion in
                distribute::distribute(&mut self.candidates, Request { count, ..request })
            {
                let (ordinals, prefetched) = (vec![chunk.split(portion.count)], portion.prefetched);
                let pick =
                    Pick { run: task.0.0, task: task.1, ordinals, prefetched, borrows: false };
                self.candidates.push(portion.slot, pick);
                placed += portion.count;
            }
            wanted -= placed;
            self.count(task, shape, &request, placed);
            if placed > 0 {
                self.cursors.entry(task).or_default().from = chunk.first();
            }
            match (placed < count, is_raised) {
                (true, true) => result = Some(Placed::NoRoomForOne),
                (true, false) => return Some(Placed::NoRoom(chunk.first())),
                // The next round finds what has cut the chunk short.
                (false, _) => chunks = Chunks::new(&run.tasks[task.1 as usize], chunk.first()),
            }
        }
        result
    }

    fn request(
        &self,
        run: &Run,
        (id, task): QueuedTask,
        shape: &'a Shape,
        first: u32,
    ) -> Request<'a> {
        let (one, spec) = (Request::one(shape), &run.spec.tasks[task as usize]);
        let reserved = self.state.sharing().reservation().map(|reservation| reservation.task);
        Request {
            run: id,
            task,
            first,
            demand: one.demand.raised(spec, run.tasks[task as usize].raised_memory_bytes(first)),
            // On a node it would wait without its reservation.
            may_prefetch: run.allows_prefetch(task) && reserved != Some((id, task)),
            overflows: false,
            ..one
        }
    }

    fn count(&mut self, task: QueuedTask, shape: &'a Shape, request: &Request<'_>, count: u64) {
        self.cursors.entry(task).or_default().placed += count;
        self.left = self.left.saturating_sub(count);
        self.locks.take(request.demand, count);
        self.quotas.take(shape, &request.demand, count);
        self.room_in_runs.entry(task.0).and_modify(|room| *room -= count);
    }

    /// The elements of a task that are not placed yet, and that its array and its run allow.
    fn waiting(&mut self, run: &Run, (id, task): QueuedTask) -> u64 {
        let (of, spec) = (&run.tasks[task as usize], &run.spec.tasks[task as usize]);
        let all = of.queued.len().min(of.parallel_left(spec.indices().parallel_max()));
        (all - self.placed((id, task))).min(self.room_in_run(id))
    }

    fn awaits_list(&self, (id, task): QueuedTask) -> bool {
        let run = || self.state.run(id);
        !self.input.awaited_lists.is_empty()
            && run().is_some_and(|run| self.input.awaits_list(&run.spec.tasks[task as usize]))
    }

    /// How many more elements of a run this plan may place.
    fn room_in_run(&mut self, id: RunId) -> u64 {
        let limit =
            || self.state.has_graphs().then(|| Some(self.state.run(id)?.parallel_left()))?;
        let room = self.room_in_runs.get(&id).copied().or_else(limit).unwrap_or(u64::MAX);
        self.room_in_runs.extend((room < u64::MAX).then_some((id, room)));
        room
    }
}
