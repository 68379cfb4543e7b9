//! Places elements of one task, as far as its run, its locks and its owner's quota allow.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, RunId};
use proto::record::{Pick, Range, RejectUnplaceable};
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Run, Shape, State};

use crate::placement::capacity::allowance::Limits;
use crate::placement::capacity::candidates::Candidates;
use crate::placement::estimate::Lasts;
use crate::placement::input::PlacementInput;
use crate::placement::nodes::candidate::Candidate;
use crate::placement::nodes::ranked::Slot;
use crate::placement::place::chunks::Chunks;
use crate::placement::place::distribute;
use crate::placement::place::gang;
use crate::placement::place::when_full;
use crate::placement::request::{KeptRoom, Request};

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

/// A task in the queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queued<'a> {
    pub(crate) task: QueuedTask,
    pub(crate) timeout_ms: u64,
    pub(crate) shape: &'a Shape,
}

/// Why a task has no more elements placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placed {
    /// Everything that may be placed now is placed.
    All,
    /// It has placed as many as it was allowed to.
    Turn,
    /// The next element gets no room.
    NoRoom,
    /// It would exceed the quota of its owner, or cannot get its locks.
    Limited,
}

/// How far a plan has got with a task that has had a turn.
#[derive(Clone, Copy, Default)]
struct Cursor {
    from: u32,
    placed: u64,
    /// The elements that attempts are being stopped for.
    served: u64,
    /// Elements that need more memory than the others are left out if they cannot start.
    skips_raised: bool,
}

/// What a plan has placed so far.
pub(crate) struct Picks<'a> {
    pub(crate) state: &'a State,
    pub(crate) input: &'a PlacementInput,
    pub(crate) candidates: Candidates<'a>,
    pub(crate) gangs: Vec<gang::PlacedGang>,
    pub(crate) rejected: Vec<RejectUnplaceable>,
    pub(crate) limits: Limits<'a>,
    /// How many more elements may be placed of the runs that have a limit, as far as examined.
    room_in_runs: BTreeMap<RunId, u64>,
    cursors: BTreeMap<QueuedTask, Cursor>,
    /// The placed elements of tasks that run on each node, which do not follow a cursor.
    on_their_nodes: BTreeSet<(QueuedTask, u32)>,
    /// How many more elements may be placed.
    pub(crate) left: u64,
    /// How many more tasks may be examined.
    tasks_left: usize,
}

impl<'a> Picks<'a> {
    pub(crate) fn new(candidates: Candidates<'a>, input: &'a PlacementInput) -> Picks<'a> {
        let state = candidates.state;
        Picks {
            state,
            input,
            gangs: Vec::new(),
            rejected: Vec::new(),
            limits: Limits::new(state),
            room_in_runs: BTreeMap::new(),
            cursors: BTreeMap::new(),
            on_their_nodes: BTreeSet::new(),
            left: ELEMENTS_MAX.max(ELEMENTS_MAX_PER_NODE * candidates.nodes.ids.len() as u64),
            tasks_left: TASKS_MAX,
            candidates,
        }
    }

    /// Whether the plan is as large as it may be.
    pub(crate) fn is_full(&self) -> bool {
        self.left == 0 || self.tasks_left == 0
    }

    /// Whether any element of a task is on a node, or placed by the plan.
    pub(crate) fn has_begun(&self, task: QueuedTask) -> bool {
        let run = self.state.runs().touched(task.0);
        self.placed(task) > 0 || run.is_some_and(|run| !run.tasks[task.1 as usize].live.is_empty())
    }

    /// How many elements of a task the plan has placed.
    pub(crate) fn placed(&self, task: QueuedTask) -> u64 {
        self.cursor(task).placed
    }

    /// The same for all tasks that have any.
    pub(crate) fn all_placed(&self) -> BTreeMap<QueuedTask, u64> {
        self.cursors
            .iter()
            .map(|(task, cursor)| (*task, cursor.placed))
            .filter(|(_, placed)| *placed > 0)
            .collect()
    }

    fn cursor(&self, task: QueuedTask) -> Cursor {
        self.cursors.get(&task).copied().unwrap_or_default()
    }

    /// Whether no more of a task may be placed, whatever room there is.
    pub(crate) fn is_done(&mut self, Queued { task, shape, .. }: Queued<'_>) -> bool {
        // A task can come up more than once.
        let Cursor { placed, served, .. } = self.cursor(task);
        let seen = (placed + served > 0).then(|| self.state.run(task.0)).flatten();
        let is_placed = seen.is_some_and(|run| self.waiting(&run, task) == 0);
        is_placed || self.room_in_run(task.0) < shape.at_once() || self.awaits_list(task)
    }

    /// Whether a run has as many elements placed as it may.
    pub(crate) fn is_run_full(&self, id: RunId) -> bool {
        self.room_in_runs.get(&id) == Some(&0)
    }

    /// Whether a request could be placed anywhere, as far as room goes.
    pub(crate) fn has_room(&mut self, request: &Request<'a>) -> bool {
        self.candidates.count_others_capacity(request.shape);
        let request = Request { overflows: true, ..*request };
        match request.shape.gang {
            // A gang that may use kept room goes there first, so it has its turn with the others that do.
            Some(_)
                if request.kept_room == KeptRoom::Avoided && self.is_any_kept_from(&request) =>
            {
                false
            }
            Some(members) => gang::lacking(&self.candidates, &request, members) == 0,
            None if request.shape.each_node.is_some() => self.candidates.can_allocate(&request),
            None => distribute::has_room(&self.candidates, &request),
        }
    }

    fn is_any_kept_from(&self, request: &Request<'_>) -> bool {
        let amounts = request.demand.amounts();
        let nodes = &self.candidates.nodes.candidates;
        let mut holds = self.candidates.holds.iter();
        holds.any(|(slot, hold)| {
            hold.scarce.is_in(&amounts) && nodes[slot].room().fit(&request.demand, 1).is_ok()
        })
    }

    /// How many of the requested elements their quota and their locks allow.
    pub(crate) fn allowed(&mut self, request: &Request<'a>) -> u64 {
        self.limits.fit_count(request, &self.candidates.holds, self.candidates.now_ms)
    }

    /// The request for the next element of a task, which may need more than its shape.
    pub(crate) fn next_request(&self, queued: Queued<'a>) -> Request<'a> {
        if let Some((ordinal, _, node)) = self.unplaced_with_nodes(queued).into_iter().next() {
            return self.request_on(queued, ordinal, node);
        }
        let from = self.cursor(queued.task).from;
        let run = self.state.runs().touched(queued.task.0);
        let first =
            run.and_then(|run| Chunks::new(&run.tasks[queued.task.1 as usize], from).next(1));
        self.request(queued, first.map_or(from, |chunk| chunk.first()))
    }

    /// Lets a task go on without the elements that need more memory and cannot start. Returns whether
    /// that is news.
    pub(crate) fn skip_raised(&mut self, task: QueuedTask) -> bool {
        !std::mem::replace(&mut self.cursors.entry(task).or_default().skips_raised, true)
    }

    /// Places up to `most` elements of a task that is not done, or a whole gang.
    pub(crate) fn place(&mut self, queued: Queued<'a>, most: u64, kept_room: KeptRoom) -> Placed {
        let Queued { task, shape, .. } = queued;
        self.tasks_left -= usize::from(!self.cursors.contains_key(&task) && self.tasks_left > 0);
        if shape.each_node.is_some() {
            return self.place_on_each_node(queued, most, kept_room);
        }
        let request = Request { kept_room, ..self.next_request(queued) };
        // Most tasks that cannot start are turned away before their run is decoded.
        if !self.cursors.entry(task).or_default().skips_raised {
            match (self.allowed(&request), self.has_room(&request)) {
                (0, _) => return Placed::Limited,
                (_, false) => return Placed::NoRoom,
                _ => {}
            }
        }
        let Some(run) = self.state.run(task.0) else { return Placed::All };
        if let Some(members) = shape.gang {
            let Some(placed) = gang::place(&mut self.candidates, &request, members) else {
                return Placed::NoRoom;
            };
            self.gangs.push(placed);
            self.count(&request, shape.at_once());
            return Placed::All;
        }
        let waiting = self.waiting(&run, task);
        let before = self.placed(task);
        let result = self.place_chunks(&run, queued, kept_room, waiting.min(most).min(self.left));
        let has_more = self.placed(task) - before == most && most < waiting;
        result.unwrap_or(if has_more { Placed::Turn } else { Placed::All })
    }

    /// The elements of a task that runs on each node, with their nodes, if those take work and could ever run them.
    fn unplaced_with_nodes(
        &self,
        Queued { task, shape, .. }: Queued<'a>,
    ) -> Vec<(u32, Slot, NodeId)> {
        let Some(run) = shape.each_node.and_then(|_| self.state.run(task.0)) else {
            return Vec::new();
        };
        let suits =
            |(_, one): &(Slot, &Candidate)| one.empty_room().fit(&Demand::of(shape), 1).is_ok();
        let nodes = self
            .candidates
            .all()
            .filter(suits)
            .map(|(slot, one)| (one.node.name.as_str(), (slot, one.id)));
        let nodes = BTreeMap::from_iter(nodes);
        let spec = &run.spec.tasks[task.1 as usize];
        let with_node =
            |ordinal| nodes.get(spec.node_of(ordinal)?).map(|(slot, id)| (ordinal, *slot, *id));
        let queued = run.tasks[task.1 as usize].queued.iter();
        queued
            .filter(|ordinal| !self.on_their_nodes.contains(&(task, *ordinal)))
            .filter_map(with_node)
            .collect()
    }

    fn request_on(&self, queued: Queued<'a>, ordinal: u32, node: NodeId) -> Request<'a> {
        let request = self.request(queued, ordinal);
        Request { demand: request.demand.on(node), may_prefetch: false, overflows: true, ..request }
    }

    /// A node without room does not hold up the others.
    fn place_on_each_node(&mut self, queued: Queued<'a>, most: u64, kept_room: KeptRoom) -> Placed {
        let task = queued.task;
        let mut placed = 0;
        let mut end = Placed::All;
        let Some(run) = self.state.run(task.0) else { return end };
        self.cursors.entry(task).or_default();
        let waiting = self.waiting(&run, task).min(self.left);
        for (ordinal, slot, node) in self.unplaced_with_nodes(queued) {
            let request = Request { kept_room, ..self.request_on(queued, ordinal, node) };
            if placed == waiting.min(most) {
                return if placed < waiting { Placed::Turn } else { Placed::All };
            } else if self.allowed(&request) == 0 {
                return Placed::Limited;
            } else if self.candidates.allocatable(slot, &request) == 0 {
                end = Placed::NoRoom;
                continue;
            }
            self.candidates.allocate(slot, &request, 1);
            let ordinals = vec![Range { first: ordinal, last: ordinal }];
            self.candidates
                .push(slot, Pick { run: task.0.0, task: task.1, ordinals, ..Pick::default() });
            self.on_their_nodes.insert((task, ordinal));
            self.count(&request, 1);
            placed += 1;
        }
        end
    }

    /// Rejects elements that fit on no node and must not wait. Returns whether the next task of the
    /// shape should be examined.
    pub(crate) fn reject(&mut self, queued: Queued<'a>) -> bool {
        // A node without an offer, or one that is not connected right now, may still take them.
        if !self.candidates.nodes.all_connected()
            || self
                .candidates
                .can_allocate(&Request { overflows: true, ..self.next_request(queued) })
            || self.rejected.len() >= REJECTED_MAX
        {
            return false;
        }
        let (id, task) = queued.task;
        let cursor = self.cursor(queued.task);
        let Some(run) = self.state.run(id) else { return true };
        let of = &run.tasks[task as usize];
        let most = of.parallel_left(run.spec.tasks[task as usize].indices().parallel_max());
        let ordinals = when_full::never_placed(of, cursor.from, most - cursor.placed);
        let is_new = !self.rejected.iter().any(|other| (other.run, other.task) == (id.0, task));
        if !ordinals.is_empty() && is_new {
            self.rejected.push(RejectUnplaceable { run: id.0, task, ordinals });
        }
        true
    }

    /// Returns what has kept it from placing `wanted` elements.
    fn place_chunks(
        &mut self,
        run: &Run,
        queued: Queued<'a>,
        kept_room: KeptRoom,
        mut wanted: u64,
    ) -> Option<Placed> {
        let task = queued.task;
        let of = &run.tasks[queued.task.1 as usize];
        let Cursor { from, skips_raised, .. } = self.cursor(task);
        let mut chunks = Chunks::new(of, from);
        for _ in 0..CHUNKS_MAX {
            let Some(mut chunk) = chunks.next(wanted) else { break };
            let request = self.request(queued, chunk.first());
            // Kept room that it may use is better than a wait on another node.
            let may_prefetch = request.may_prefetch
                && kept_room != KeptRoom::Avoided
                && run.allows_prefetch(task.1);
            let request = Request { avoid: chunk.last_node, kept_room, may_prefetch, ..request };
            let count = chunk.len().min(self.allowed(&request));
            let mut placed = 0;
            for portion in
                distribute::distribute(&mut self.candidates, Request { count, ..request })
            {
                let ordinals = vec![chunk.split(portion.count)];
                let prefetched = portion.prefetched;
                let pick =
                    Pick { run: task.0.0, task: task.1, ordinals, prefetched, borrows: false };
                self.candidates.push(portion.slot, pick);
                placed += portion.count;
            }
            wanted -= placed;
            self.count(&request, placed);
            self.cursors.entry(task).or_default().from = chunk.first();
            match (count == 0, placed < count) {
                // The next round finds what has cut the chunk short.
                (false, false) => chunks = Chunks::new(of, chunk.first()),
                _ if skips_raised && request.is_raised() => {}
                (true, _) => return Some(Placed::Limited),
                (_, true) => return Some(Placed::NoRoom),
            }
        }
        None
    }

    /// A run that is not touched has no earlier attempts, and is not decoded for this.
    fn request(&self, Queued { task, timeout_ms, shape }: Queued<'a>, first: u32) -> Request<'a> {
        let one = Request::one(shape);
        let run = self.state.runs().touched(task.0);
        let tried = run.and_then(|run| run.tasks[task.1 as usize].retry_state.get(&first));
        let raised = run.zip(tried).map(|(run, tried)| {
            one.demand.raised(&run.spec.tasks[task.1 as usize], tried.raised_memory_bytes)
        });
        Request {
            run: task.0,
            task: task.1,
            first,
            demand: raised.unwrap_or(one.demand),
            lasts: Lasts::of(self.state, self.candidates.now_ms, shape, (task, timeout_ms)),
            kept_room: KeptRoom::Passed,
            // On a node it would wait without its reservation, or once more after it was taken back from one.
            may_prefetch: shape.each_node.is_none()
                && self.state.sharing().reservation(task).is_none()
                && tried.is_none_or(|tried| tried.failures > 0)
                && run.is_none_or(|run| run.allows_prefetch(task.1)),
            overflows: false,
            ..one
        }
    }

    /// Notes the next element of a task as placed by other means.
    pub(crate) fn count_first(&mut self, request: &Request<'a>) {
        self.count(request, 1);
        self.cursors.entry(request.queued()).or_default().from = request.first.saturating_add(1);
    }

    /// Notes elements that attempts are being stopped for.
    pub(crate) fn serve(&mut self, request: &Request<'a>, count: u64) {
        self.cursors.entry(request.queued()).or_default().served += count;
        self.limits.promise(request);
        self.take(request, count);
    }

    fn count(&mut self, request: &Request<'a>, count: u64) {
        self.cursors.entry(request.queued()).or_default().placed += count;
        self.left = self.left.saturating_sub(count);
        self.take(request, count);
    }

    fn take(&mut self, request: &Request<'a>, count: u64) {
        self.limits.take(request, count);
        self.room_in_runs.entry(request.run).and_modify(|room| *room -= count);
    }

    /// The elements of a task that have no room yet, and that its array and its run allow.
    pub(crate) fn waiting(&mut self, run: &Run, (id, task): QueuedTask) -> u64 {
        let of = &run.tasks[task as usize];
        let spec = &run.spec.tasks[task as usize];
        let cursor = self.cursor((id, task));
        let all = of.queued.len().min(of.parallel_left(spec.indices().parallel_max()));
        (all - cursor.placed - cursor.served).min(self.room_in_run(id))
    }

    fn awaits_list(&self, (id, task): QueuedTask) -> bool {
        let run = || self.state.run(id);
        !self.input.awaited_lists.is_empty()
            && run().is_some_and(|run| self.input.awaits_list(&run.spec.tasks[task as usize]))
    }

    /// How many more elements of a run this plan may place.
    fn room_in_run(&mut self, id: RunId) -> u64 {
        let limit = || {
            self.state.has_graphs().then(|| Some(self.state.runs().touched(id)?.parallel_left()))?
        };
        let room = self.room_in_runs.get(&id).copied().or_else(limit).unwrap_or(u64::MAX);
        self.room_in_runs.extend((room < u64::MAX).then_some((id, room)));
        room
    }
}
