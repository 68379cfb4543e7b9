//! Finds a success that a rerun keeps, although a rollback or a cleanup may have undone it.
//!
//! What such a task has done is unknown, and many only notify, so this is no reason to refuse the rerun.

use model::{JobSpec, RangeSet, Rule, TaskPosition, TaskSpec, TaskState, Topology};

use super::FinalStates;

/// A task that may have undone the work of another.
#[derive(Debug)]
pub struct Undone {
    /// The name of the task whose success is kept.
    pub kept: String,
    /// The name of the task that may have undone it.
    pub by: String,
}

/// A task of the old run that also runs after a failure.
pub(super) struct Cleanup<'a> {
    position: usize,
    name: &'a str,
    /// How many of its elements have succeeded.
    successes: u64,
}

/// The tasks of the old run that are in `finally` or have a rule for failures.
pub(super) fn cleanups<'a>(old: &'a JobSpec, ends: &[FinalStates]) -> Vec<Cleanup<'a>> {
    let mut found = Vec::new();
    for (position, (task, ends)) in old.tasks.iter().zip(ends).enumerate() {
        if runs_after_failure(task) {
            let successes = ends.choose(&task.ordinals(None), &[TaskState::Succeeded]).len();
            found.push(Cleanup { position, name: &task.name, successes });
        }
    }
    found
}

fn runs_after_failure(task: &TaskSpec) -> bool {
    let rules = [Rule::AnyFailed, Rule::AllFailed, Rule::AllDone, Rule::Always];
    task.graph.is_finally || rules.contains(&task.graph.rule)
}

/// A cleanup that has succeeded and is decided anew, with the last kept task that the rerun builds on.
pub(super) fn find(
    cleanups: &[Cleanup<'_>],
    spec: &JobSpec,
    topology: Option<&Topology>,
    repeated: &[RangeSet],
    kept_successes: &[RangeSet],
) -> Option<Undone> {
    let topology = topology?;
    let kept_count = |position: usize| kept_successes.get(position).map_or(0, RangeSet::len);
    let by = cleanups.iter().find(|cleanup| cleanup.successes > kept_count(cleanup.position))?;

    let is_built_on = |task: TaskPosition| {
        topology.children(task).iter().any(|child| !repeated[child.task as usize].is_empty())
    };
    let kept = topology.in_order().into_iter().filter(|task| {
        let at = *task as usize;
        kept_count(at) > 0 && at != by.position && !spec.tasks[at].is_gate()
    });
    let kept = kept.max_by_key(|task| is_built_on(*task))?;
    Some(Undone { kept: spec.tasks[kept as usize].name.clone(), by: by.name.to_owned() })
}
