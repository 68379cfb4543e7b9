//! Explains the state of elements: what prevents queued ones from running, where placed ones are
//! and how long they waited, and who or what ended the others.
//!
//! Elements with the same explanation form one group, so that an array of a million elements is
//! answered in milliseconds. Each explanation has a reason in words and says what would change it.
//! This module never makes placement decisions of its own: whether an element is about to be placed
//! is determined by the planner.

mod answer;
mod awaited;
mod blocked;
mod context;
mod each_node;
mod ended;
mod failing_nodes;
mod faults;
mod holders;
mod lock_turns;
mod locks;
mod obstacles;
mod overdue;
mod parents;
mod placed;
mod planned_drain;
mod pools;
mod queue_position;
mod sharing;
#[cfg(test)]
mod tests;
mod turn;
pub(crate) mod unsubmitted;
mod usage;
mod usual;
mod waiting;

pub use answer::{Holder, Reason, ReasonCode, Why};
use context::Context;
pub use context::NodeConditions;
use history::History;
use model::TaskState;

use super::resolve::Resolved;
use crate::view::View;

/// Maximum number of groups in an answer.
pub const GROUPS_MAX: usize = 200;

/// Explains the state of the selected elements, starting with those that have not ended.
pub fn why(
    view: &View,
    history: &History,
    resolved: &Resolved,
    conditions: &NodeConditions,
) -> Vec<Why> {
    let context = Context { view, history, resolved, conditions };
    let mut answers = Vec::new();
    if let Some(run) = resolved.run_in_state(view) {
        let mut plan = None;
        for (task, ordinals) in &resolved.tasks {
            if answers.len() < GROUPS_MAX {
                placed::groups(&context, &run, *task, ordinals, &mut answers);
                waiting::groups(&context, &run, *task, ordinals, &mut plan, &mut answers);
            }
        }

        // Among the blocked tasks, those that wait for an approval come first.
        let (asked, others): (Vec<_>, Vec<_>) =
            resolved.tasks.iter().partition(|(task, _)| run.awaits_approval(*task));
        let blocked = asked
            .into_iter()
            .chain(others)
            .filter_map(|(task, ordinals)| blocked::group(&context, &run, *task, ordinals));
        answers.extend(blocked.take(GROUPS_MAX.saturating_sub(answers.len())));
    }

    // Failed tasks come first, so that others do not crowd them out in a large graph.
    let mut ended: Vec<_> = resolved.tasks.iter().collect();
    if ended.len() > 1 {
        let counts = crate::runs::counts(view, resolved);
        ended.sort_by_key(|(task, _)| {
            let state = TaskState::overall(counts[*task as usize].keys().copied());
            (!state.is_unsuccessful(), state == TaskState::UpstreamFailed)
        });
    }
    for (task, ordinals) in ended {
        if answers.len() < GROUPS_MAX {
            ended::groups(&context, *task, ordinals, &mut answers);
        }
    }
    answers.truncate(GROUPS_MAX);

    failing_nodes::add_site(&context, &mut answers);
    override_changes(&context, &mut answers);
    answers
}

/// Replaces the suggested changes that a later run, a mark or an outage of the journal makes wrong.
fn override_changes(context: &Context<'_>, answers: &mut [Why]) {
    if let Some(change) = ended::settled(context) {
        let reasons = answers.iter_mut().flat_map(|group| &mut group.reasons);
        for reason in reasons.filter(|reason| reason.code == ReasonCode::Ended) {
            reason.change.clone_from(&change);
        }
    }

    // Without a journal no node can report, so none is to blame.
    if let Some(outage) = &context.conditions.journal_outage {
        let codes = [ReasonCode::NodeNotReady, ReasonCode::NodeSilent];
        let reasons = answers.iter_mut().flat_map(|group| &mut group.reasons);
        for reason in reasons.filter(|reason| codes.contains(&reason.code)) {
            reason.change = format!("the journal works again: {outage}");
        }
    }
}
