//! Which limits of a task a node would not enforce, and why.

use std::collections::BTreeMap;

use model::{Controllers, JobSpec, NodeId, TaskSpec};
use state_machine::{Demand, Room};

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

/// Why that is so, to be appended to a sentence.
pub(crate) fn reason(view: &View, node: NodeId, task: &TaskSpec) -> String {
    let why = view.connections.get(&node).map(|connection| {
        let engine = connection.enforcement.engine.as_ref();
        let engine = engine.filter(|_| !task.container.image.is_empty());
        engine.map_or(&connection.enforcement.reason, |engine| &engine.reason)
    });
    why.filter(|why| !why.is_empty()).map(|why| format!(": {why}")).unwrap_or_default()
}

/// A warning for each group of nodes that may run tasks of a job without some of their limits.
pub fn warnings(view: &View, job: &JobSpec) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<&str>>::new();
    for node in view.state.nodes().values().filter(|node| node.takes_work()) {
        let limits = view.limits(node.id);
        if limits.enforced == Controllers::ALL && limits.enforced_by_engine == Controllers::ALL {
            continue;
        }
        let mut dropped = BTreeMap::<bool, (Controllers, &TaskSpec)>::new();
        for task in job.tasks.iter().filter(|task| !task.limits.is_required) {
            let has_image = !task.container.image.is_empty();
            let own = unenforced(view, node.id, task);
            let known = dropped.get(&has_image).map(|(known, _)| *known).unwrap_or_default();
            let fits = || {
                let requirements = task.requirements();
                let demand = Demand::new(job, task, requirements.as_deref());
                Room::empty(node).fit(&demand, 1).is_ok()
            };
            if !known.contains(own) && fits() {
                dropped.insert(has_image, ([known, own].into_iter().collect(), task));
            }
        }
        for (limits, task) in dropped.into_values() {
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
