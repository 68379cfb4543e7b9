//! Points out that a run waits for what its parent or its submitting batch job holds, which may be for ever.

use model::RunId;
use state_machine::{Run, State};

use super::answer::{Reason, ReasonCode};

/// Adds that to the reasons of a queued task for which it holds.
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
