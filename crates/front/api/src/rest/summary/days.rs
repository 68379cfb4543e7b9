//! The calendar of a schedule.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use json::TickDays;
use model::JobId;
use node_services::query::jobs::FoundJob;
use node_services::query::ticks::{Days, Ticks};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::reply::refusal::invalid;
use crate::rest::request::Params;
use crate::rest::state::Rest;

/// Some days in the zone of a schedule.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Dates {
    /// The first date.
    #[param(example = "2026-12-01")]
    from: Option<String>,
    /// The last date.
    #[param(example = "2026-12-31")]
    to: Option<String>,
}

/// Count the ticks of each day by the state that they have now
#[utoipa::path(get, path = "/v1/schedules/{schedule}/days", tag = "schedules", operation_id = "list_tick_days",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job with one schedule"), Dates),
    responses((status = 200, description = "The days that have ticks", body = TickDays)))]
pub(in crate::rest) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
    Params(Dates { from, to }): Params<Dates>,
) -> Result<Json<TickDays>, Problem> {
    let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
    let range =
        rest.service.local_range(&caller, &schedule, from.as_deref(), to.as_deref(), false).await?;
    if range.is_empty() {
        return Err(Problem::parameter("from", "must not be after `to`"));
    }

    let runs = rest.service.handle.runs();
    let days = runs.read(|view, history| {
        let found = FoundJob::find(view, &id, None)?;
        Ok(Ticks::new(view, history, &found, found.position(name)?)?.days(range))
    });
    let Days { counts, cut_off } = days.await?;

    let named = |counts: BTreeMap<&str, u64>| {
        counts.into_iter().map(|(state, count)| (state.to_owned(), count)).collect()
    };
    let days = counts.into_iter().map(|(date, counts)| (date, named(counts))).collect();
    Ok(Json(TickDays { days, cut_off }))
}
