//! Gives tasks the umask of the caller, as `sbatch` does.
//!
//! An image and a processor have a mask of their own. A task that asks for one is kept from them, but the caller has
//! not asked.

use client::Client;
use model::{JobSpec, NodeState, Resources, Runner, TaskSpec};
use proto::api::{ListNodesRequest, NodeStatus};
use proto::foreign::{self, Takes};

/// The mask of a task that has none.
const USUAL: u32 = 0o022;

/// Sets the mask of each task that has none, and that runs where one can be set.
pub(crate) async fn pass_on(client: &mut Client, job: &mut JobSpec) {
    let mask = client::own_umask();
    if mask == USUAL {
        return;
    }

    // If the nodes cannot be listed, the submission reports why.
    let nodes = client.rpc.list_nodes(ListNodesRequest {}).await;
    let nodes = nodes.map(|answer| answer.into_inner().nodes).unwrap_or_default();
    let (processors, machines): (Vec<_>, Vec<_>) =
        nodes.into_iter().partition(|node| node.processor.is_some());
    let is_private = mask & !USUAL != 0;

    for at in 0..job.tasks.len() {
        let task = &job.tasks[at];
        let is_process = task.runner == Runner::Process && !task.is_gate();
        if !is_process || task.process.umask.is_some() || !task.container.image.is_empty() {
            continue;
        }

        // Private files matter more than the additional room of a processor.
        let may_go_to_processor = processors.iter().any(|node| processor_takes(node, job, task));
        if !may_go_to_processor || (is_private && machines.iter().any(|node| fits(node, task))) {
            job.tasks[at].process.umask = Some(mask);
        }
    }
}

fn processor_takes(node: &NodeStatus, job: &JobSpec, task: &TaskSpec) -> bool {
    let Some(remote) = node.processor.as_ref().map(|processor| processor.remote()) else {
        return false;
    };
    is_selected(node, task)
        && remote.capabilities.contains(foreign::needs(job, task))
        && (remote.takes != Takes::IfAsked || task.nodes.get().is_some())
}

/// Whether the task can run on this machine, once that has room.
fn fits(node: &NodeStatus, task: &TaskSpec) -> bool {
    let capacity = node.capacity.as_ref().map(Resources::from);
    let is_large_enough = capacity.is_some_and(|capacity| capacity.covers(task.resources));
    node.state == NodeState::Ready && is_large_enough && is_selected(node, task)
}

fn is_selected(node: &NodeStatus, task: &TaskSpec) -> bool {
    let names = &task.nodes.names;
    let labels = node.labels.clone().into_iter().collect();
    (names.is_empty() || names.contains(&node.name) || names.contains(&node.id))
        && task.nodes.constraints.iter().all(|constraint| constraint.is_met(&labels))
}
