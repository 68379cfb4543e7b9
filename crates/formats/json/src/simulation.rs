//! The report of a simulation.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

/// What would become of a workload.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Simulation {
    /// The figures of all jobs.
    #[serde(flatten)]
    pub all: SimulatedFigures,
    /// The time from the first submission to the last end, in seconds.
    pub span_s: f64,
    /// The jobs that would never run: no node or quota allows them, or a job that they need.
    pub never_ran: u64,
    /// How often a job would be preempted.
    pub preemptions: u64,
    /// The lines of a trace, or the records of history, that cannot be used.
    pub skipped: u64,
    /// The figures of each owner.
    pub owners: BTreeMap<String, SimulatedFigures>,
    /// What has really happened to all jobs; `null` if a trace does not say.
    pub real: Option<SimulatedFigures>,
    /// The same for each owner.
    pub real_owners: BTreeMap<String, SimulatedFigures>,
}

/// What becomes of some jobs. Each element of an array counts as a job, and a gang as one.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, ToSchema)]
pub struct SimulatedFigures {
    /// The number of those that end.
    pub jobs: u64,
    /// The mean time from being ready to the first start, in seconds.
    pub wait_mean_s: f64,
    /// The longest such time.
    pub wait_max_s: f64,
    /// The mean of max(1, (wait + run) / max(run, 10 s)).
    pub bounded_slowdown_mean: f64,
    /// The CPUs that they reserve, as a part of all from the first submission to the last end.
    pub utilization: f64,
}
