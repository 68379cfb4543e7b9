//! Plans which element runs on which node, for one view of the state.
//!
//! Tasks of the same shape are interchangeable. When the first one does not fit, the plan skips the
//! whole shape, so its cost depends on the number of shapes and of placed elements, not on how many
//! tasks wait. The policy of a task chooses among the nodes with free resources; each policy has
//! its own file. Higher priorities come first, then older runs. Elements that do not fit are passed
//! by smaller ones. To keep big tasks from starving, a node is reserved for a task that has been
//! passed for too long.
//!
//! The planner keeps an index of the nodes between plans. A plan therefore costs what it places and
//! what has changed since the last one, not the number of nodes.
//!
//! A plan is only a proposal: the machine checks every pick again when it is committed. Planning
//! runs outside the control task, on a view of the state, and looks at a bounded number of tasks.

mod input;

mod candidate;
mod candidates;
mod chunks;
mod loans;
mod locks;
mod nodes;
mod pack;
mod prefetched;
mod pull;
mod random;
mod ranked;
mod round_robin;
mod share;
mod spread;
mod when_full;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use machine::queue::QueuedTasks;
use machine::{Demand, Shape, State};
use model::{RunId, TaskPosition, WhenFull};
use proto::record::{Pick, RejectUnplaceable};

use candidate::STARVED_AFTER_MS;
use candidates::{Candidates, Request};
use chunks::Chunks;
pub use input::{NodeAvailability, PlacementInput, Plan};
use locks::PlannedLocks;
use nodes::Nodes;

/// The most elements placed by one plan, or `ELEMENTS_MAX_PER_NODE` times the number of nodes if
/// that is more. The second limit spreads the fixed cost of a placement over several elements, also
/// in large clusters.
const ELEMENTS_MAX: u64 = 4096;
const ELEMENTS_MAX_PER_NODE: u64 = 4;
/// The most tasks that one plan examines in full.
const TASKS_MAX: usize = 4096;
/// The most tasks of which one plan rejects elements.
const REJECTED_MAX: usize = 1024;
/// The most chunks of one task that a plan places.
const CHUNKS_MAX: usize = 1024;
/// How long one node stays reserved before the reservation moves to another, in milliseconds. It
/// moves because the planner cannot predict which node will be free first.
const RESERVED_MS: u64 = 60_000;

/// Makes plans. The index it keeps between them only saves work: the result is always that of
/// [`plan`].
#[derive(Debug, Default)]
pub struct Planner {
    nodes: Nodes,
}

impl Planner {
    /// Plans for `state` on the nodes of `input`.
    pub fn plan(&mut self, state: &State, input: &PlacementInput) -> Plan {
        self.nodes.sync(state, input);
        let mut places = loans::plan(state, input);
        let mut builder = PlanBuilder::new(&mut self.nodes, state, input);
        // A run with a loan gets nothing else in this plan, which could pick the same element.
        let borrowers = places.iter().flat_map(|place| &place.picks);
        builder.room_in_runs = borrowers.map(|pick| (RunId(pick.run), 0)).collect();
        let plan = builder.plan();
        places.extend(plan.places);
        Plan { places, ..plan }
    }
}

/// Plans for `state` on the nodes of `input`, without an index from earlier plans.
pub fn plan(state: &State, input: &PlacementInput) -> Plan {
    Planner::default().plan(state, input)
}

/// A plan in the making.
struct PlanBuilder<'a> {
    state: &'a State,
    input: &'a PlacementInput,
    candidates: Candidates<'a>,
    rejected: Vec<RejectUnplaceable>,
    locks: PlannedLocks,
    /// How many more elements may be placed of the runs that have a limit, as far as examined.
    room_in_runs: BTreeMap<RunId, u64>,
    /// How many more elements may be placed.
    left: u64,
    /// How many more tasks may be examined.
    tasks_left: usize,
    /// A node is already reserved for a starved task.
    has_reserved_node: bool,
}

/// The result of placing one task.
enum Placed {
    /// Everything that may be placed now is placed.
    All,
    /// No node has free resources for the elements from this ordinal on.
    NoRoom(u32),
    /// The remaining elements cannot get their locks.
    Locked,
}

impl<'a> PlanBuilder<'a> {
    fn new(nodes: &'a mut Nodes, state: &'a State, input: &'a PlacementInput) -> PlanBuilder<'a> {
        let left = ELEMENTS_MAX.max(ELEMENTS_MAX_PER_NODE * nodes.ids.len() as u64);
        PlanBuilder {
            state,
            input,
            candidates: Candidates::new(nodes, state, input.turn),
            rejected: Vec::new(),
            locks: PlannedLocks::new(state),
            room_in_runs: BTreeMap::new(),
            left,
            tasks_left: TASKS_MAX,
            has_reserved_node: false,
        }
    }

    fn plan(mut self) -> Plan {
        let queue = self.state.queue();
        let lowest = queue.shapes().next_back().map(|(shape, _)| shape.priority);
        let mut shapes = queue.shapes().peekable();
        while let Some((Shape { priority, .. }, _)) = shapes.peek() {
            let priority = *priority;
            self.candidates.set_priority(priority.0, Some(priority) != lowest);
            let mut of_priority = Vec::new();
            while let Some(next) = shapes.next_if(|(shape, _)| shape.priority == priority) {
                of_priority.push(next);
            }
            if !self.place_priority(&of_priority) {
                break;
            }
        }
        let (rejected, turn) = (self.rejected, self.candidates.turn);
        Plan { rejected, turn, places: self.candidates.places() }
    }

    /// Places tasks of one priority, the older runs first. Returns whether the plan may go on.
    fn place_priority(&mut self, shapes: &[(&'a Shape, &QueuedTasks)]) -> bool {
        let head = |(at, (_, tasks)): (usize, &(&'a Shape, &QueuedTasks))| {
            tasks.get_min().map(|task| (*task, at))
        };
        let mut next_tasks: BTreeSet<_> = shapes.iter().enumerate().filter_map(head).collect();
        while let Some(((run, task), at)) = next_tasks.pop_first() {
            if self.left == 0 || self.tasks_left == 0 {
                return false;
            }
            let (shape, tasks) = shapes[at];
            let left = self.left;
            let demand = Demand::of(shape);
            self.candidates.count_others_capacity(demand);
            let placed = match self.locks.fit_count(demand) {
                _ if self.room_in_run(run) == 0 || self.awaits_list(run, task) => Placed::All,
                0 => Placed::Locked,
                _ if !share::has_room(&self.candidates, demand) => Placed::NoRoom(0),
                unlocked => self.place_task(run, task, demand, unlocked),
            };
            self.locks.take(demand, left - self.left);
            self.room_in_runs.entry(run).and_modify(|room| *room -= left - self.left);
            let goes_on = match placed {
                Placed::All => true,
                Placed::Locked => false,
                Placed::NoRoom(from) if shape.placement.when_full == WhenFull::Fail => {
                    self.reject((run, task), shape, from, left - self.left)
                }
                Placed::NoRoom(_) if self.left < left => false,
                Placed::NoRoom(_) => {
                    self.reserve_for_starved(run, task, &demand);
                    false
                }
            };
            if goes_on {
                let is_full = self.room_in_runs.get(&run) == Some(&0);
                let last = (run, if is_full { TaskPosition::MAX } else { task });
                let behind = (Bound::Excluded(last), Bound::Unbounded);
                next_tasks.extend(tasks.range(behind).next().map(|next| (*next, at)));
            } else {
                self.locks.wait(demand, || self.candidates.could_ever_run(&demand));
            }
        }
        true
    }

    fn awaits_list(&self, id: RunId, task: TaskPosition) -> bool {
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

    /// Places elements of a task, of which `unlocked` can get their locks.
    fn place_task(
        &mut self,
        id: RunId,
        position: TaskPosition,
        demand: Demand<'_>,
        unlocked: u64,
    ) -> Placed {
        self.tasks_left -= 1;
        let Some(run) = self.state.run(id) else { return Placed::All };
        let task = &run.tasks[position as usize];
        let spec = &run.spec.tasks[position as usize];
        let parallel = task.parallel_left(spec.indices().parallel_max());
        let placeable = task.queued.len().min(parallel).min(self.left).min(self.room_in_run(id));
        let done = if unlocked < placeable { Placed::Locked } else { Placed::All };
        let mut wanted = placeable.min(unlocked);
        let mut chunks = Chunks::new(task);
        for _ in 0..CHUNKS_MAX {
            let Some(mut chunk) = chunks.next(wanted) else { return done };
            let raised = task.raised_memory_bytes(chunk.first());
            let demand = demand.raised(spec, raised);
            let request = Request {
                run: id,
                task: position,
                first: chunk.first(),
                count: chunk.len(),
                demand,
                avoid: chunk.last_node,
                preferred_only: false,
                may_prefetch: run.allows_prefetch(position),
                overflows: false,
            };
            for share in share::distribute(&mut self.candidates, request) {
                let ordinals = vec![chunk.split(share.count)];
                let pick = Pick {
                    run: id.0,
                    task: position,
                    ordinals,
                    prefetched: share.prefetched,
                    borrows: false,
                };
                self.candidates.push(share.slot, pick);
                self.left -= share.count;
                wanted -= share.count;
            }
            match (chunk.is_empty(), raised) {
                (true, _) => {}
                (false, 0) => return Placed::NoRoom(chunk.first()),
                // It needs more than the others of its shape, which may still fit.
                (false, _) => self.reserve_for_starved(id, position, &demand),
            }
        }
        Placed::All
    }

    /// Rejects elements that fit on no node and must not wait. Returns whether the next task of the
    /// shape should be examined.
    fn reject(
        &mut self,
        (id, task): (RunId, TaskPosition),
        shape: &Shape,
        from: u32,
        placed: u64,
    ) -> bool {
        // A node without an offer, or one that is not connected right now, may still take them.
        let can_allocate = self.candidates.can_allocate(Demand::of(shape));
        if !self.candidates.nodes.all_connected()
            || can_allocate
            || self.rejected.len() >= REJECTED_MAX
        {
            return false;
        }
        let Some(run) = self.state.run(id) else { return true };
        let of = &run.tasks[task as usize];
        let most = of.parallel_left(run.spec.tasks[task as usize].indices().parallel_max());
        let ordinals = when_full::never_placed(of, from, most - placed);
        if !ordinals.is_empty() {
            self.rejected.push(RejectUnplaceable { run: id.0, task, ordinals });
        }
        true
    }

    /// Reserves a node for a task that has been passed for too long, if nothing of it is running.
    fn reserve_for_starved(&mut self, run: RunId, task: TaskPosition, demand: &Demand<'_>) {
        if self.has_reserved_node {
            return;
        }
        let Some(run) = self.state.run(run) else { return };
        let now_ms = self.state.time_ms();
        let is_late =
            run.ready_ms(task).is_some_and(|ms| ms.saturating_add(STARVED_AFTER_MS) < now_ms);
        if is_late && run.tasks[task as usize].live.is_empty() {
            let rotation = now_ms / RESERVED_MS;
            self.has_reserved_node = self.candidates.reserve_node(demand, rotation);
        }
    }
}
