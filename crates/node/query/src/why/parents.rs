//! Explains the waits of children: for CPUs that their parent has lent, and for what it holds, which may be for ever.

use std::collections::BTreeSet;

use model::{JobSpec, RunId};
use reactor::placement::Expected;
use state_machine::{Node, Run, State};

use super::answer::{Reason, ReasonCode, some_of};

/// How much of its parent's CPUs a job could borrow on this node, in thousandths.
pub(super) fn lendable_cpu_milli(state: &State, job: &JobSpec, node: &Node) -> u64 {
    let lender = job.graph.parent.and_then(|parent| state.lender(parent));
    lender
        .filter(|lender| lender.node == node.id)
        .map_or(0, |lender| node.lendable_cpu_milli(lender.seq))
}

/// The reason for a child if other children have borrowed all CPUs of their parent.
pub(super) fn loan_of_sibling(state: &State, id: RunId, run: &Run) -> Option<Reason> {
    let parent = run.spec.graph.parent?;
    let lender = state.lender(parent)?;
    let node = state.node(lender.node)?;
    let borrowers = node.borrowers_of(lender.seq).filter_map(|seq| node.assigned.get(&seq));
    let siblings: BTreeSet<RunId> =
        borrowers.map(|at| at.run).filter(|other| *other != id).collect();
    if siblings.is_empty() || node.lendable_cpu_milli(lender.seq) > 0 {
        return None;
    }

    let siblings = some_of(siblings.iter().map(|sibling| format!("run {sibling}")));
    let parent = parent.attempt.element.run;
    Some(Reason::new(
        ReasonCode::Behind,
        format!("the CPUs of its parent, run {parent}, are lent to {siblings}"),
        "an element that has borrowed them ends, or other CPUs become free",
    ))
}

/// Whether the start of a child is expected for the end of its own parent.
pub(super) fn waits_for_own(run: &Run, start: &Expected) -> bool {
    let parent = run.spec.graph.parent.map(|parent| parent.attempt.element.run);
    start.waits_for.is_some_and(|(_, awaited)| Some(awaited) == parent)
}

/// Adds to each reason of a queued task whether its ancestor or its batch job holds what it lacks.
pub(super) fn note(state: &State, run: &Run, reasons: &mut [Reason]) {
    let parent = |run: &Run| {
        run.spec
            .graph
            .parent
            .filter(|parent| state.lender(*parent).is_some())
            .map(|parent| parent.attempt.element.run)
    };
    let ancestors: Vec<RunId> =
        std::iter::successors(parent(run), |id| parent(&*state.run(*id)?)).collect();
    for reason in reasons {
        let holder = match reason.code {
            // No ancestor holds any of the quota of tasks that a child can use.
            ReasonCode::Quota if state.has_task_quota(run, 1) => ancestors.first(),
            ReasonCode::Locked | ReasonCode::NoRoom => {
                ancestors.iter().find(|id| reason.holders.iter().any(|holder| holder.run == **id))
            }
            _ => None,
        };
        if let Some(id) = holder {
            reason.text.push_str(&format!(
                "; its ancestor, run {id}, holds some of these resources and may be waiting for it"
            ));
            reason.change.push_str(
                "; a parent lends only CPUs, and each element borrows from only one parent",
            );
        } else if let Some(id) = run.spec.submitting_run()
            && reason.holders.iter().any(|holder| holder.run == id)
        {
            reason
                .text
                .push_str(&format!("; run {id} has submitted it, and may be waiting for it"));
        }
    }
}
