//! Works out for each task what a rerun repeats and what it carries over.

mod approvals;
mod array_id;
mod changed;
mod checkpoints;
mod images;
mod overtaken;
mod params;
mod past;
mod undone;

pub use changed::is_removed;
use history::History;
use model::{ItemList, JobGraph, JobSpec, RangeSet, Refused, TaskPosition, TaskState, Topology};
pub(crate) use past::{FinalStates, Past};
use proto::record;
use state_machine::TaskResults;
pub use undone::Undone;

use crate::Resolved;

/// A rerun.
#[derive(Debug)]
pub struct Plan {
    /// Its job.
    pub spec: JobSpec,
    /// What it repeats, and what it carries over.
    pub rerun: record::Rerun,
    /// The tasks that are different in its job, and of which nothing is repeated.
    pub changed_but_kept: Vec<String>,
    /// A success that it keeps, although the old run may have undone it.
    pub undone: Option<Undone>,
    /// For each task, the elements whose success it carries over.
    kept_successes: Vec<RangeSet>,
}

/// Plans a rerun, with another job if one is given; `None` if no selected element ended in one of
/// `states`. It reads history, which may take long.
pub fn plan(
    history: &History,
    resolved: &Resolved,
    states: &[TaskState],
    other: Option<JobSpec>,
) -> Result<Option<Plan>, Refused> {
    let past = &Past::new(history);
    let tasks = 0..resolved.spec.tasks.len() as TaskPosition;
    let mut ends =
        tasks.map(|task| past.final_states(resolved, task)).collect::<Result<Vec<_>, _>>()?;
    let mut repeated = vec![RangeSet::new(); ends.len()];
    for (task, selected) in &resolved.tasks {
        repeated[*task as usize] = ends[*task as usize].choose(selected, states);
    }
    if repeated.iter().all(RangeSet::is_empty) {
        return Ok(None);
    }

    // Another job may not fit the checkpoints, and a rerun of everything is the way to start anew.
    let resumes = other.is_none() && !states.is_empty();
    let mut spec = match other {
        Some(mut other) => {
            repeated = changed::align(&resolved.spec, &mut other, repeated)?;
            ends.resize_with(repeated.len(), FinalStates::default);
            other
        }
        None => JobSpec::clone(&resolved.spec),
    };

    // The new run gets the default timeout that the quota has now.
    for task in spec.tasks.iter_mut().filter(|task| task.has_default_timeout) {
        task.timeout_ms = 0;
        task.has_default_timeout = false;
    }

    // A person asks for the rerun now, so it has no parent. `rerun_after` finds the runs that it waits for.
    spec.graph = JobGraph {
        after: Vec::new(),
        parent: None,
        not_before_ms: 0,
        start_delay_ms: 0,
        starts_held: false,
        in_order: false,
        ..JobGraph::clone(&spec.graph)
    }
    .into();

    // A gang is only repeated as a whole.
    for (task, ordinals) in spec.tasks.iter().zip(&mut repeated) {
        if task.gang.is_some() && !ordinals.is_empty() {
            *ordinals = task.ordinals(None);
        }
    }
    let topology = if spec.is_graph() { Topology::new(&spec).ok() } else { None };
    if let Some(topology) = &topology {
        add_downstream(&mut spec, topology, &mut repeated);
        if !approvals::ask_again(&mut spec, topology, &mut repeated) {
            add_downstream(&mut spec, topology, &mut repeated);
        }
    }

    params::check(resolved.run, &resolved.spec, &spec, &repeated)?;
    images::carry_over(&resolved.spec, &mut spec, topology.as_ref(), &repeated);

    let cleanups = undone::cleanups(&resolved.spec, &ends);
    let mut tasks = Vec::new();
    let mut kept_successes = Vec::new();
    for ((ends, of_task), task) in ends.into_iter().zip(&repeated).zip(0..) {
        let mut resumed = RangeSet::new();
        if resumes {
            let unsuccessful = ends.choose(of_task, TaskState::UNSUCCESSFUL);
            resumed =
                checkpoints::resumable(&spec, topology.as_ref(), &repeated, task, &unsuccessful);
        }
        let is_whole = of_task.len() == u64::from(spec.tasks[task as usize].indices().count());
        let carried = if is_whole { FinalStates::default() } else { ends.without(of_task) };
        let successes = carried.iter().find(|(state, _)| *state == TaskState::Succeeded);
        kept_successes.push(successes.map(|(_, ordinals)| ordinals.clone()).unwrap_or_default());
        let results = match &topology {
            Some(topology) if !is_whole => results(past, resolved, &spec, topology, task, &carried),
            _ => Ok(None),
        };
        let failure = carried.first_failure().map(|ordinal| past.failure(resolved, task, ordinal));
        tasks.push(record::RerunTask {
            ordinals: proto::ranges(of_task),
            carried_over: carried.counts(),
            failure: failure.transpose()?,
            results: results?,
            checkpoints: past.last_checkpoints(resolved, task, resumed)?,
        });
    }

    let changed_but_kept = changed::but_kept(&resolved.spec, &spec, &repeated);
    let undone = undone::find(&cleanups, &spec, topology.as_ref(), &repeated, &kept_successes);
    array_id::carry_over(resolved.run, &resolved.spec, &mut spec, &repeated, states);
    let rerun = record::Rerun { of: resolved.run.0, tasks };
    Ok(Some(Plan { spec, rerun, changed_but_kept, undone, kept_successes }))
}

/// Adds everything that depends on what is repeated, and `finally`. A fan-out whose list is made anew
/// loses its size.
fn add_downstream(spec: &mut JobSpec, topology: &Topology, repeated: &mut [RangeSet]) {
    for task in topology.in_order() {
        let of = &spec.tasks[task as usize];
        let source = of.graph.each.as_ref().and_then(|each| topology.position(&each.task));
        if source.is_some_and(|source| !repeated[source as usize].is_empty()) {
            spec.tasks[task as usize].array = None;
            repeated[task as usize] = RangeSet::new();
        }
        let of = &spec.tasks[task as usize];
        let size = |task: TaskPosition| spec.tasks[task as usize].array.map(|array| array.count());
        let mut all = of.graph.is_finally;
        let mut paired = RangeSet::new();
        for parent in topology.parents(task) {
            let of_parent = &repeated[parent.task as usize];
            if parent.is_element_wise && size(task).is_some() && size(task) == size(parent.task) {
                of_parent.ranges().for_each(|range| paired.insert_range(range))
            } else {
                all |= !of_parent.is_empty();
            }
        }
        let added = if all { of.ordinals(None) } else { paired };
        added.ranges().for_each(|range| repeated[task as usize].insert_range(range));
    }
}

/// What other tasks need to know about the elements that are carried over.
fn results(
    past: &Past,
    resolved: &Resolved,
    spec: &JobSpec,
    topology: &Topology,
    task: TaskPosition,
    carried: &FinalStates,
) -> Result<Option<record::TaskResults>, Refused> {
    let mut results = TaskResults::default();
    if topology.is_needed_element_wise(task) {
        for (state, ordinals) in carried.iter() {
            results.add_ends(ordinals, state);
        }
    }

    let is_read = topology.is_read(task);
    let passes_files = !spec.tasks[task as usize].files.artifacts.is_empty()
        && !topology.children(task).is_empty();
    if is_read || passes_files || topology.writes_items(spec, task) {
        let gone = past.visit_last_attempts(resolved, task, carried, |attempt| {
            let written = &attempt.outcome.results;
            if is_read && let Some(text) = &written.result {
                results.results.insert(attempt.ordinal, text.clone());
            }
            let artifacts = if passes_files { written.artifacts } else { None };
            results.add_artifacts(attempt.ordinal, artifacts);
            let has_succeeded = attempt.state == Some(TaskState::Succeeded);
            let items = if has_succeeded { written.items.clone() } else { None };
            results.list = items.and_then(|items| ItemList::parse(items).ok()).map(Into::into);
        })?;

        if let Some(gone) = gone {
            let kept =
                past.kept_results(resolved, task).ok_or_else(|| gone.refusal(resolved.run))?;
            let is_carried = |ordinal: &u32| carried.contains(*ordinal);
            results.results = kept.results.into_iter().filter(|(at, _)| is_carried(at)).collect();
            results.artifacts =
                kept.artifacts.into_iter().filter(|(at, _)| is_carried(at)).collect();
            results.attributes =
                kept.attributes.into_iter().filter(|(at, _)| is_carried(at)).collect();
            results.list = kept.list;
        }
    }

    Ok((results != TaskResults::default()).then(|| results.to_message()))
}

#[cfg(test)]
mod tests {
    use model::job::graph::Each;
    use model::{ArraySpec, TaskSpec};

    use super::*;

    /// What is repeated of each task, and its size, if these elements of one task are chosen.
    fn downstream(task: usize, chosen: RangeSet) -> Vec<String> {
        let task_of = |name: &str, needs: &[&str]| {
            let mut task = TaskSpec { name: name.into(), ..TaskSpec::new(Vec::new()) };
            task.graph.needs = needs.to_vec().into();
            if needs.contains(&"list") {
                task.graph.each = Some(Box::new(Each { task: "list".into(), parallel_max: 0 }));
                task.array = ArraySpec::parse("1-5").ok();
            }
            task.graph.is_finally = name == "clean";
            task
        };
        let tasks = vec![
            task_of("report", &["check"]),
            task_of("list", &[]),
            task_of("crunch", &["list"]),
            task_of("check", &["list", "crunch[*]"]),
            task_of("other", &[]),
            task_of("clean", &[]),
        ];
        let mut spec = JobSpec { tasks, ..JobSpec::default() };
        let mut repeated = vec![RangeSet::new(); 6];
        repeated[task] = chosen;
        let topology = Topology::new(&spec).unwrap();
        add_downstream(&mut spec, &topology, &mut repeated);
        let shown = |(task, ordinals): (&TaskSpec, RangeSet)| {
            format!("{ordinals}/{}", task.indices().count())
        };
        spec.tasks.iter().zip(repeated).map(shown).collect()
    }

    #[test]
    fn everything_downstream_is_repeated_and_finally_too() {
        assert_eq!(
            downstream(2, [1, 3].into_iter().collect()),
            ["0/1", "/1", "1,3/5", "1,3/5", "/1", "0/1"]
        );
    }

    #[test]
    fn a_fan_out_starts_anew_with_its_list() {
        assert_eq!(
            downstream(1, [0].into_iter().collect()),
            ["0/1", "0/1", "0/1", "0/1", "/1", "0/1"]
        );
    }
}
