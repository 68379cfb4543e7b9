//! Explains elements that have resources on a node but have not started for long.
//!
//! Resources do not include open files and processes. A node that runs out of those starts nothing
//! until another task ends, and waiting elements must not be counted as running.

use model::{NodeId, TaskPosition, text};
use state_machine::ActiveAttempt;

use super::answer::{Reason, ReasonCode};
use super::context::Context;
use crate::view::View;

/// A start takes moments and is reported within 200 ms, so after this time it is overdue.
const OVERDUE_MS: u64 = 2_000;

impl View {
    /// The number of elements with resources on the node that should have started by now.
    pub fn overdue(&self, node: NodeId, now_ms: u64) -> u64 {
        let assigned = self.state.node(node).into_iter().flat_map(|node| node.assigned.values());
        let allocated = assigned.filter(|assigned| !assigned.prefetched);
        let lives = allocated.filter_map(|at| {
            let run = self.state.run(at.run)?;
            run.tasks[at.task as usize].live.get(&at.ordinal).map(|live| is_overdue(live, now_ms))
        });
        lives.filter(|overdue| *overdue).count() as u64
    }
}

fn is_overdue(live: &ActiveAttempt, now_ms: u64) -> bool {
    live.started_us == 0 && live.placed_ms.saturating_add(OVERDUE_MS) < now_ms
}

/// Explains why an element has not started although its node responds and has allocated its
/// resources.
pub(super) fn starting(
    context: &Context<'_>,
    task: TaskPosition,
    live: &ActiveAttempt,
    name: &str,
) -> Reason {
    let now_ms = context.conditions.now_ms;
    if !is_overdue(live, now_ms) {
        return Reason::new(
            ReasonCode::Starting,
            format!("it is placed on node {name}, which has not reported its start yet"),
            "none needed: it starts within moments, or the node reports an error",
        );
    }

    let waited = text::duration_ms(now_ms.saturating_sub(live.placed_ms));
    if let Some(connection) = context.view.connections.get(&live.node)
        && connection.condition.is_degraded()
    {
        let why = &connection.condition;
        return Reason::new(
            ReasonCode::Starting,
            format!(
                "it is placed on node {name}, which has not started it for {waited} and is degraded: {why}"
            ),
            "the node recovers, or is restarted",
        );
    }

    if let Some(reason) = waits_for_image(context, task, name) {
        return reason;
    }

    let node = context.view.state.node(live.node);
    let allocated = node.map_or(0, |node| node.running());
    let run = allocated.saturating_sub(context.view.overdue(live.node, now_ms));
    if run < context.view.limits(live.node).tasks_max {
        return Reason::new(
            ReasonCode::Starting,
            format!("it is placed on node {name}, where its program has not started for {waited}"),
            "its program and its working directory become readable; one may be on a file server that does not answer, or the node itself may hang",
        );
    }

    let text = format!(
        "it is placed on node {name}, which has not started it for {waited}: the node may have reached its limit of open files or processes (running tasks: {run})"
    );
    let change = "a task on that node ends; with higher limits (`ulimit -Hn`, `ulimit -u`, `pids.max`) the node runs more at once; or the file server of its program or directory answers again";
    Reason::new(ReasonCode::Starting, text, change)
}

/// The reason for a task whose image is not resolved yet.
fn waits_for_image(context: &Context<'_>, task: TaskPosition, name: &str) -> Option<Reason> {
    let spec = context.spec(task);
    let image = &spec.container.image;
    let pins_images = context.view.state.pins_images();
    if image.is_empty() || !pins_images || context.resolved.spec.pinned_image(task).is_some() {
        return None;
    }

    let first = if spec.files.has_directory { "provides the files of the task, " } else { "" };
    Some(Reason::new(
        ReasonCode::Starting,
        format!("it waits on node {name} until the cluster knows which image `{image}` stands for"),
        format!(
            "a node {first}finds the image in its engine, and the cluster records it for all attempts of the task"
        ),
    ))
}
