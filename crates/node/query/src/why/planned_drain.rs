//! Explains why a task does not start on a node whose drain is planned.

use model::{TaskSpec, text};
use state_machine::Node;
use state_machine::queue::{NO_TIMEOUT, timeout_ms};

use super::answer::{Reason, ReasonCode};
use super::context::Context;
use crate::nodes::describe_planned_drain;

/// The reason for a node on which the task could still run when its drain begins.
pub(super) fn in_the_way(
    context: &Context<'_>,
    name: &str,
    node: &Node,
    task: &TaskSpec,
) -> Option<Reason> {
    let drain = node.planned_drain.as_ref()?;
    let now_ms = context.conditions.now_ms;
    let left_ms = node.time_left_ms(now_ms);

    let position = context.resolved.spec.tasks.iter().position(|one| one.name == task.name)?;
    let state = &context.view.state;
    let runs_into_it = match state.run(context.resolved.run) {
        Some(_) => state.runs_into_drain(node, (context.resolved.run, position as u32), now_ms),
        // It has not been submitted, so only its timeout tells.
        None => !task.nodes.allow_drained && timeout_ms(task) > left_ms,
    };
    if !runs_into_it {
        return None;
    }

    let how_long = match timeout_ms(task) {
        NO_TIMEOUT => "this one has no timeout".to_owned(),
        ms => format!("this one may run for {}", text::exact_duration_ms(ms)),
    };
    let text = format!(
        "node {name} takes only tasks that end within {}, and {how_long}: {}",
        text::duration_ms(left_ms),
        describe_planned_drain(drain)
    );
    let change = format!(
        "`windlass timeout` gives the run a timeout that ends before, or `windlass node resume {name}` cancels the drain or ends it"
    );
    Some(Reason::new(ReasonCode::NodeDrained, text, change))
}
