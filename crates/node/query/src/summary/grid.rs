//! Jobs over time: their latest runs, and for one job the state of each task in each of them.

use std::collections::BTreeMap;

use history::History;
use model::{JobId, Observer, RangeSet, RunId, TaskState};
use proto::api::RunSummary;

use crate::element::older_runs;
use crate::listed_run;
use crate::names::NamedRuns;
use crate::resolve::resolve;
use crate::runs::counts;
use crate::view::View;

/// The rows of a grid.
const TASKS_MAX: usize = 5_000;
/// No further run is added once this many tasks have been read.
const CELLS_MAX: usize = 250_000;

/// The latest runs of a job, by tasks.
#[derive(Clone, Debug, Default)]
pub struct Grid {
    /// The names of the tasks: those of the latest run, and then those that only earlier ones have.
    pub tasks: Vec<String>,
    /// The latest first.
    pub runs: Vec<Column>,
}

/// One run in a grid.
#[derive(Clone, Debug)]
pub struct Column {
    /// The run.
    pub summary: RunSummary,
    /// The version of the registered job that it has.
    pub version: Option<u64>,
    /// The run that it repeats.
    pub rerun_of: Option<RunId>,
    /// The positions of its tasks in the grid, by state.
    pub states: BTreeMap<TaskState, RangeSet>,
}

/// Up to `limit` runs for each of these jobs, the latest first, without their ticks and parameters.
pub fn latest(
    view: &View,
    history: &History,
    observer: &Observer,
    jobs: &[JobId],
    limit: usize,
) -> BTreeMap<JobId, Vec<RunSummary>> {
    let named =
        Vec::from_iter(jobs.iter().map(|job| NamedRuns::of_job(view, history, observer, job)));
    let visible = |runs: Vec<RunSummary>| -> Vec<RunSummary> {
        runs.into_iter().filter_map(|run| listed_run(observer, run)).collect()
    };
    let lists = NamedRuns::summaries_of_each(&named, limit).into_iter().map(visible);
    jobs.iter().cloned().zip(lists).collect()
}

/// The grid of the latest `limit` runs with the name of this job, whether it is registered or not.
pub fn grid(
    view: &View,
    history: &History,
    observer: &Observer,
    job: &JobId,
    limit: usize,
) -> Grid {
    let mut runs = NamedRuns::of_job(view, history, observer, job).summaries(limit);
    crate::occasion::add_to(view, history, runs.iter_mut().take(limit));

    let mut grid = Grid::default();
    let mut rows = BTreeMap::<String, u32>::new();
    let mut cells = 0;
    for summary in runs.into_iter().filter_map(|run| listed_run(observer, run)).take(limit) {
        let Ok(resolved) = resolve(view, history, &summary.run.to_string()) else { continue };
        let mut states = BTreeMap::<_, RangeSet>::new();
        for (task, counts) in resolved.spec.tasks.iter().zip(counts(view, &resolved)) {
            if grid.tasks.len() < TASKS_MAX && !rows.contains_key(&task.name) {
                rows.insert(task.name.clone(), grid.tasks.len() as u32);
                grid.tasks.push(task.name.clone());
            }
            if let Some(row) = rows.get(&task.name) {
                states.entry(TaskState::overall(counts.into_keys())).or_default().insert(*row);
            }
        }

        let version = resolved.spec.source.as_ref().map(|source| source.version);
        let rerun_of = older_runs(view, history, &resolved).first().copied();
        grid.runs.push(Column { summary, version, rerun_of, states });
        cells += resolved.spec.tasks.len();
        if cells >= CELLS_MAX {
            break;
        }
    }
    grid
}
