//! Summaries across runs: a job's runs by tasks, reruns, changed files, usage by period, and a search.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

use crate::{Run, TickSummary};

/// The latest runs of a job, by tasks.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Grid {
    /// Up to 5,000 names of tasks: those of the latest run, and then those that only earlier ones have.
    pub tasks: Vec<String>,
    /// The latest first. No further one is added once they have 250,000 tasks.
    pub runs: Vec<GridRun>,
    /// The latest `limit` ticks of the job, and the ticks of these runs, the latest first.
    pub ticks: Vec<TickSummary>,
}

/// One run in a grid.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct GridRun {
    /// The run.
    pub run: Run,
    /// Its version of the registered job; `null` if it is of none.
    pub version: Option<u64>,
    /// The schedule for whose tick it counts; `null` if it counts for none.
    pub schedule: Option<String>,
    /// The run that it repeats; `null` if it is no rerun.
    pub rerun_of: Option<u64>,
    /// The positions in `tasks` of its tasks in each state; only states that occur.
    #[schema(example = json!({ "succeeded": "0-2,4", "failed": "3" }))]
    pub states: BTreeMap<String, String>,
}

/// The latest runs of some jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct LatestRuns {
    /// Up to 12 runs by the name of each job, the latest first.
    pub jobs: BTreeMap<String, Vec<LatestRun>>,
}

/// One of the latest runs of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct LatestRun {
    /// Its number.
    pub run: u64,
    /// Its state as a whole.
    pub state: String,
    /// The state that `ps` shows for it.
    pub shown_state: String,
    /// Whether it is held.
    pub held: bool,
    /// Whether a task of it waits for a person.
    pub awaiting_approval: bool,
    /// When it was submitted.
    #[schema(format = "date-time")]
    pub submitted_at: String,
}

/// The runs that repeat a run.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Reruns {
    /// Up to 100 among the latest 500,000 runs, the earliest first.
    pub runs: Vec<Run>,
}

/// What has a text in its name, up to 10 of each kind.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Found {
    /// The run with this number, and each owner's latest run of each name and title among the latest 200,000.
    pub runs: Vec<Run>,
    /// The names of registered jobs, the shortest first.
    pub jobs: Vec<String>,
    /// The names of nodes, the shortest first.
    pub nodes: Vec<String>,
}

/// The last 16 KiB of some output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct OutputEnd {
    /// As text, with U+FFFD for what is not UTF-8.
    pub text: String,
    /// Whether there may be more before it.
    pub is_cut: bool,
}

/// How two uploads differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ChangedFiles {
    /// For up to 1,000 paths of files and links, whether it was `added`, `removed` or `changed`.
    #[schema(example = json!({ "train.py": "changed" }))]
    pub files: BTreeMap<String, String>,
    /// The number of all that differ.
    pub count: u64,
}

/// What owners have reserved in each of some periods.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct UsageSeries {
    /// The hours of CPUs in each period, by owner.
    pub cpu_hours_reserved: BTreeMap<String, Vec<f64>>,
    /// The same for GPUs, of the owners who have reserved any.
    pub gpu_hours_reserved: BTreeMap<String, Vec<f64>>,
}
