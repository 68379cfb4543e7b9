//! The past of a cluster as a simulation needs it: what was asked for, when, and how long it ran.

use std::collections::BTreeMap;

use history::{AttemptFact, History};
use model::{RunId, TaskPosition, TaskSpec, Topology};
use proto::api::{PastRun, PastTask, Workload, WorkloadNode};
use proto::job::{Counted, Label};

use super::past;
use crate::view::View;

/// A page ends with the run that brings it to this many elements. A task counts as a hundred.
const PAGE_ELEMENTS: usize = 1_000_000;

/// A page of the runs that were submitted since a time; `from` is 0 for the first.
pub fn workload(view: &View, history: &History, since_ms: u64, from: RunId) -> Workload {
    let mut page = if from.0 == 0 { cluster(view) } else { Workload::default() };
    let first = match from.0 {
        0 => past::first_run(view, history, |head| head.submitted_ms >= since_ms),
        _ => from,
    };
    let mut size = 0;
    page.damaged = past::visit(view, history, first, |run, attempts| {
        if size >= PAGE_ELEMENTS {
            page.next_run = run.id.0;
        } else if run.submitted_ms >= since_ms {
            let tasks = tasks(run, attempts);
            size += tasks.iter().map(|task| 100 + task.ran_ms.len()).sum::<usize>();
            page.runs.push(PastRun {
                owner: run.spec.owner.clone(),
                submitted_ms: run.submitted_ms,
                tasks,
            });
        }
        page.next_run == 0
    });
    page
}

fn cluster(view: &View) -> Workload {
    let nodes =
        view.state.nodes().values().filter(|node| node.takes_work() && node.ecs().is_none());
    let node = |node: &std::sync::Arc<machine::Node>| WorkloadNode {
        name: node.name.clone(),
        capacity: Some(proto::resources(node.capacity, &node.counted)),
        labels: node.labels.clone().into_iter().map(|(key, value)| Label { key, value }).collect(),
    };
    let locks =
        view.state.locks().sizes().map(|(name, amount)| Counted { name: name.to_owned(), amount });
    Workload { nodes: nodes.map(node).collect(), locks: locks.collect(), ..Workload::default() }
}

/// The attempts are ordered by task, element and number.
fn tasks(run: &past::PastRun, attempts: &mut dyn Iterator<Item = AttemptFact>) -> Vec<PastTask> {
    let (mut tasks, mut last): (BTreeMap<TaskPosition, PastTask>, _) = (BTreeMap::new(), None);
    for AttemptFact { task: position, ordinal, outcome, .. } in
        attempts.filter(|one| one.outcome.started_us > 0)
    {
        let spec = &run.spec.tasks[position as usize];
        let new = || PastTask { task: Some((&for_placement(spec)).into()), ..PastTask::default() };
        let task = tasks.entry(position).or_insert_with(new);
        if last.replace((position, ordinal)) != Some((position, ordinal)) {
            task.started_ms.push((outcome.started_us / 1000).saturating_sub(run.submitted_ms));
            task.ran_ms.push(0);
        }
        let ran_ms = outcome.ended_us.saturating_sub(outcome.started_us).div_ceil(1000);
        task.ran_ms.last_mut().into_iter().for_each(|sum| *sum += ran_ms);
    }
    let topology = run.spec.is_graph().then(|| Topology::new(&run.spec).ok()).flatten();
    let positions: Vec<TaskPosition> = tasks.keys().copied().collect();
    for (position, task) in &mut tasks {
        let spec = &run.spec.tasks[*position as usize];
        if spec.gang.is_some() {
            task.started_ms.truncate(1);
            task.ran_ms = Vec::from_iter(task.ran_ms.iter().copied().max());
        }
        let parents =
            topology.iter().flat_map(|topology| topology.parents(*position)).map(|edge| edge.task);
        let before_finally =
            if spec.graph.is_finally { run.spec.main_tasks() as TaskPosition } else { 0 };
        let needs =
            parents.chain(0..before_finally).filter_map(|need| positions.binary_search(&need).ok());
        task.needs = needs.map(|at| at as u32).collect();
    }
    tasks.into_values().collect()
}

/// A task without its command, its variables and all else that the planner does not look at.
fn for_placement(spec: &TaskSpec) -> TaskSpec {
    let nodes = spec.requirements().map(|requirements| requirements.nodes.clone());
    TaskSpec {
        array: spec.array,
        resources: spec.resources,
        counted: spec.counted.clone(),
        locks: spec.locks.clone(),
        priority: spec.priority,
        preemptible: spec.preemptible,
        gang: spec.gang,
        nodes: nodes.into(),
        placement: model::Placement { when_full: model::WhenFull::Wait, ..spec.placement },
        timeout_ms: spec.timeout_ms,
        checkpoint: spec.checkpoint.as_ref().map(|_| Box::default()),
        ..TaskSpec::new(Vec::new())
    }
}
