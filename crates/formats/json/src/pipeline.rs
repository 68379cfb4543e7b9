//! The jobs that wait for each other, by days.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

use crate::TickSummary;

/// The latest days of the jobs that are connected by `wait_for`.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Pipeline {
    /// Up to 31 days that have a tick, earliest first. Each schedule has them in its own zone.
    pub days: Vec<String>,
    /// The `to` for the days before them; `null` if there are none.
    pub earlier: Option<String>,
    /// The schedules of the jobs. Each comes after those that it waits for.
    pub schedules: Vec<PipelineSchedule>,
    /// `false` if there are more jobs than the nearest 50.
    pub complete: bool,
}

/// A schedule of a pipeline.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct PipelineSchedule {
    /// `nightly:weekend`, or `nightly` if the job has no other schedule.
    pub schedule: String,
    /// Those of the days that have ticks.
    pub days: BTreeMap<String, PipelineDay>,
}

/// The ticks of a schedule that cover one day. One that covers several is on the day that is nearest to it.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct PipelineDay {
    /// The first that is failed, or else missing, stale, waiting, running or succeeded. It lacks its explanation.
    pub tick: TickSummary,
    /// Their number.
    pub count: u64,
}
