//! Every-node tasks reach all their nodes, only as many at once as they may, and hold up no schedule.

use model::{RunId, TaskSpec, Trigger};
use state_machine::{Event, Node, TaskRun};

use super::room::{self, Need};
use crate::Fault;
use crate::cluster::Cluster;

pub(super) fn check(cluster: &Cluster) -> Result<(), Fault> {
    for (id, run) in cluster.state().runs().iter() {
        for (spec, task) in run.spec.tasks.iter().zip(run.tasks.iter()) {
            let Some(each) = &spec.each_node else { continue };
            if each.parallel_max > 0 && used_slots(task) > each.parallel_max as usize {
                return Err(format!("too many nodes at once: run {id} goes on before a retry"));
            }

            let is_created =
                |event: &Event| matches!(event, Event::RunCreated { run } if *run == id);
            let is_new = run.rerun_of.is_none() && cluster.events.iter().any(is_created);
            if is_new && (spec.indices().count() as usize) < selected_count(cluster, spec) {
                return Err(format!("node left out: run {id} has too few elements"));
            }
        }
    }
    Ok(())
}

/// The number of elements that are placed, or have failed and wait for a retry.
fn used_slots(task: &TaskRun) -> usize {
    task.live.len() + task.retry_state.values().filter(|retry| retry.failures > 0).count()
}

/// The number of the cluster's own machines that a task selects.
fn selected_count(cluster: &Cluster, spec: &TaskSpec) -> usize {
    let required = spec.requirements().unwrap_or_default();
    let is_own = |node: &Node| !node.has_driver() && !node.labels.contains_key(model::pool::LABEL);
    let nodes = cluster.state().nodes().values();
    nodes.filter(|node| is_own(node) && room::selects(&required, node)).count()
}

/// The runs whose schedule is due, and which wait for nothing but nodes that take no work.
pub(crate) fn runs_that_must_make_way(cluster: &Cluster) -> Vec<RunId> {
    let state = cluster.state();
    let is_unavailable = |need: &Need| {
        let is_open = |node: &Node| node.takes_work() || node.is_only_drained();
        let mut available = state
            .nodes()
            .values()
            .filter(|node| is_open(node) && !need.is_drained_from(cluster, node));
        need.spec().each_node.is_some()
            && !available.any(|node| need.is_bound_to(node) && !need.is_kept_from(node))
    };
    let is_stuck = |id: &RunId| {
        let Some(run) = state.run(*id) else { return false };
        let stuck = Need::all_of(state, *id, 0).into_iter().filter(is_unavailable).count() as u64;
        run.held.is_none()
            && stuck > 0
            && stuck == run.tasks.iter().map(TaskRun::unfinished).sum::<u64>()
    };

    let due = state.jobs().due(cluster.now_ms).map(|(_, job, position)| &job.schedules[position]);
    let active = due.filter(|one| one.paused.is_none()).flat_map(|one| one.active.iter());
    let of_ticks = active.filter(|(_, tick)| tick.trigger == Trigger::Schedule);
    of_ticks.map(|(id, _)| *id).filter(is_stuck).collect()
}

pub(crate) fn check_made_way(cluster: &Cluster, runs: &[RunId]) -> Result<(), Fault> {
    match runs.iter().find(|id| !Need::all_of(cluster.state(), **id, 0).is_empty()) {
        Some(id) => Err(format!("schedule held up: run {id} still waits for an unavailable node")),
        None => Ok(()),
    }
}
