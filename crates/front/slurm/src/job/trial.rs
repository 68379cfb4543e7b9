//! `sbatch --test-only`: where a job could run, without submitting it.

use client::Client;
use client::failure::Failure;
use model::{Counted, JobSpec, NodeState};
use proto::api::NodeStatus;

use crate::command::Context;
use crate::forms::time;
use crate::partitions;

/// The line that `sbatch --test-only` prints. The start is `Unknown` unless the job has room now.
pub(crate) async fn describe(
    client: &mut Client,
    context: &Context,
    job: &JobSpec,
) -> Result<String, Failure> {
    super::check(job)?;
    let task = &job.tasks[0];
    let now_ms = system::now_ms();
    let start_ms = now_ms.max(job.graph.earliest_start_ms(now_ms));
    let ends_by = |at_ms| task.timeout_ms > 0 && start_ms + task.timeout_ms <= at_ms;
    let has_room = |node: &NodeStatus| {
        node.state.parse() == Ok(NodeState::Ready)
            && node.planned_drain.as_ref().is_none_or(|drain| ends_by(drain.at_ms))
            && fits(task, node, &node.reserved.clone().unwrap_or_default())
    };

    let mut nodes = partitions::nodes(client).await?;
    nodes.retain(|node| {
        crate::partitions::is_suitable(node, &task.nodes) && fits(task, node, &Default::default())
    });
    nodes.sort_by_key(|node| !has_room(node));
    let count = task.at_once();
    let nodes = nodes.get(..count as usize).ok_or_else(|| {
        Failure::new("allocation failure: Requested node configuration is not available")
    })?;

    let start_ms = if nodes.iter().all(has_room) { start_ms } else { 0 };
    Ok(format!(
        "Job 0 to start at {} using {} processors on nodes {} in partition {}",
        time::shown(start_ms, &context.zone),
        count * task.resources.cpu_milli / 1_000,
        nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(","),
        partitions::of(&nodes[0]),
    ))
}

/// Whether the node's capacity holds the task in addition to `reserved`.
fn fits(task: &model::TaskSpec, node: &NodeStatus, reserved: &proto::job::Resources) -> bool {
    let capacity = node.capacity.clone().unwrap_or_default();
    let counted = Counted::from(&capacity);
    let taken = Counted::from(reserved);
    capacity.cpu_milli >= reserved.cpu_milli + task.resources.cpu_milli
        && capacity.memory_bytes >= reserved.memory_bytes + task.resources.memory_bytes
        && task.counted.iter().all(|(name, amount)| counted.get(name) >= taken.get(name) + amount)
}
