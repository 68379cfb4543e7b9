//! A task that cannot start now, and the nodes and pool machines on which it could ever start.

use model::NodeId;
use state_machine::sharing::Reservation;
use state_machine::{Demand, Loan, Node, Pool, Room, State, Taken};

use crate::placement::capacity::{Allocation, Candidates};
use crate::placement::nodes::Candidate;
use crate::placement::place::{Draft, PossibleLoan};
use crate::placement::request::Request;

/// For this long after a task becomes ready, other tasks cannot take the locks that are kept for it
/// based on a guessed run time. They need a timeout that ends them in time.
const STRICT_ORDER_MS: u64 = 10_000;

/// A task whose next element, or whose whole gang, cannot start in this plan.
#[derive(Clone, Copy)]
pub(crate) struct WaitingTask<'a> {
    state: &'a State,
    pub(crate) request: Request<'a>,
    loan: Option<PossibleLoan>,
    /// How many members of the task's gang would fit on its parent's node if that node were idle. A
    /// task without a gang counts as one member. The value is 0 if the task cannot borrow CPUs.
    members_with_parent: u64,
    /// The task may preempt attempts whose priority is below this value. Zero if it may not
    /// preempt.
    pub(super) preempts_below: u32,
}

impl<'a> WaitingTask<'a> {
    pub(crate) fn new(
        state: &'a State,
        request: Request<'a>,
        loan: Option<PossibleLoan>,
    ) -> WaitingTask<'a> {
        // The task cannot borrow its parent's CPUs if it could never run on the parent's node.
        let fit_count = |node: &Node| {
            Room::empty(node).fit(&request.demand.on(node.id), request.per_node_max()).unwrap_or(0)
        };
        let members_with_parent = loan.and_then(|loan| state.node(loan.node)).map_or(0, fit_count);
        let loan = if members_with_parent > 0 { loan } else { None };

        let sharing = state.sharing();
        let may_preempt =
            !sharing.preemptible().is_empty() && sharing.may_preempt(&request.shape.owner);
        let preempts_below = if may_preempt { request.priority() } else { 0 };
        WaitingTask { state, request, loan, members_with_parent, preempts_below }
    }

    /// Returns a copy of this waiting task for another of its elements, which `request` describes.
    pub(crate) fn with_request(&self, request: Request<'a>) -> WaitingTask<'a> {
        WaitingTask { request, ..*self }
    }

    /// Returns the task's reservation from an earlier plan, if it still applies. A reservation ends
    /// once this plan places one of the task's elements. However, it continues if the task's next
    /// element is a retry that needs extra memory.
    pub(crate) fn stored_reservation(&self, draft: &Draft<'a>) -> Option<&'a Reservation> {
        let task = self.request.task();
        let stored = draft.state.sharing().reservation(task)?;
        let is_fulfilled = draft.placed_in_plan(task) > 0 && !self.request.has_raised_memory();
        if is_fulfilled { None } else { Some(stored) }
    }

    /// Returns the task's request, reduced by the CPUs that it could borrow from its parent.
    pub(crate) fn request_with_loan(&self) -> Request<'a> {
        self.sharing_loan_among(self.request.shape.at_once())
    }

    /// Returns the request for one element, reduced by its part of the CPUs that the parent can
    /// lend. Those CPUs are split equally among `members` elements. For example, if two gang
    /// members need 4 CPUs each and the parent lends 6, each requests 1 CPU.
    fn sharing_loan_among(&self, members: u64) -> Request<'a> {
        let Some(loan) = self.loan else { return self.request };
        if self.request.demand.only.is_some_and(|node| node != loan.node) {
            return self.request;
        }
        let usable_milli = self.request.demand.wants.times(self.request.per_node_max()).cpu_milli;
        self.request.borrowing(loan.cpu_milli.min(usable_milli).div_ceil(members))
    }

    /// Returns the node of the task's parent, if the task could borrow CPUs there.
    pub(crate) fn lender_node(&self) -> Option<NodeId> {
        self.loan.map(|loan| loan.node)
    }

    /// Whether `allocation` belongs to a parent from which the task could borrow CPUs.
    pub(super) fn borrows_from(&self, allocation: &Allocation<'_>) -> bool {
        if allocation.may_have_children
            && let Some((node, seq)) = allocation.assignment
            && let Some((_, loans)) = self.distributed_loans_on(node)
        {
            return loans.iter().any(|loan| loan.lender == seq);
        }
        self.loan.is_some_and(|loan| allocation.assignment == Some((loan.node, loan.lender)))
    }

    /// Whether the task can borrow CPUs from its parent, and lacks quota or locks without that
    /// loan. Such a task can start only on its parent's node.
    pub(crate) fn needs_loan(&self, draft: &mut Draft<'a>) -> bool {
        let can_borrow = self.request_with_loan().demand != self.request.demand;
        can_borrow && draft.allowed_count(&self.request) == 0
    }

    /// Returns the resources that one element needs on `node`. CPUs that the task can borrow there
    /// are subtracted.
    pub(crate) fn demand_on(&self, node: NodeId) -> Demand<'a> {
        if let Some((members, loans)) = self.distributed_loans_on(node) {
            self.request.borrowing(Loan::total_milli(&loans).div_ceil(members)).demand
        } else if self.lender_node() == Some(node) {
            self.sharing_loan_among(self.members_with_parent).demand
        } else {
            self.request.demand
        }
    }

    /// Returns the most elements of the task that may start on `node` together.
    ///
    /// On a parent's node, borrowed CPUs make the elements look smaller than they are. The result
    /// is therefore limited to the number that would fit there at full size if the node were idle.
    pub(super) fn count_max_on(&self, node: NodeId) -> u64 {
        if let Some((members, _)) = self.distributed_loans_on(node) {
            members
        } else if self.lender_node() == Some(node) {
            self.members_with_parent
        } else {
            self.request.per_node_max()
        }
    }

    /// If the task is a distributed child that can borrow on `node`, returns how many of its elements
    /// would fit on the idle node, and their loans.
    fn distributed_loans_on(&self, node: NodeId) -> Option<(u64, Vec<Loan>)> {
        if !self.request.shape.is_distributed_child() {
            return None;
        }

        let node = self.state.node(node)?;
        let child = self.state.runs().get_if_decoded(self.request.run)?;
        let members = self.count_in(Room::empty(node));
        let loans = self.state.loans_on(node, child, self.request.position, members);
        (!loans.is_empty()).then_some((members, loans))
    }

    /// Whether an element of the task would fit on the node if the node were idle.
    pub(crate) fn could_use(&self, candidate: &Candidate) -> bool {
        candidate.fits_when_idle(&self.request.demand)
    }

    /// Returns how long the task has been ready to run.
    pub(crate) fn waited_ms(&self, candidates: &Candidates<'_>) -> u64 {
        let run = candidates.state.run(self.request.run);
        let ready_ms = run.and_then(|run| run.ready_ms(self.request.position));
        ready_ms.map_or(0, |ready_ms| candidates.now_ms.saturating_sub(ready_ms))
    }

    /// Returns the time at which this task's wait reaches `STRICT_ORDER_MS`.
    pub(crate) fn strict_order_until_ms(&self, candidates: &Candidates<'_>) -> u64 {
        candidates.now_ms - self.waited_ms(candidates) + STRICT_ORDER_MS
    }

    /// Returns the time from which other tasks may overtake this task based on a guessed run time.
    /// Before that time, they need a timeout to use the quota and locks kept for this task.
    ///
    /// Wrong guesses must not delay this task forever. Guesses are therefore accepted only while an
    /// *old* attempt blocks this task anyway. An attempt is old if it has run for at least half of
    /// this task's waiting time. For example, after a wait of 10 minutes, guesses are refused if
    /// only attempts from the last 5 minutes are in the way.
    ///
    /// A reservation stores a count of wrong guesses for the same purpose. No such count is stored
    /// for quota and locks.
    ///
    /// `is_blocked_only_since` tells whether the task could start without the attempts that were
    /// placed after a given time.
    pub(crate) fn claim_accepts_guesses_from_ms(
        &self,
        candidates: &Candidates<'_>,
        is_blocked_only_since: impl Fn(u64) -> bool,
    ) -> u64 {
        if !candidates.state.guesses_enabled() {
            return u64::MAX;
        }

        let now_ms = candidates.now_ms;
        let waited_ms = self.waited_ms(candidates);
        if is_blocked_only_since(now_ms - waited_ms / 2) {
            // Return a future time, so that this plan accepts no guessed run times. The exact value
            // only tells the planner when to check again.
            return now_ms + 1 + waited_ms / 8;
        }
        0
    }

    /// Counts the elements or gang members that would fit if the nodes that accept work were idle.
    /// Counting stops as soon as there are enough for the task to start.
    pub(crate) fn count_on_idle_nodes(&self, candidates: &Candidates<'_>) -> u64 {
        let nothing = Taken::default();
        let mut count = 0;
        for (_, candidate) in candidates.all() {
            count += self.count_in(candidate.room_with(&nothing));
            if count >= self.request.shape.at_once() {
                break;
            }
        }
        count
    }

    /// Whether the task needs disconnected nodes to return. That is the case if the connected nodes
    /// are not enough even when idle, and the disconnected nodes would make up the difference.
    /// Lost nodes do not count.
    pub(crate) fn needs_disconnected_nodes(&self, candidates: &Candidates<'_>) -> bool {
        if candidates.nodes.all_connected() {
            return false;
        }
        let missing =
            self.request.shape.at_once().saturating_sub(self.count_on_idle_nodes(candidates));
        if missing == 0 {
            return false;
        }

        let nodes = candidates.state.nodes().values();
        let disconnected = nodes.filter(|node| candidates.may_reconnect(node));
        disconnected.map(|node| self.count_in(Room::empty(node))).sum::<u64>() >= missing
    }

    /// Counts the elements or gang members that would fit on the machines that pools can add soon.
    /// Pools whose last start has failed do not count.
    pub(crate) fn count_on_new_machines(&self, state: &State) -> u64 {
        let is_healthy = |pool: &&Pool| pool.problem.is_empty() && pool.failures.count == 0;
        let healthy = state.pools().open().filter(is_healthy);
        healthy.map(|pool| self.count_in_pool(pool, joined_nodes(state, pool))).sum()
    }

    /// Counts the elements or gang members that would fit on the machines that pools could ever
    /// add. This includes failing pools, and replacements for machines that no longer accept work.
    pub(crate) fn count_on_possible_machines(&self, state: &State) -> u64 {
        let counts = state.pools().open().map(|pool| {
            self.count_in_pool(pool, joined_nodes(state, pool).filter(|node| node.takes_work()))
        });
        counts.sum()
    }

    /// Counts the elements that would fit on the machines that a pool may add to its `existing`
    /// ones.
    fn count_in_pool<'s>(&self, pool: &Pool, existing: impl Iterator<Item = &'s Node>) -> u64 {
        let per_machine = self.count_in(Room::empty(&pool.template));
        if per_machine == 0 {
            return 0;
        }
        per_machine * u64::from(pool.spec.max).saturating_sub(existing.count() as u64)
    }

    fn count_in(&self, room: Room<'_>) -> u64 {
        room.fit(&self.request.demand, self.request.per_node_max()).unwrap_or(0)
    }
}

fn joined_nodes<'s>(state: &'s State, pool: &'s Pool) -> impl Iterator<Item = &'s Node> {
    pool.machines.values().filter_map(|machine| state.node(machine.node?))
}
