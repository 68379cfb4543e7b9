//! Finds the work for which the cluster has no node, however long it waits.
//!
//! A node that is only lost, drained or degraded still counts here, since it is expected back. Only
//! [`runs`] limits the wait for that.

use std::collections::{BTreeMap, BTreeSet};

use model::{JobId, JobSpec, NodeId, RunId, TaskSpec};
use state_machine::{Demand, Misfit, Node, Room, Run, Shape, State};

/// How many of the oldest tasks of a shape are read. The leader asks every few seconds.
const TASKS_PER_SHAPE_MAX: usize = 100;

/// What keeps a run from starting until somebody acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// The nodes would not take a task, even if they were empty.
    Nodes,
    /// The owner's quota would not allow a task, even if nothing else of theirs ran.
    Quota,
    /// A webhook or a watch has started it, and this run, which seems to hang, has its turn or its lock.
    Turn(RunId),
}

/// Runs with a task that was ready by `by_ms`, and that no end of other work would let start. A node that still took
/// work after `by_ms` is expected back, so that its reboot strands no run that has long waited for room.
///
/// Triggered runs that wait behind a hung one are among them too.
pub fn runs(state: &State, by_ms: u64) -> BTreeMap<RunId, Lack> {
    let is_overdue = |&&(id, task): &&(RunId, model::TaskPosition)| {
        let ready_ms = state.run(id).and_then(|run| run.ready_ms(task));
        ready_ms.is_some_and(|ready_ms| ready_ms <= by_ms)
    };

    let behind = crate::hung::runs_behind(state, by_ms).into_iter();
    let mut runs = BTreeMap::from_iter(behind.map(|(id, hung)| (id, Lack::Turn(hung))));
    for (shape, tasks) in state.queue().shapes() {
        let Some(lack) = lack_of(state, shape, by_ms) else { continue };
        let oldest = tasks.by_age().keys().take(TASKS_PER_SHAPE_MAX);
        runs.extend(oldest.filter(is_overdue).map(|(id, _)| (*id, lack)));
    }
    runs
}

fn lack_of(state: &State, shape: &Shape, by_ms: u64) -> Option<Lack> {
    let demand = Demand::of(shape);
    let quota = state.sharing().quota(&shape.owner);
    if quota.is_some_and(|quota| quota.check_alone(&demand.amounts(), shape.at_once()).is_err()) {
        return Some(Lack::Quota);
    }
    // A task on each node has its own limit for nodes that are absent.
    if shape.each_node.is_some() || crate::pools::suitable(state, demand).next().is_some() {
        return None;
    }

    let is_available = |node: &&Node| {
        node.takes_work()
            || node.unavailable_since_ms > by_ms
            || (demand.allows_drained() && node.is_only_drained())
    };
    let mut missing = shape.at_once().max(1);
    for node in state.nodes().values().map(|node| &**node).filter(is_available) {
        missing = missing.saturating_sub(Room::empty(node).fit(&demand, missing).unwrap_or(0));
        if missing == 0 {
            return None;
        }
    }
    Some(Lack::Nodes)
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
