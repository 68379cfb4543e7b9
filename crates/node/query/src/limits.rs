//! Which limits of a task a node would not enforce, and why.

use std::collections::BTreeMap;

use model::{Controllers, JobSpec, NodeId, TaskSpec};
use state_machine::{Demand, Node, Room};

use crate::view::View;

/// The most warnings about one job.
const WARNINGS_MAX: usize = 10;
/// The most nodes that one of them names.
const NAMES_MAX: usize = 3;

/// The limits of a task that a node would not enforce.
pub(crate) fn unenforced(view: &View, node: NodeId, task: &TaskSpec) -> Controllers {
    let enforced = view.limits(node).enforced_for(!task.container.image.is_empty());
    task.limits.controllers().without(enforced)
}

/// Why a node would not enforce limits of a task, as the end of a sentence; empty if unknown.
pub(crate) fn reason(view: &View, node: NodeId, task: &TaskSpec) -> String {
    let Some(connection) = view.connections.get(&node) else { return String::new() };
    let why = match &connection.enforcement.engine {
        Some(engine) if !task.container.image.is_empty() => &engine.reason,
        _ => &connection.enforcement.reason,
    };
    if why.is_empty() { String::new() } else { format!(": {why}") }
}

/// A warning for each group of nodes that may run tasks of a job without some of their limits.
pub fn warnings(view: &View, job: &JobSpec) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<&str>>::new();
    for node in view.state.nodes().values().filter(|node| node.takes_work()) {
        let limits = view.limits(node.id);
        if limits.enforced == Controllers::ALL && limits.enforced_by_engine == Controllers::ALL {
            continue;
        }
        for (limits, task) in unenforced_of_job(view, node, job) {
            groups.entry((limits, reason(view, node.id, task))).or_default().push(&node.name);
        }
    }

    let warning = |((limits, why), names): ((Controllers, String), Vec<&str>)| {
        let nodes = match names.len() {
            1 => format!("node {}", names[0]),
            ..=NAMES_MAX => format!("nodes {}", names.join(", ")),
            all => format!("nodes {} and {} more", names[..NAMES_MAX].join(", "), all - NAMES_MAX),
        };
        format!("limits of {limits} are not enforced on {nodes}{why}")
    };
    groups.into_iter().take(WARNINGS_MAX).map(warning).collect()
}

/// The limits of a job that a node would not enforce, separately for processes and for containers,
/// each with one of the tasks that have them.
fn unenforced_of_job<'a>(
    view: &View,
    node: &Node,
    job: &'a JobSpec,
) -> Vec<(Controllers, &'a TaskSpec)> {
    let mut dropped = BTreeMap::<bool, (Controllers, &TaskSpec)>::new();
    for task in job.tasks.iter().filter(|task| !task.limits.is_required) {
        let has_image = !task.container.image.is_empty();
        let of_task = unenforced(view, node.id, task);
        let known = dropped.get(&has_image).map(|(known, _)| *known).unwrap_or_default();
        if known.contains(of_task) {
            continue;
        }

        let requirements = task.requirements();
        let demand = Demand::new(job, task, requirements.as_deref());
        if Room::empty(node).fit(&demand, 1).is_ok() {
            dropped.insert(has_image, ([known, of_task].into_iter().collect(), task));
        }
    }
    dropped.into_values().collect()
}
