//! Goes through the queue: by priority, the reserved task first, and then turn by turn.
//!
//! The first task that does not fit is the *head*. It preempts what it may, or gets the reservation.
//! Working that out looks at everything that runs, so it waits until another task could pass.

use machine::queue::{QueuedTask, QueuedTasks};
use machine::{Demand, LEVEL_SHARING, Shape, State};
use model::{TaskPosition, WhenFull};
use proto::record::Reserve;

use super::input::{Backfill, Expected, PlacementInput, Plan};
use super::picks::{Picks, Placed};
use super::preemption::{self, Preemption};
use super::reservation;
use super::standing::Standing;
use super::turns::{Then, Turn, Turns};

/// What is known of the head.
enum Head<'a> {
    /// Every task so far fits, or waits for something else than room.
    None,
    /// It needs no reservation: a node is about to take it.
    Served,
    /// No task has come behind it that has room.
    Waits(QueuedTask, &'a Shape, Demand<'a>),
    /// Room is kept for it.
    Reserved(Expected),
}

/// A plan in the making.
pub(super) struct PlanBuilder<'a> {
    state: &'a State,
    input: &'a PlacementInput,
    picks: Picks<'a>,
    head: Head<'a>,
    preemption: Preemption,
    /// The tasks that the plan has tried to make room for.
    blocked: Vec<QueuedTask>,
}

impl<'a> PlanBuilder<'a> {
    pub(super) fn new(picks: Picks<'a>, input: &'a PlacementInput) -> PlanBuilder<'a> {
        let (state, preemption) = (picks.candidates.state, Preemption::default());
        PlanBuilder { state, input, picks, head: Head::None, preemption, blocked: Vec::new() }
    }

    pub(super) fn plan(mut self) -> Plan {
        let queue = self.state.queue();
        let lowest = queue.shapes().next_back().map(|(shape, _)| shape.priority);
        let mut shapes = queue.shapes().peekable();
        while let Some((Shape { priority, .. }, _)) = shapes.peek() {
            let priority = *priority;
            self.picks.candidates.set_priority(priority.0, Some(priority) != lowest);
            let mut of_priority = Vec::new();
            while let Some(next) = shapes.next_if(|(shape, _)| shape.priority == priority) {
                of_priority.push(next);
            }
            if !self.place_priority(of_priority) {
                break;
            }
        }
        self.finish()
    }

    /// Returns whether the plan may go on.
    fn place_priority(&mut self, shapes: Vec<(&'a Shape, &'a QueuedTasks)>) -> bool {
        let sharing = self.state.sharing();
        if let Some(task) = sharing.reservation().map(|reservation| reservation.task)
            && let Some((shape, tasks)) = shapes.iter().find(|(_, tasks)| tasks.contains(&task))
            && let Placed::NoRoom(_) | Placed::NoRoomForOne = self.place(task, shape, 1)
        {
            self.lacks_room(task, shape, tasks);
        }
        let (capacity, now_ms) =
            (self.picks.candidates.nodes.capacity(), self.picks.candidates.now_ms);
        let is_fair = sharing.settings().fair_share;
        let standing =
            |owner: &str| is_fair.then(|| Standing::new(self.state, owner, capacity, now_ms));
        let mut turns = Turns::new(shapes, standing);
        loop {
            match (&self.head, self.input.backfill) {
                (Head::None | Head::Served, _) | (_, Backfill::Arrival) => {}
                (_, Backfill::Shortest) => turns.shortest_first(),
                (_, Backfill::Off) => return false,
            }
            let Some(turn) = turns.next() else { return true };
            if self.picks.is_full() {
                return false;
            }
            let before = self.picks.placed(turn.task);
            let placed = self.place(turn.task, turn.shape, turn.most);
            let count = self.picks.placed(turn.task) - before;
            turns.end(turn, count, self.follow_up(turn, placed));
        }
    }

    fn place(&mut self, task: QueuedTask, shape: &'a Shape, most: u64) -> Placed {
        if matches!(self.head, Head::Waits(..))
            && self.picks.obstacle(task, shape).is_none()
            && self.picks.has_room(shape)
        {
            self.reserve();
        }
        match self.picks.obstacle(task, shape) {
            Some(obstacle) => obstacle,
            None if self.picks.has_room(shape) => self.picks.place(task, shape, most),
            None => Placed::NoRoom(0),
        }
    }

    fn follow_up(&mut self, Turn { shape, task, tasks, .. }: Turn<'a>, placed: Placed) -> Then {
        let goes_on = match placed {
            Placed::Turn => return Then::Again,
            // The reserved task has had its place in the quota kept, which now looks like a shortage.
            Placed::OverQuota(_) if self.blocked.contains(&task) => false,
            Placed::OverQuota(shortage) => {
                self.picks.quotas.wait(shape, &shortage);
                return Then::Done;
            }
            Placed::All => true,
            Placed::Locked => false,
            Placed::NoRoom(from) if shape.placement.when_full == WhenFull::Fail => {
                self.picks.reject(task, shape, from)
            }
            Placed::NoRoom(_) | Placed::NoRoomForOne => {
                self.lacks_room(task, shape, tasks);
                matches!(placed, Placed::NoRoomForOne)
            }
        };
        if !goes_on {
            let (demand, candidates) = (Demand::of(shape), &self.picks.candidates);
            self.picks.locks.wait(demand, shape.at_once(), || candidates.could_ever_run(&demand));
            return Then::Done;
        }
        let is_full = self.picks.room_in_runs.get(&task.0) == Some(&0);
        Then::Behind((task.0, if is_full { TaskPosition::MAX } else { task.1 }))
    }

    /// Makes room for a task, or lets it be the head.
    fn lacks_room(&mut self, task: QueuedTask, shape: &'a Shape, tasks: &QueuedTasks) {
        let is_reserved =
            self.state.sharing().reservation().is_some_and(|stored| stored.task == task)
                && self.picks.placed(task) == 0;
        let may_be_head =
            matches!((&self.head, is_reserved), (Head::None, _) | (Head::Served, true));
        let may_preempt = self.preemption.applies(self.state, shape);
        if !may_be_head && !may_preempt || self.blocked.contains(&task) {
            return;
        }
        let Some(run) = self.state.run(task.0) else { return };
        let (request, candidates) =
            (self.picks.next_request(&run, task, shape), &self.picks.candidates);
        if !candidates.fit_when_idle(shape, &request.demand) {
            return;
        }
        // A node with room has yet to ask for work, or the short tasks on one have yet to end.
        let is_served = shape.gang.is_none()
            && (candidates.can_allocate(&request) || candidates.prefetches_soon(&request));
        let is_narrow = || {
            let has_begun =
                !run.tasks[task.1 as usize].live.is_empty() || self.picks.placed(task) > 0;
            shape.gang.is_none() && (has_begun || candidates.fits_after_any_end(&request.demand))
        };
        let needs_reservation = may_be_head && !is_served && (is_reserved || !is_narrow());
        self.blocked.push(task);
        let is_served = is_served || may_preempt && self.preempt(task, shape, tasks);
        if may_be_head {
            self.head =
                if is_served { Head::Served } else { Head::Waits(task, shape, request.demand) };
        }
        if needs_reservation {
            self.reserve();
        }
    }

    /// Makes room for a task and for those of its shape behind it. Returns whether there is any.
    fn preempt(&mut self, first: QueuedTask, shape: &'a Shape, tasks: &QueuedTasks) -> bool {
        // The room would go to a head that is further ahead.
        self.reserve();
        let before = self.preemption.elements;
        for task in tasks.range(first..).take(preemption::ELEMENTS_MAX as usize) {
            let Some(run) = self.state.run(task.0) else { continue };
            let (demand, allowed) = (
                self.picks.next_request(&run, *task, shape).demand,
                self.picks.allowed(&run, *task, shape),
            );
            let left = preemption::ELEMENTS_MAX.saturating_sub(self.preemption.elements);
            let most = allowed.min(left.max(shape.at_once()));
            if allowed < shape.at_once() || left == 0 {
                break;
            }
            let count = self.preemption.make_room(
                &mut self.picks.candidates,
                (*task, shape),
                &demand,
                most,
            );
            self.picks.quotas.take(shape, &demand, count);
            self.picks.locks.take(demand, count);
            self.blocked.push(*task);
            if count < most {
                break;
            }
        }
        self.preemption.elements > before
    }

    /// Keeps room for the head, if it still waits for that.
    fn reserve(&mut self) {
        if let Head::Waits(task, shape, demand) = self.head {
            let expected = reservation::make(&mut self.picks.candidates, task, shape, &demand);
            self.picks.quotas.take(shape, &demand, shape.at_once());
            self.head = expected.map_or(Head::Served, Head::Reserved);
        }
    }

    fn finish(mut self) -> Plan {
        let is_kept = matches!(self.head, Head::Reserved(_));
        if self.input.explains {
            self.reserve();
        }
        let expected = if let Head::Reserved(expected) = self.head {
            Some(Expected { is_kept, ..expected })
        } else {
            None
        };
        // The placement of an element ends the reservation of its task.
        let stored =
            self.state.sharing().reservation().filter(|stored| self.picks.placed(stored.task) == 0);
        let is_new = |expected: &&Expected| {
            stored.is_none_or(|stored| {
                (stored.task, &stored.nodes) != (expected.task, &expected.nodes)
            })
        };
        let may_store = is_kept && self.state.level() >= LEVEL_SHARING;
        let reserve =
            expected.as_ref().filter(is_new).filter(|_| may_store).map(|expected| Reserve {
                run: expected.task.0.0,
                task: expected.task.1,
                node_ids: expected.nodes.iter().map(|node| node.to_bytes()).collect(),
            });
        let Picks { mut candidates, gangs, rejected, .. } = self.picks;
        Plan {
            gangs,
            rejected,
            preempted: self.preemption.commands,
            reserve,
            expected,
            again_ms: candidates.holds.again_ms(),
            turn: candidates.turn,
            places: candidates.places(),
        }
    }
}
