//! What a plan does for a task that cannot start: it makes room for it, or keeps room, quota and locks.
//!
//! Working that out looks at everything that runs, so it is put off until another task could pass.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use model::{Gang, NodeId};
use state_machine::queue::QueuedTask;
use state_machine::{Demand, Shape};

use crate::placement::capacity::window::Gate;
use crate::placement::explain::obstacles;
pub use crate::placement::explain::obstacles::limits_in_the_way;
use crate::placement::forecast::openings::Waiter;
use crate::placement::input::{Backfill, Obstacle, Plan};
use crate::placement::make_room::preemption::Preemption;
pub(crate) use crate::placement::make_room::scale_up::Growth;
pub use crate::placement::make_room::scale_up::{Needs, Supply};
use crate::placement::place::draft::{Picks, Queued};
use crate::placement::place::loans::Loans;
use crate::placement::request::Request;
use crate::placement::reserve::claims;
pub use crate::placement::reserve::reservations::RESERVATIONS_MAX;
use crate::placement::reserve::reservations::Reservations;

/// The most tasks that one plan reserves for although no other task could pass them.
const EARLY_MAX: usize = 8;

#[derive(Default)]
pub(crate) struct Waiting<'a> {
    /// The tasks that nothing is kept for yet, each with its request if that is not the one for its next element.
    pending: Vec<(Queued<'a>, Option<Box<Request<'a>>>)>,
    seen: BTreeSet<QueuedTask>,
    /// One shape for each kind of nodes and of counted resources that tasks wait for.
    kinds: Vec<&'a Shape>,
    /// Of tasks that ask for the same, only the first can get a reservation.
    tried: BTreeSet<(Demand<'a>, Option<Gang>)>,
    /// What the tasks ask for that others have passed in this plan.
    passed: BTreeSet<(Demand<'a>, Option<Gang>)>,
    reservations: Reservations<'a>,
    preemption: Preemption<'a>,
    /// The nodes on which room is made for a child that borrows.
    lending: BTreeSet<NodeId>,
    pub(crate) growth: Option<Growth>,
    obstacles: BTreeMap<Shape, Vec<Obstacle>>,
}

impl<'a> Waiting<'a> {
    pub(crate) fn new(growth: Option<Growth>) -> Waiting<'a> {
        Waiting { growth, ..Waiting::default() }
    }

    pub(crate) fn has_reservation(&self) -> bool {
        self.reservations.is_any()
    }

    /// Preempts for a task, or adds machines for it. Returns whether it has, so that the task is worth another turn.
    pub(crate) fn make_room(
        &mut self,
        picks: &mut Picks<'a>,
        loans: &Loans<'a>,
        queued: Queued<'a>,
    ) -> bool {
        let may_preempt = self.preemption.applies(picks.state, queued.shape);
        if !may_preempt && self.growth.is_none() || self.seen.contains(&queued.task) {
            return false;
        }
        // The room would go to a task that is further ahead.
        self.settle(picks, loans);
        let request = picks.next_request(queued);
        let is_allowed = picks.allowed(&request) > 0;
        if is_allowed && is_served(picks, &request) {
            return false;
        }
        let lacking = match may_preempt.then(|| self.preemption.make_room(picks, &request)) {
            Some(Ok(())) => return true,
            Some(Err(_)) if self.preempt_beside_parent(picks, loans, queued) => return true,
            Some(Err(lacking)) => lacking,
            None => request.shape.at_once(),
        };
        let Some(growth) = &mut self.growth else { return false };
        // A task that will preempt for its quota or its locks needs its machine first.
        let waiter = Waiter::new(picks.state, request, None);
        let wait = (may_preempt && !picks.has_room(&request))
            .then(|| claims::wait(picks, &waiter))
            .flatten();
        let is_wanted = is_allowed || wait.is_some_and(|wait| wait.needs_only_preemption);
        let gangs = &self.reservations.on_machines;
        is_wanted && growth.grow(picks, &request, lacking, gangs) && is_allowed
    }

    /// Preempts for what a child needs beyond the CPUs that it borrows. Returns whether it has.
    fn preempt_beside_parent(
        &mut self,
        picks: &mut Picks<'a>,
        loans: &Loans<'a>,
        queued: Queued<'a>,
    ) -> bool {
        let Some(loan) = loans.prospect(picks.state, queued) else { return false };
        let waiter = Waiter::new(picks.state, picks.next_request(queued), Some(loan));
        let Some((node, request)) = waiter.beside_parent() else { return false };
        // The parent lends to one element, and what fits already needs no victim.
        let is_done = !self.lending.contains(&node)
            && (!picks.candidates.can_allocate(&request) || picks.allowed(&request) == 0)
            && self.preemption.make_room(picks, &request).is_ok();
        is_done && self.lending.insert(node)
    }

    /// Notes a task that cannot start.
    pub(crate) fn add(
        &mut self,
        picks: &mut Picks<'a>,
        loans: &Loans<'a>,
        queued: Queued<'a>,
        request: Option<Request<'a>>,
    ) {
        if !self.seen.insert(queued.task) {
            return;
        }
        self.pending.push((queued, request.map(Box::new)));
        if picks.input.explains
            || picks.input.backfill == Backfill::Off
            || self.reserves_early(picks, queued)
        {
            self.settle(picks, loans);
        }
    }

    /// Notes a task that left its turn to others, and now cannot start. It is still ahead of those that
    /// ask for the same and were noted meanwhile.
    pub(crate) fn add_passed(
        &mut self,
        picks: &mut Picks<'a>,
        loans: &Loans<'a>,
        queued: Queued<'a>,
    ) {
        self.settle(picks, loans);
        let wanted = (Demand::of(queued.shape), queued.shape.gang);
        if self.passed.insert(wanted) {
            self.tried.remove(&wanted);
        }
        self.add(picks, loans, queued, None);
        self.settle(picks, loans);
    }

    /// Whether a task is to have its reservation before any other could pass it, so that users see it and
    /// moves respect it. One that starts as soon as anything ends is not worth a command.
    fn reserves_early(
        &mut self,
        picks: &Picks<'a>,
        Queued { task, shape, .. }: Queued<'a>,
    ) -> bool {
        let kind = |shape: &'a Shape| {
            shape.requirements.as_ref().map(|wanted| (&wanted.nodes, &wanted.counted))
        };
        if self.kinds.len() == EARLY_MAX
            || self.kinds.iter().any(|other| kind(other) == kind(shape))
        {
            return false;
        }
        self.kinds.push(shape);
        let is_narrow = || {
            shape.gang.is_none()
                && (picks.has_begun(task)
                    || picks.candidates.fits_after_any_end(&Demand::of(shape)))
        };
        picks.state.sharing().reservation(task).is_none() && !is_narrow()
    }

    /// Keeps what the tasks so far need. Nothing may be placed before this.
    pub(crate) fn settle(&mut self, picks: &mut Picks<'a>, loans: &Loans<'a>) {
        let mut pending = std::mem::take(&mut self.pending);
        for (queued, request) in pending.drain(..) {
            let shape = queued.shape;
            let is_plain = request.is_none() && !picks.input.explains;
            let is_like_another = || self.tried.contains(&(Demand::of(shape), shape.gang));
            if is_plain && is_like_another() && picks.limits.held(&Request::one(shape)).is_none() {
                continue;
            }
            let request = request.map_or_else(|| picks.next_request(queued), |request| *request);
            self.keep_for(
                picks,
                Waiter::new(picks.state, request, loans.prospect(picks.state, queued)),
            );
        }
        self.pending = pending;
    }

    fn keep_for(&mut self, picks: &mut Picks<'a>, waiter: Waiter<'a>) {
        let request = waiter.request;
        let least = waiter.least();
        let now_ms = picks.candidates.now_ms;
        if picks.input.explains && !self.obstacles.contains_key(request.shape) {
            self.obstacles.insert(request.shape.clone(), obstacles::of(picks, &waiter));
        }
        let held = picks.limits.held(&least);
        if held.as_ref().is_some_and(|held| held.emptied(picks.state).fit_count(&least) == 0) {
            return;
        }
        let limited = claims::wait(picks, &waiter);
        let needs_loan = waiter.needs_loan(picks);
        let gate = if limited.is_none() && !needs_loan && is_served(picks, &request) {
            Some(Rc::new(Gate::closed(now_ms)))
        } else {
            // No node is kept idle for a quota or a lock, unless they were free when the reservation was made.
            let is_due = limited.as_ref().is_none_or(|wait| wait.needs_only_preemption)
                || waiter.stored(picks).is_some();
            let is_first = is_due && self.tried.insert((request.demand, request.shape.gang));
            let reserved = is_first
                .then(|| self.reservations.make(picks, &waiter, limited.as_ref()))
                .flatten();
            // With new machines it starts when its limits allow, however long the reserved room takes.
            let has_machines = || {
                !needs_loan && waiter.room_in_pools(picks.state, true) >= request.shape.at_once()
            };
            reserved.filter(|_| held.is_some() && !has_machines()).or_else(|| {
                // Room elsewhere is of no use to it, so it would keep the quota for ever.
                held.as_ref()
                    .filter(|_| !needs_loan || limited.is_some())
                    .and_then(|_| claims::gate_without_reservation(picks, &waiter, limited))
            })
        };
        if held.is_none() {
            return;
        }
        // Nodes connect one by one to a new leader. That is no reason to lose a turn.
        let until_they_are_back =
            || waiter.needs_absent_nodes(&picks.candidates).then(|| Rc::new(Gate::closed(now_ms)));
        if let Some(gate) = gate.or_else(until_they_are_back) {
            picks.limits.claim(least, claims::for_locks(picks, &waiter, gate));
        }
    }

    /// Adds what was done for waiting tasks to a plan.
    pub(crate) fn finish(self, plan: Plan) -> Plan {
        let (mut reserve, expected) = self.reservations.finish();
        reserve.extend(plan.reserve);
        Plan {
            preempted: self.preemption.commands,
            reserve,
            expected,
            obstacles: self.obstacles,
            ..plan
        }
    }

    /// What the pools have to do for this plan.
    pub(crate) fn needs(self, picks: &Picks<'_>) -> Needs {
        let promised = self.preemption.promised_nodes();
        self.growth.map(|growth| growth.needs(picks, &promised)).unwrap_or_default()
    }
}

/// Whether a node with room has yet to ask for work, or the short tasks on one have yet to end.
fn is_served(picks: &Picks<'_>, request: &Request<'_>) -> bool {
    let candidates = &picks.candidates;
    request.shape.gang.is_none()
        && (candidates.can_allocate(request) || candidates.prefetches_soon(request))
}
