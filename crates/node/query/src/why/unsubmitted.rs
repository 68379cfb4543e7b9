//! What would keep the tasks of a job waiting if it were submitted now.

use std::collections::BTreeMap;

use model::{JobSpec, TaskSpec};
use proto::record::{Batch, Command, Header, SubmitJob, command::Kind};
use state_machine::{Answer, Shape};

use super::answer::ReasonCode;
use super::turn::Turn;
use crate::view::View;

/// The most tasks with different requests that are tried. Each takes a plan.
const PLANS_MAX: usize = 16;

/// For each task, what is in its way beyond the room on each node.
pub(crate) fn obstacles(view: &View, now_ms: u64, job: &JobSpec) -> Vec<Vec<String>> {
    if view.state.sharing().refuses(job, 0).is_some() {
        let of_task = |task: &TaskSpec| {
            let alone = JobSpec {
                owner: job.owner.clone(),
                tasks: vec![task.clone()],
                ..JobSpec::default()
            };
            let refusal = view.state.sharing().refuses(&alone, 0);
            vec![format!(
                "every run would be refused{}",
                refusal.map_or(" for another task".to_owned(), |why| format!(": {why}"))
            )]
        };
        return job.tasks.iter().map(of_task).collect();
    }
    let mut tried: BTreeMap<(Shape, u64), Vec<String>> = BTreeMap::new();
    let of_task = |task: &TaskSpec| {
        let shape = Shape { unmet_needs: view.state.unmet_needs_of(task), ..Shape::of(job, task) };
        let key = (shape, state_machine::queue::timeout_ms(task));
        if task.is_gate() || tried.len() == PLANS_MAX && !tried.contains_key(&key) {
            return Vec::new();
        }
        tried
            .entry(key)
            .or_insert_with(|| alone(view, now_ms, job, task).unwrap_or_default())
            .clone()
    };
    job.tasks.iter().map(of_task).collect()
}

/// The task for the planner, with all that a fault of a node can concern.
fn with_needs(task: &TaskSpec) -> TaskSpec {
    let mut copy = task.for_placement();
    copy.command = task.command.iter().take(1).cloned().collect();
    copy.cwd.clone_from(&task.cwd);
    copy.process.output.clone_from(&task.process.output);
    copy.container.clone_from(&task.container);
    copy.files.has_directory = task.files.has_directory;
    copy
}

/// Submits one element of a task to a copy of the state, and asks the planner.
fn alone(view: &View, now_ms: u64, job: &JobSpec, task: &TaskSpec) -> Option<Vec<String>> {
    let array = if task.gang.is_some() { task.array } else { None };
    let tasks = vec![TaskSpec { name: task.name.clone(), array, ..with_needs(task) }];
    let job =
        JobSpec { name: job.name.clone(), owner: job.owner.clone(), tasks, ..JobSpec::default() };
    let submit =
        Kind::SubmitJob(SubmitJob { job: proto::encode_job(&job), ..SubmitJob::default() });

    let mut view = view.clone();
    let header = Some(Header {
        level: view.state.level(),
        incarnation: view.state.cluster()?.incarnation.into(),
        time_ms: now_ms,
        ..Header::default()
    });
    let batch = Batch { header, commands: vec![Command { kind: Some(submit) }] };
    let id = match view.state.apply(view.state.applied() + 1, (0, 0), &batch).answers.pop()? {
        Answer::Submitted { run, .. } => run,
        Answer::Refused(refusal) => {
            return Some(vec![format!("a run would be refused now: {refusal}")]);
        }
        _ => return None,
    };

    let plan = crate::sharing::plan(&view, now_ms);
    let run = view.state.run(id)?;
    let mut picks = plan.places.iter().flat_map(|place| &place.picks);
    if picks.any(|pick| pick.run == id.0) || plan.gangs.iter().any(|gang| gang.run == id.0) {
        return None;
    }

    let reasons = Turn::new(&view, now_ms, &plan, &run, (id, 0)).reasons().into_iter();
    let obstacles = reasons.filter(|reason| reason.code != ReasonCode::Next);
    Some(obstacles.map(|reason| reason.text).collect())
}
