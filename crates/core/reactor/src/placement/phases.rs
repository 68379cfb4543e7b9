//! Goes through the queue: by priority, and in each the reserved tasks, the children that can borrow, and
//! then all tasks turn by turn.
//!
//! Room that another task waits for goes to the shortest, in a second round. All other room goes by the
//! order of the queue.

use std::collections::BTreeSet;

use model::{WhenFull, level};
use state_machine::queue::{QueuedTask, QueuedTasks};
use state_machine::sharing::Reservation;
use state_machine::{Shape, State};

use crate::placement::estimate;
use crate::placement::input::{Backfill, Plan};
use crate::placement::order::standing::Standing;
use crate::placement::order::turns::{Then, Turns};
use crate::placement::place::draft::{Picks, Placed, Queued};
use crate::placement::place::loans::Loans;
use crate::placement::request::{KeptRoom, Request};
use crate::placement::waiting::{Growth, Needs, Waiting};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    Reserved,
    First,
    Second,
}

/// A plan in the making.
pub(crate) struct PlanBuilder<'a> {
    state: &'a State,
    picks: Picks<'a>,
    loans: Loans<'a>,
    waiting: Waiting<'a>,
    /// The tasks that could have passed a reservation in the first round.
    deferred: Vec<Queued<'a>>,
    /// The tasks that a later task of another owner has passed for a lock.
    passed: BTreeSet<QueuedTask>,
}

impl<'a> PlanBuilder<'a> {
    /// Goes through the whole queue.
    pub(crate) fn new(picks: Picks<'a>, growth: Option<Growth>) -> PlanBuilder<'a> {
        let state = picks.state;
        let loans = Loans::new(&picks);
        let waiting = Waiting::new(growth);
        let (deferred, passed) = Default::default();
        let mut builder = PlanBuilder { state, picks, loans, waiting, deferred, passed };
        let reserved = reserved(state);
        let lowest = state.queue().shapes().next_back().map(|(shape, _)| shape.priority);
        let mut shapes = state.queue().shapes().peekable();
        while let Some((Shape { priority, .. }, _)) = shapes.peek() {
            let priority = *priority;
            builder.picks.candidates.begin_priority(Some(priority) != lowest);
            reserved
                .iter()
                .filter(|one| one.shape.priority == priority)
                .for_each(|one| builder.place_reserved(*one));
            builder.lend(priority.0);
            let of_priority =
                std::iter::from_fn(|| shapes.next_if(|(shape, _)| shape.priority == priority));
            if !builder.take_turns(of_priority.collect()) {
                break;
            }
        }
        builder
    }

    fn place_reserved(&mut self, queued: Queued<'a>) {
        if self.loans.prospect(self.state, queued).is_some() {
            self.waiting.settle(&mut self.picks, &self.loans);
            self.loans.lend(&mut self.picks, queued);
        }
        while self.picks.placed(queued.task) == 0
            && self.take_turn(queued, 1, Round::Reserved) == Then::Again
        {}
    }

    fn lend(&mut self, priority: u32) {
        while let Some(queued) = self.loans.next(priority) {
            self.waiting.settle(&mut self.picks, &self.loans);
            self.loans.lend(&mut self.picks, queued);
        }
    }

    /// Returns whether the plan may go on.
    fn take_turns(&mut self, shapes: Vec<(&'a Shape, &'a QueuedTasks)>) -> bool {
        let state = self.state;
        let backfill = self.picks.input.backfill;
        let capacity = self.picks.candidates.nodes.capacity();
        let now_ms = self.picks.candidates.now_ms;
        let is_fair = state.sharing().settings().fair_share;
        let mut turns = Turns::new(shapes, |owner| {
            is_fair.then(|| Standing::new(state, owner, capacity, now_ms))
        });
        let mut left = 0;
        for round in [Round::First, Round::Second] {
            if round == Round::Second {
                left = self.picks.left;
                let guess_ms = |shape: &Shape| {
                    estimate::of_shape(state, shape).map_or(u64::MAX, |guess| guess.ms)
                };
                turns.begin_second_round((backfill == Backfill::Shortest).then_some(guess_ms));
            }
            while let Some(turn) =
                turns.next(|task| round == Round::First && self.is_owed_a_turn(task))
            {
                if self.picks.is_full()
                    || backfill == Backfill::Off && self.waiting.has_reservation()
                {
                    return false;
                }
                let before = self.picks.placed(turn.queued.task);
                let then = self.take_turn(turn.queued, turn.most, round);
                let count = self.picks.placed(turn.queued.task) - before;
                if count > 0 && round == Round::First && state.level() >= level::GUESSES {
                    self.passed.extend(turns.passed_by(turn));
                }
                turns.end(turn, count, then);
            }
        }
        self.note_deferred(self.picks.left < left);
        true
    }

    fn is_owed_a_turn(&self, task: QueuedTask) -> bool {
        self.state.sharing().was_passed(task) && self.picks.placed(task) == 0
    }

    /// Those that shorter tasks have passed may need a reservation, or that could go on for ever.
    fn note_deferred(&mut self, are_passed: bool) {
        for queued in std::mem::take(&mut self.deferred) {
            match (self.picks.is_done(queued), are_passed) {
                (true, _) => {}
                (false, true) => self.waiting.add_passed(&mut self.picks, &self.loans, queued),
                (false, false) => self.waiting.add(&mut self.picks, &self.loans, queued, None),
            }
        }
    }

    /// The same for those whose room a later task has taken without waiting for the second round.
    fn note_displaced(&mut self) {
        for queued in std::mem::take(&mut self.deferred) {
            let request = self.picks.next_request(queued);
            if self.picks.has_room(&request) {
                self.deferred.push(queued)
            } else {
                self.waiting.add_passed(&mut self.picks, &self.loans, queued)
            }
        }
    }

    fn take_turn(&mut self, queued: Queued<'a>, most: u64, round: Round) -> Then {
        if self.picks.is_done(queued) {
            return self.next(queued);
        }
        // What holds for the whole shape, whatever is kept for others.
        let any = Request::one(queued.shape);
        if self.picks.limits.held(&any).is_some_and(|held| held.fit_count(&any) == 0) {
            return self.refused(queued, Placed::Limited, round, None);
        }
        if !self.picks.has_room(&any)
            && !self.waiting.growth.as_ref().is_some_and(|growth| growth.suits(&any))
        {
            return self.refused(queued, Placed::NoRoom, round, None);
        }
        self.waiting.settle(&mut self.picks, &self.loans);
        let defers = round == Round::First && self.may_defer(queued);
        let left = self.picks.left;
        let placed = self.picks.place(
            queued,
            most,
            if defers { KeptRoom::Avoided } else { KeptRoom::Passed },
        );
        if round == Round::First && !defers && self.picks.left < left {
            self.note_displaced();
        }
        if let Placed::All | Placed::Turn = placed {
            return if placed == Placed::Turn { Then::Again } else { self.next(queued) };
        }
        let request = self.picks.next_request(queued);
        if defers && placed == Placed::NoRoom && self.picks.has_room(&request) {
            self.deferred.push(queued);
            return Then::Later;
        }
        self.refused(queued, placed, round, Some(request))
    }

    fn next(&self, queued: Queued<'_>) -> Then {
        if self.picks.is_run_full(queued.task.0) { Then::NextRun } else { Then::Next }
    }

    /// Whether a task leaves kept room to shorter ones. Meanwhile others would take its locks or its quota.
    fn may_defer(&mut self, queued: Queued<'a>) -> bool {
        if self.picks.candidates.holds.iter().next().is_none() || self.waiting.growth.is_some() {
            return false;
        }
        let request = self.picks.next_request(queued);
        let is_overdue = || {
            let ready_ms =
                self.state.run(queued.task.0).and_then(|run| run.ready_ms(queued.task.1));
            ready_ms.is_some_and(|ms| {
                ms.saturating_add(request.lasts.guess_ms) < self.picks.candidates.now_ms
            })
        };
        queued.shape.placement.when_full == WhenFull::Wait
            && request.locks().is_empty()
            && !(self.state.sharing().quota(&queued.shape.owner).is_some() && is_overdue())
    }

    /// Follows up on a task that cannot start. `request` is `None` if no task of its shape could.
    fn refused(
        &mut self,
        queued: Queued<'a>,
        why: Placed,
        round: Round,
        request: Option<Request<'a>>,
    ) -> Then {
        if why == Placed::NoRoom
            && queued.shape.placement.when_full == WhenFull::Fail
            && self.picks.reject(queued)
        {
            // An element that has had an attempt does wait.
            let run = self.state.runs().touched(queued.task.0);
            if run.is_some_and(|run| !run.tasks[queued.task.1 as usize].retry_state.is_empty()) {
                self.waiting.add(&mut self.picks, &self.loans, queued, request);
            }
            return self.next(queued);
        }
        if self.waiting.make_room(&mut self.picks, &self.loans, queued) {
            return Then::Again;
        }
        if round != Round::Second {
            self.waiting.add(&mut self.picks, &self.loans, queued, request);
        }
        match request {
            None => Then::Done,
            Some(request) if request.is_raised() && self.picks.skip_raised(queued.task) => {
                Then::Again
            }
            Some(_) if round != Round::Second => Then::Later,
            // The next one takes at least as long, unless it is in another order or this one is an exception.
            Some(request)
                if self.picks.input.backfill == Backfill::Arrival || request.lasts.is_exception =>
            {
                Then::Next
            }
            Some(_) => Then::Done,
        }
    }

    pub(crate) fn plan(self) -> Plan {
        let is_news = |task: &QueuedTask| {
            !self.state.sharing().was_passed(*task) && self.picks.placed(*task) == 0
        };
        let passed = self.passed.iter().copied().filter(is_news);
        let reserve = passed.map(|task| Reservation::without_nodes(task).to_message()).collect();
        let Picks { mut candidates, gangs, rejected, .. } = self.picks;
        let again_ms = candidates.holds.again_ms();
        let turn = candidates.turn;
        let places_before_gangs = gangs.iter().map(|one| one.before.len()).collect();
        let (before, gangs): (Vec<_>, _) =
            gangs.into_iter().map(|one| (one.before, one.gang)).unzip();
        self.waiting.finish(Plan {
            gangs,
            places_before_gangs,
            rejected,
            reserve,
            again_ms,
            turn,
            places: before.into_iter().flatten().chain(candidates.places()).collect(),
            ..Plan::default()
        })
    }

    pub(crate) fn needs(self) -> Needs {
        self.waiting.needs(&self.picks)
    }
}

/// The tasks with a stored reservation, the oldest first.
fn reserved(state: &State) -> Vec<Queued<'_>> {
    let queued = |task: QueuedTask| {
        let (shape, tasks) = state.queue().get(&state.shape(&*state.run(task.0)?, task))?;
        Some(Queued { task, timeout_ms: *tasks.by_age().get(&task)?, shape })
    };
    state
        .sharing()
        .reservations()
        .iter()
        .filter_map(|reservation| queued(reservation.task))
        .collect()
}
