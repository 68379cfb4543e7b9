//! Explains that a task avoids a node, and that the failures of a run are concentrated on one.

use model::{TaskSpec, TaskState, text};
use state_machine::Node;

use super::answer::{Reason, ReasonCode, Why};
use super::context::Context;

/// The reason for a node that the task avoids. `name` is what to call the node.
pub(super) fn avoided(
    context: &Context<'_>,
    name: &str,
    node: &Node,
    task: &TaskSpec,
) -> Option<Reason> {
    let state = &context.view.state;
    let specs = &context.resolved.spec.tasks;
    let mut tasks = state.tasks_with_suspects(context.resolved.run);
    let position = tasks.find(|position| specs[*position as usize].name == task.name)?;
    // A retry with more memory avoids no node.
    if specs[position as usize].resources != task.resources {
        return None;
    }
    let (failures, until_ms) = state.avoids((context.resolved.run, position), node.id)?;

    let left_ms = until_ms.saturating_sub(context.conditions.now_ms).next_multiple_of(1000);
    let reason = Reason::new(
        ReasonCode::NodeAvoided,
        format!("node {name} is avoided: the task has failed there {failures} times in a row"),
        format!(
            "the node is tried again in {}, or as soon as no other node suits the task",
            text::duration_ms(left_ms)
        ),
    );
    Some(Reason { until_ms, ..reason })
}

/// Adds the site of the run's failures to the first group of failed elements, or else to the first group.
pub(super) fn add_site(context: &Context<'_>, answers: &mut [Why]) {
    let Context { view, history, resolved, .. } = context;
    let Some(site) = crate::runs::failure_site(view, history, resolved) else { return };
    let failed = [TaskState::Failed, TaskState::TimedOut, TaskState::Dead];
    let position = answers.iter().position(|group| failed.contains(&group.state));
    let Some(group) = answers.get_mut(position.unwrap_or(0)) else { return };

    let drain = format!("windlass node drain {}", site.node);
    let hint = match site.gpu {
        Some(gpu) => format!("check that GPU; `{drain} --gpu {gpu}` takes it out of service"),
        None => {
            format!(
                "check that node's mounts and programs; `{drain}` takes the node out of service"
            )
        }
    };
    let reason = Reason::new(ReasonCode::FailureSite, format!("in this run, {}", site.text), hint);
    group.reasons.push(Reason { node: site.node, ..reason });
}
