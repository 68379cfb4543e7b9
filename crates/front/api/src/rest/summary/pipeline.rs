//! The jobs that wait for each other, by days.

use axum::Json;
use axum::extract::State;
use json::{Pipeline, PipelineDay, PipelineSchedule};
use model::Role;
use node_services::query::summary;
use serde::Deserialize;
use utoipa::IntoParams;

use super::job::job_id;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::rest::request::Params;
use crate::rest::state::Rest;

/// Some days of a pipeline.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Days {
    /// The name of any of its jobs.
    job: String,
    /// The last day, such as `2026-11-20`; by default the latest.
    to: Option<String>,
}

/// Show the state of each day in the jobs that wait for each other
#[utoipa::path(get, path = "/v1/pipeline", tag = "schedules", operation_id = "get_pipeline", params(Days),
    responses((status = 200, description = "The pipeline", body = Pipeline),
        (status = 404, description = "The job is not registered", body = Problem, content_type = "application/problem+json")))]
pub(in crate::rest) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    Params(Days { job, to }): Params<Days>,
) -> Result<Json<Pipeline>, Problem> {
    caller.require_role(Role::Viewer, "list the ticks of a pipeline")?;
    let job = job_id(&job)?;
    let runs = rest.service.handle.runs();
    let found = runs.read(|view, history| {
        summary::pipeline(view, history, &job, to.as_deref(), system::now_ms())
    });

    let summary::Pipeline { days, earlier, schedules, is_complete } = found.await?;
    let schedules = schedules.into_iter().map(schedule).collect();
    Ok(Json(Pipeline { days, earlier, schedules, complete: is_complete }))
}

fn schedule(found: summary::PipelineSchedule) -> PipelineSchedule {
    let mut days = std::collections::BTreeMap::new();
    for (day, (tick, count)) in found.days {
        days.insert(day, PipelineDay { tick: (&tick).into(), count });
    }
    PipelineSchedule { schedule: found.label, days }
}
