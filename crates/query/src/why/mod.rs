//! Explains the state of elements: what prevents queued ones from running, where placed ones are
//! and how long they waited, and who or what ended the others.
//!
//! Elements with the same explanation form one group, so that an array of a million elements is
//! answered in milliseconds. Each explanation has a reason in words and says what would change it.
//! This module never makes placement decisions of its own: whether an element is about to be placed
//! is determined by the planner.

mod answer;
mod context;
mod ended;
mod locks;
mod obstacles;
mod overdue;
mod placed;
mod queue_position;
#[cfg(test)]
mod tests;
mod usual;
mod waiting;

pub use answer::{Holder, Reason, ReasonCode, Usual, Why};
use context::Context;
pub use context::NodeConditions;
use history::History;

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
    if let Some(run) = view.state.run(resolved.run).filter(|_| resolved.ended.is_none()) {
        let mut plan = None;
        for (task, ordinals) in &resolved.tasks {
            placed::groups(&context, &run, *task, ordinals, &mut answers);
            waiting::groups(&context, &run, *task, ordinals, &mut plan, &mut answers);
        }
    }
    for (task, ordinals) in &resolved.tasks {
        ended::groups(&context, *task, ordinals, &mut answers);
    }
    answers.truncate(GROUPS_MAX);
    answers
}
