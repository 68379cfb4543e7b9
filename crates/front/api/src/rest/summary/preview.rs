//! The next ticks of a cron expression or a schedule.

use axum::Json;
use axum::extract::State;
use calendar::{Expression, SyntaxError, Zone};
use json::SchedulePreview;
use model::JobId;
use serde::Deserialize;
use system::blocking::in_place;
use system::now_ms;
use timetable::{Preview, Zones};
use utoipa::IntoParams;

use crate::reply::problem::Problem;
use crate::reply::refusal::invalid;
use crate::rest::query::limit;
use crate::rest::request::Params;
use crate::rest::state::Rest;

/// Either `cron` or `schedule`.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Subject {
    /// A cron expression with five fields.
    cron: Option<String>,
    /// Its time zone; UTC by default.
    zone: Option<String>,
    /// The name of its job, which decides what `H` stands for.
    name: Option<String>,
    /// Instead of an expression, a job's name or `JOB:SCHEDULE`.
    schedule: Option<String>,
    /// The number of ticks.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
}

/// Show the next ticks of a cron expression or a schedule
#[utoipa::path(get, path = "/v1/preview", tag = "schedules", operation_id = "preview_schedule",
    params(Subject),
    responses((status = 200, description = "Its meaning and its ticks", body = SchedulePreview),
        (status = 404, description = "There is no such schedule", body = Problem, content_type = "application/problem+json")))]
pub(in crate::rest) async fn get(
    State(rest): State<Rest>,
    Params(subject): Params<Subject>,
) -> Result<Json<SchedulePreview>, Problem> {
    let limit = limit(subject.limit)? as usize;
    let preview = match subject {
        Subject { cron: Some(cron), schedule: None, zone, name, .. } => {
            let expression = Expression::parse(&cron, false).map_err(|error| refusal(&error))?;
            let zone = zone.as_deref().map_or(Some(Zone::default()), Zone::find);
            let zone = zone.ok_or_else(|| {
                Problem::parameter("zone", "is not a time zone such as `Europe/Berlin`")
            })?;
            Preview::of_expression(&expression, &name.unwrap_or_default(), zone)
        }
        Subject { schedule: Some(id), cron: None, zone: None, name: None, .. } => {
            let (job, name) = JobId::parse_with_schedule(&id).map_err(invalid)?;
            let found = rest.service.handle.jobs().find(&job, None).await?;
            let position = found.position(name)?;
            let timetable = found.timetable(position, &mut Zones::default())?;
            Preview::of_schedule(&found.definition.schedules[position].timing, &timetable)
        }
        _ => {
            return Err(Problem::parameter(
                "cron",
                "give either this parameter, or only `schedule`",
            ));
        }
    };

    let ticks = in_place(|| preview.ticks(now_ms(), limit));
    Ok(Json(SchedulePreview::new(preview, &ticks)))
}

fn refusal(error: &SyntaxError) -> Problem {
    let field = error.field.map(|field| format!("{field}: ")).unwrap_or_default();
    let problem = Problem::parameter("cron", format!("{field}{}", error.problem));
    if error.advice.is_empty() { problem } else { problem.hint(&error.advice) }
}
