//! Places elements of children on the CPUs of the tasks that have submitted them.
//!
//! What a child borrows is of no use to anybody else. For all that it needs beyond that, it obeys
//! priorities, reservations and quotas like any other task. Each task lends to one element per plan;
//! the next plan follows as soon as this one is applied.

use std::collections::BTreeSet;

use model::{NodeId, RunId, TaskPosition};
use proto::record::{Pick, Range};
use state_machine::queue::{QueuedTask, timeout_ms};
use state_machine::{Run, State};

use crate::placement::place::draft::{Picks, Queued};
use crate::placement::request::Request;

/// The most children of an element, and tasks of a child, that one plan examines.
const EXAMINED_MAX: usize = 1024;
/// The most tasks that one plan tries to lend to: of one lender, and in all.
const TRIED_MAX: usize = 8;
const LOANS_MAX: usize = 4096;

/// The queued tasks of children that could borrow.
pub(crate) struct Loans<'a> {
    /// The highest priority last.
    borrowers: Vec<Queued<'a>>,
    /// The assignments that have lent in this plan.
    lenders: BTreeSet<(NodeId, u64)>,
}

impl<'a> Loans<'a> {
    pub(crate) fn new(picks: &Picks<'a>) -> Loans<'a> {
        let state = picks.state;
        let mut borrowers = Vec::new();
        for parent in state.parents().iter().filter_map(|id| state.runs().touched(*id)) {
            let Some(children) = parent.graph.as_ref().map(|graph| &graph.children) else {
                continue;
            };
            let mut next = children.live().get_min();
            while let Some(&(task, ordinal, _)) = next.filter(|_| borrowers.len() < LOANS_MAX) {
                let lender = parent.tasks[task as usize].live.get(&ordinal);
                let node = lender.and_then(|lender| Some((state.node(lender.node)?, lender.seq)));
                if node.is_some_and(|(node, seq)| node.lendable_cpu_milli(seq) > 0) {
                    let live = children.live_of(task, ordinal..=ordinal).take(EXAMINED_MAX);
                    let runs = live.filter_map(|(id, _)| Some((id, state.runs().touched(id)?)));
                    borrowers.extend(
                        runs.flat_map(|(id, child)| borrowers_in(picks, id, child)).take(TRIED_MAX),
                    );
                }
                next = children.live().get_next(&(task, ordinal, RunId(u64::MAX)));
            }
        }
        borrowers.sort_by_key(|queued| std::cmp::Reverse((queued.shape.priority, queued.task)));
        Loans { borrowers, lenders: BTreeSet::new() }
    }

    /// The next task of this priority that could borrow.
    pub(crate) fn next(&mut self, priority: u32) -> Option<Queued<'a>> {
        self.borrowers.pop_if(|queued| queued.shape.priority.0 >= priority)
    }

    /// Places the first element of a task on the CPUs of its parent, and returns whether it has.
    pub(crate) fn lend(&mut self, picks: &mut Picks<'a>, queued: Queued<'a>) -> Option<()> {
        let state = picks.state;
        let (id, task) = queued.task;
        let limits = |node| Some(picks.input.nodes.get(&node)?.limits);
        let (node, loan) = state.loan_for(state.runs().touched(id)?, task, limits)?;
        let slot = picks.candidates.nodes.slot(node)?;
        let request =
            Request { overflows: true, ..picks.next_request(queued) }.borrowing(loan.cpu_milli);
        let is_first = picks.placed(queued.task) == 0 && !picks.is_done(queued);
        let may = is_first
            && picks.allowed(&request) > 0
            && picks.candidates.allocatable(slot, &request) > 0;
        (may && self.lenders.insert((node, loan.lender))).then_some(())?;
        picks.candidates.allocate(slot, &request, 1);
        let ordinals = vec![Range { first: request.first, last: request.first }];
        picks
            .candidates
            .push(slot, Pick { run: id.0, task, ordinals, prefetched: false, borrows: true });
        picks.count_first(&request);
        Some(())
    }

    /// The node on which a task could borrow once it has room for the rest, and how much.
    pub(crate) fn prospect(&self, state: &State, queued: Queued<'_>) -> Option<(NodeId, u64)> {
        let parent = state
            .runs()
            .touched(queued.task.0)?
            .spec
            .graph
            .parent
            .filter(|_| queued.shape.gang.is_none())?;
        let lender = state
            .lender(parent)
            .filter(|lender| !self.lenders.contains(&(lender.node, lender.seq)))?;
        let cpu_milli = state
            .node(lender.node)
            .filter(|node| node.takes_work())?
            .lendable_cpu_milli(lender.seq);
        (cpu_milli > 0).then_some((lender.node, cpu_milli))
    }
}

/// The tasks of a child that would fit with a loan, if nothing else were placed.
fn borrowers_in<'a>(
    picks: &Picks<'a>,
    id: RunId,
    child: &'a Run,
) -> impl Iterator<Item = Queued<'a>> {
    let state = picks.state;
    let input = picks.input;
    let tasks = (0..child.tasks.len() as TaskPosition).filter(|task| child.can_place_more(*task));
    tasks.take_while(|_| child.parallel_left() > 0).take(EXAMINED_MAX).filter_map(move |task| {
        state.loan_for(child, task, |node| Some(input.nodes.get(&node)?.limits))?;
        let spec = &child.spec.tasks[task as usize];
        let task: QueuedTask = (id, task);
        let (shape, _) = state.queue().get(&state.shape(child, task))?;
        (state.locks().fit_count(&spec.locks) > 0).then_some(Queued {
            task,
            timeout_ms: timeout_ms(spec),
            shape,
        })
    })
}
