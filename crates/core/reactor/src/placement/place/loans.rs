//! Starts child tasks on CPUs borrowed from their parent, the attempt that submitted them.
//!
//! Such a *loan* takes nothing from other tasks, because the parent already holds these CPUs. The
//! child gets any further resources under the usual priorities, reservations and quotas.
//!
//! In one plan, a parent lends CPUs to only one element or gang. Its other children do not wait
//! long, because the leader plans again as soon as a plan is applied.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::{NodeId, RunId, TaskPosition};
use proto::record::{Pick, Range};
use state_machine::queue::timeout_ms;
use state_machine::{Run, State};

use super::distributed_child::DistributedChild;
use super::draft::Draft;
use super::possible_loan::PossibleLoan;
use crate::placement::request::{QueueEntry, Request};

/// The maximum number of children per parent, and of tasks per child, that one plan examines.
const EXAMINED_MAX: usize = 1024;
/// The maximum number of child tasks that may try to borrow CPUs from one parent in one plan.
const BORROWERS_PER_LENDER_MAX: usize = 8;
/// A plan stops looking for child tasks that could borrow CPUs once it has found this many.
const BORROWERS_MAX: usize = 4096;

/// The child tasks that could borrow CPUs in this plan, and the parents that have already lent theirs.
pub(crate) struct Loans<'a> {
    /// A stack of the child tasks that could borrow their parent's CPUs, the highest priority on top.
    borrowers: Vec<QueueEntry<'a>>,
    /// The parent attempts that have lent CPUs to a child in this plan. Each is identified by its
    /// node and its key in `Node::assigned`.
    used_lenders: BTreeSet<(NodeId, u64)>,
    /// Those of `used_lenders` that only keep their CPUs for a gang which is preempting.
    promised_lenders: BTreeSet<(NodeId, u64)>,
    /// The nodes on which waiting parents have CPUs to lend, for each owner looked up so far.
    lender_nodes: BTreeMap<&'a str, BTreeSet<NodeId>>,
}

impl<'a> Loans<'a> {
    pub(crate) fn new(draft: &Draft<'a>) -> Loans<'a> {
        let state = draft.state;
        let mut borrowers = Vec::new();
        for parent in state.parents().iter().filter_map(|id| state.runs().get_if_decoded(*id)) {
            collect_borrowers(draft, parent, &mut borrowers);
        }
        if !state.parents().is_empty() {
            borrowers.extend(distributed_children(state).take(BORROWERS_MAX));
        }

        borrowers.sort_by_key(|entry| Reverse((entry.shape.priority, entry.task)));
        Loans {
            borrowers,
            used_lenders: BTreeSet::new(),
            promised_lenders: BTreeSet::new(),
            lender_nodes: BTreeMap::new(),
        }
    }

    /// Pops the top child task from `borrowers`, unless its priority is lower than `priority`.
    pub(crate) fn next_borrower(&mut self, priority: u32) -> Option<QueueEntry<'a>> {
        self.borrowers.pop_if(|entry| entry.shape.priority.0 >= priority)
    }

    /// Whether any child has borrowed CPUs in this plan.
    pub(crate) fn has_lent(&self) -> bool {
        !self.used_lenders.is_subset(&self.promised_lenders)
    }

    /// Keeps the CPUs of `lenders` for a gang that preempts for the rest of its members. If another
    /// child borrowed them, the victims would be stopped in vain.
    pub(crate) fn promise(&mut self, lenders: &BTreeSet<(NodeId, u64)>) {
        self.used_lenders.extend(lenders);
        self.promised_lenders.extend(lenders);
    }

    /// Places the first element of a child task on its parent's CPUs, if the element can start there.
    pub(crate) fn try_place(&mut self, draft: &mut Draft<'a>, entry: QueueEntry<'a>) {
        if entry.shape.is_distributed_child() {
            if let Some(mut child) = self.distributed_child(draft, entry) {
                child.try_place();
            }
            return;
        }

        let (run_id, position) = entry.task;
        let limits_of = |node| Some(draft.input.nodes.get(&node)?.limits);
        let Some(child) = draft.state.runs().get_if_decoded(run_id) else { return };
        let Some((node, loan)) = draft.state.loan_for(child, position, limits_of) else { return };
        let Some(slot) = draft.candidates.nodes.slot(node) else { return };
        if draft.placed_in_plan(entry.task) > 0 || draft.has_nothing_to_place(entry) {
            return;
        }

        // The state machine lends only while the first element fits, even to a later one. This plan
        // may have used the memory that the first needs as a retry.
        let Some(first) = child.tasks[position as usize].queued.first() else { return };
        let first = draft.request_for(entry, first).borrowing(loan.cpu_milli);
        if !draft.candidates.get(slot).fits_now(&first.demand) {
            return;
        }

        let request = draft.next_request(entry);
        let request = Request { may_overflow: true, ..request }.borrowing(loan.cpu_milli);
        let can_start =
            draft.allowed_count(&request) > 0 && draft.candidates.allocatable(slot, &request) > 0;
        if !can_start || !self.used_lenders.insert((node, loan.lender)) {
            return;
        }

        let ordinal = request.first_ordinal;
        let pick = request.to_pick(Range { first: ordinal, last: ordinal });
        draft.candidates.allocate(slot, &request, 1);
        draft.candidates.push_pick(slot, Pick { borrows: true, ..pick });
        draft.record_placed(&request, 1);
        draft.advance_cursor(entry.task, ordinal.saturating_add(1));
    }

    /// If the task is a gang that may borrow, returns how many of its members fit on no node even so.
    pub(crate) fn unplaceable_members(
        &mut self,
        draft: &mut Draft<'a>,
        entry: QueueEntry<'a>,
    ) -> Option<u64> {
        let gang = entry.shape.gang.filter(|_| entry.shape.is_distributed_child())?;
        Some(self.distributed_child(draft, entry)?.unplaceable_members(gang))
    }

    /// Prepares a try to start a distributed child, unless it has no lender or nothing to place.
    fn distributed_child<'p>(
        &'p mut self,
        draft: &'p mut Draft<'a>,
        entry: QueueEntry<'a>,
    ) -> Option<DistributedChild<'p, 'a>> {
        let state = draft.state;
        let (run_id, _) = entry.task;
        let run = state.runs().get_if_decoded(run_id)?;
        let owner = run.spec.owner.as_str();
        let lender_nodes = &*self.lender_nodes.entry(owner).or_insert_with(|| {
            let parents = state.waiting_parents(owner).into_iter();
            let lenders = parents.filter(|(node, seq)| node.lendable_cpu_milli(*seq) > 0);
            lenders.map(|(node, _)| node.id).collect()
        });
        if lender_nodes.is_empty() || draft.has_nothing_to_place(entry) {
            return None;
        }

        let request = draft.next_request(entry);
        let used_lenders = &mut self.used_lenders;
        Some(DistributedChild { draft, run, request, lender_nodes, used_lenders })
    }

    /// Returns the CPUs that the task could borrow from its parent. This does not check whether the
    /// rest of the task's demand fits on the parent's node.
    pub(crate) fn possible_loan(
        &self,
        state: &State,
        entry: QueueEntry<'_>,
    ) -> Option<PossibleLoan> {
        let (run_id, _) = entry.task;
        let parent = state.runs().get_if_decoded(run_id)?.spec.graph.parent?;
        let lender = state.lender(parent)?;
        let node = state.node(lender.node)?;
        if !node.takes_work() || self.used_lenders.contains(&(lender.node, lender.seq)) {
            return None;
        }

        let cpu_milli = node.lendable_cpu_milli(lender.seq);
        (cpu_milli > 0).then_some(PossibleLoan { node: lender.node, lender: lender.seq, cpu_milli })
    }
}

/// Returns the oldest queued tasks of each shape that is a distributed child.
fn distributed_children(state: &State) -> impl Iterator<Item = QueueEntry<'_>> {
    let shapes = state.queue().shapes().filter(|(shape, _)| shape.is_distributed_child());
    shapes.flat_map(|(shape, tasks)| {
        let oldest = tasks.by_age().iter().take(BORROWERS_PER_LENDER_MAX);
        oldest.map(move |(&task, &timeout_ms)| QueueEntry { task, timeout_ms, shape })
    })
}

/// Appends the child tasks that could borrow CPUs from any running element of the parent run.
fn collect_borrowers<'a>(draft: &Draft<'a>, parent: &Run, borrowers: &mut Vec<QueueEntry<'a>>) {
    let state = draft.state;
    let Some(graph) = &parent.graph else { return };

    let mut next = graph.children.live().get_min();
    while let Some(&(position, ordinal, _)) = next
        && borrowers.len() < BORROWERS_MAX
    {
        if let Some(lender) = parent.tasks[position as usize].live.get(&ordinal)
            && state.node(lender.node).is_some_and(|node| node.lendable_cpu_milli(lender.seq) > 0)
        {
            let children = graph.children.live_of(position, ordinal..=ordinal).take(EXAMINED_MAX);
            let tasks = children
                .filter_map(|(id, _)| Some((id, state.runs().get_if_decoded(id)?)))
                .flat_map(|(id, child)| borrowers_in(draft, id, child));
            borrowers.extend(tasks.take(BORROWERS_PER_LENDER_MAX));
        }

        // Jump to the parent's next element that has children.
        next = graph.children.live().get_next(&(position, ordinal, RunId::MAX));
    }
}

/// Returns the queued tasks of `child` that could start on CPUs borrowed from its parent. Each task
/// is checked on its own, ignoring this plan's placements.
fn borrowers_in<'a>(
    draft: &Draft<'a>,
    run_id: RunId,
    child: &'a Run,
) -> impl Iterator<Item = QueueEntry<'a>> {
    let state = draft.state;
    let input = draft.input;
    let queued = (0..child.tasks.len() as TaskPosition).filter(|task| child.can_place_more(*task));
    let tasks_max = if child.parallel_left() > 0 { EXAMINED_MAX } else { 0 };

    queued.take(tasks_max).filter_map(move |position| {
        let spec = &child.spec.tasks[position as usize];
        let loan = state.loan_for(child, position, |node| Some(input.nodes.get(&node)?.limits));
        if loan.is_none() || state.locks().fit_count(&spec.locks) == 0 {
            return None;
        }

        let task = (run_id, position);
        let (shape, _) = state.queue().get(&state.shape(child, task))?;
        Some(QueueEntry { task, timeout_ms: timeout_ms(spec), shape })
    })
}
