//! Finds the work for which the cluster has no node, however long it waits.
//!
//! A node that is only lost, drained or degraded still counts here, since it is expected back. Only
//! [`unattended`] does not wait for that.

use std::collections::{BTreeMap, BTreeSet};

use model::{Actor, JobId, JobSpec, NodeId, RunId, TaskSpec};
use state_machine::{Demand, Misfit, Node, Room, Run, State};

/// How many of the oldest tasks of a shape are read. The leader asks every few seconds.
const TASKS_PER_SHAPE_MAX: usize = 100;

/// Runs that a trigger or an alert has started, with a task that was ready by `ready_by_ms` and that no node would
/// take now, even if it were empty. Nobody watches those, and no later tick is missed for them.
pub fn unattended(state: &State, ready_by_ms: u64) -> BTreeSet<RunId> {
    let is_overdue = |&&(id, task): &&(RunId, model::TaskPosition)| {
        state.run(id).is_some_and(|run| {
            matches!(Actor::parse(&run.spec.actor), Actor::Schedule | Actor::Watch | Actor::Webhook)
                && run.spec.source.as_ref().is_none_or(|source| source.tick_ms == 0)
                && run.ready_ms(task).is_some_and(|ready_ms| ready_ms <= ready_by_ms)
        })
    };

    let mut runs = BTreeSet::new();
    // A task on each node has its own limit for nodes that are absent.
    for (shape, tasks) in state.queue().shapes().filter(|(shape, _)| shape.each_node.is_none()) {
        let demand = Demand::of(shape);
        let takes_it = |node: &Node| {
            (node.takes_work() || (demand.allows_drained() && node.is_only_drained()))
                && Room::empty(node).fit(&demand, 1).is_ok()
        };
        if !state.nodes().values().map(|node| &**node).any(takes_it)
            && crate::pools::suitable(state, demand).next().is_none()
        {
            let oldest = tasks.by_age().keys().take(TASKS_PER_SHAPE_MAX);
            runs.extend(oldest.filter(is_overdue).map(|(id, _)| *id));
        }
    }
    runs
}

/// The registered jobs that are pinned to nodes which are not in the cluster, by the names that they use for those.
pub fn orphaned_jobs(state: &State) -> BTreeMap<String, BTreeSet<JobId>> {
    orphaned_among(state, state.nodes().values().map(|node| &**node))
}

/// The registered jobs that the removal of a node orphans. The state may still have that node.
pub fn orphaned_by(state: &State, removed: NodeId, name: &str) -> BTreeSet<JobId> {
    let others = state.nodes().values().filter(|node| node.id != removed);
    let by_name = orphaned_among(state, others.map(|node| &**node)).into_iter();
    let of_node = by_name.filter(|(used, _)| used == name || used.parse() == Ok(removed));
    of_node.flat_map(|(_, jobs)| jobs).collect()
}

fn orphaned_among<'a>(
    state: &State,
    nodes: impl Iterator<Item = &'a Node>,
) -> BTreeMap<String, BTreeSet<JobId>> {
    let (names, ids): (BTreeSet<&str>, BTreeSet<NodeId>) =
        nodes.map(|node| (node.name.as_str(), node.id)).unzip();
    let is_known =
        |name: &str| names.contains(name) || name.parse().is_ok_and(|id| ids.contains(&id));

    let mut orphaned = BTreeMap::<String, BTreeSet<JobId>>::new();
    for (id, job) in state.jobs().iter().filter(|(_, job)| job.current().names_nodes) {
        for task in &job.current().definition().job.tasks {
            let missing = Vec::from_iter(task.nodes.names.iter().filter(|name| !is_known(name)));
            let needs_all = task.each_node.as_ref().is_some_and(|each| !each.allow_absent);
            if !needs_all && missing.len() < task.nodes.names.len() {
                continue;
            }
            for name in missing {
                orphaned.entry(name.clone()).or_default().insert(id.clone());
            }
        }
    }
    orphaned
}

/// Whether a run has a queued task that is too large for all nodes and pools, or whose constraints none meets.
pub fn fits_nowhere(state: &State, run: &Run) -> bool {
    let mut tasks = run.spec.tasks.iter().zip(run.tasks.iter());
    tasks.any(|(spec, task)| {
        !task.queued.is_empty() && spec.each_node.is_none() && is_unfit(state, &run.spec, spec)
    })
}

fn is_unfit(state: &State, job: &JobSpec, task: &TaskSpec) -> bool {
    let requirements = task.requirements();
    let demand = Demand::new(job, task, requirements.as_deref());
    let names = &task.nodes.names;
    let is_candidate =
        |node: &&Node| names.is_empty() || names.iter().any(|name| node.is_named(name));
    let never_fits = |node: &Node| {
        matches!(
            Room::empty(node).fit(&demand, 1),
            Err(Misfit::Constraint(_)
                | Misfit::NotAsked
                | Misfit::Unsupported(_)
                | Misfit::TooSmall
                | Misfit::TooSmallForHeadroom
                | Misfit::TooFew(_)
                // On an empty node, only a drained GPU is in use.
                | Misfit::InUse(_))
        )
    };

    // Without any candidate the job is orphaned, which says more.
    let mut candidates = state.nodes().values().map(|node| &**node).filter(is_candidate).peekable();
    candidates.peek().is_some()
        && candidates.all(never_fits)
        && crate::pools::suitable(state, demand).next().is_none()
}
