//! The graph of a run, with the runs below it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use history::History;
use model::{JobSpec, Refused, RunId, TaskPosition, TaskState};
use proto::api::{Child, RunSummary};

use crate::resolve::{Resolved, resolve};
use crate::runs::{children, counts, summary};
use crate::view::View;

/// The most runs in one answer.
const RUNS_MAX: usize = 1_000;
/// No further run is added once the answer has this many tasks.
const TASKS_MAX: usize = 100_000;

/// One run of a tree.
#[derive(Clone, Debug)]
pub struct RunGraph {
    /// Its summary.
    pub summary: RunSummary,
    /// Its job.
    pub spec: Arc<JobSpec>,
    /// The number of elements by state, for each task.
    pub counts: Vec<BTreeMap<TaskState, u64>>,
    /// The tasks that wait for nothing but a person.
    pub awaiting_approval: Vec<TaskPosition>,
    /// The runs that its tasks have submitted.
    pub children: Vec<Child>,
}

/// The run that `id` names, and then its descendants, level by level, as far as they are still known
/// and the answer has room.
pub fn graph(view: &View, history: &History, id: &str) -> Result<Vec<RunGraph>, Refused> {
    let root = of_run(view, history, &resolve(view, history, id)?);
    let mut next: VecDeque<RunId> = root.children.iter().map(|child| RunId(child.run)).collect();
    let mut tasks = root.counts.len();
    let mut runs = vec![root];

    for _ in 1..RUNS_MAX {
        if tasks >= TASKS_MAX {
            break;
        }
        let Some(run) = next.pop_front() else { break };
        let Ok(resolved) = resolve(view, history, &run.to_string()) else { continue };
        let graph = of_run(view, history, &resolved);
        next.extend(graph.children.iter().map(|child| RunId(child.run)));
        tasks += graph.counts.len();
        runs.push(graph);
    }
    Ok(runs)
}

fn of_run(view: &View, history: &History, resolved: &Resolved) -> RunGraph {
    let run = view.state.run(resolved.run);
    let tasks = 0..resolved.spec.tasks.len() as TaskPosition;
    RunGraph {
        summary: summary(view, resolved),
        spec: resolved.spec.clone(),
        counts: counts(view, resolved),
        awaiting_approval: tasks
            .filter(|task| run.as_ref().is_some_and(|run| run.awaits_approval(*task)))
            .collect(),
        children: children(view, history, resolved),
    }
}
