//! After a periodic checkpoint, the next attempt takes the place of the last one.
//!
//! It takes nothing that its element did not have, so no limit is checked: not a hold, not a quota or a
//! lock that was lowered meanwhile, and not a drain that lets the task run to its end. Only its GPUs may be
//! drained or missing by now. If the node has no others, the element stays queued.

use model::{NodeId, RunId, TaskPosition, level};
use proto::record::{Pick, Range};

use super::place;
use crate::context::Context;
use crate::event::Event;
use crate::node::Loan;
use crate::state::State;

/// Where an attempt runs, and the CPUs that it shares there.
pub(super) struct Place {
    node: NodeId,
    borrowed: Option<Loan>,
    /// By the assignments of its children.
    lent: Vec<(u64, Loan)>,
}

impl Place {
    /// That of an assignment which is about to end; `None` if nothing may start on its node.
    pub(super) fn of(state: &State, node: NodeId, seq: u64) -> Option<Place> {
        let on = state.node(node).filter(|node| !node.is_lost && !state.is_recovering)?;
        let lent = on.borrowers_of(seq).filter_map(|seq| Some((seq, on.assigned.get(&seq)?.loan?)));
        Some(Place { node, borrowed: on.assigned.get(&seq)?.loan, lent: lent.collect() })
    }

    /// Gives this place to the next attempt of an element, if the element is queued.
    pub(super) fn take(
        self,
        state: &mut State,
        context: &mut Context,
        run: RunId,
        task: TaskPosition,
        ordinal: u32,
    ) {
        let ordinals = vec![Range { first: ordinal, last: ordinal }];
        let pick = Pick { run: run.0, task, ordinals, ..Pick::default() };
        let Some(epoch) = state.node(self.node).map(|node| node.epoch) else { return };
        if !place::is_queued(state, context, &pick) {
            return;
        }
        if context.level >= level::SAFE_DEFAULTS && lacks_gpus(state, self.node, run, task) {
            return;
        }

        place::assign(state, context, self.node, epoch, &pick, self.borrowed);
        crate::idle_gpus::grant(state, context, run, task, std::iter::once(ordinal));
        state.waiting -= 1;
        state.update_queue(run, task);
        for (seq, loan) in self.lent {
            lend_again(state, self.node, seq, loan.since(context));
        }

        if state.drain(self.node).is_some() {
            context.events.retain(
                |event| !matches!(event, Event::NodeDrained { node } if *node == self.node),
            );
        }
    }
}

/// Whether a node has too few free GPUs for an element of a task.
fn lacks_gpus(state: &State, node: NodeId, run: RunId, task: TaskPosition) -> bool {
    let Some(node) = state.node(node) else { return true };
    let Some(run) = state.runs.get_if_decoded(run) else { return true };
    node.gpus_in_use.fit_count(node.gpus(), &run.spec.tasks[task as usize].counted) == 0
}

/// Lets the last assignment of a node lend what the one before it had lent.
fn lend_again(state: &mut State, node: NodeId, borrower: u64, loan: Loan) -> Option<()> {
    let node = state.node_mut(node)?;
    let (before, now) = node.set_loan(borrower, Loan { lender: node.last_seq, ..loan })?;
    let run = node.assigned.get(&borrower)?.run;
    state.sharing.holdings.change_cpus(&state.runs.get_if_decoded(run)?.spec.owner, before, now);
    Some(())
}
