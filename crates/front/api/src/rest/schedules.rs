//! The schedules of registered jobs.

use axum::Json;
use axum::extract::{Path, State};
use http::{HeaderMap, Uri};
use json::{
    Backfill, Backfilled, ChangeRequest, Ledger, MarkTicks, MarkedTicks, RequestedTick,
    RunSchedule, Schedules, TickStates,
};
use model::JobId;
use node_services::Refused;
use node_services::query::jobs::FoundJob;
use node_services::query::tick_summary;
use proto::api;
use serde::Deserialize;
use utoipa::IntoParams;

use super::cursor;
use super::jobs::Page;
use super::query::{instant, limit};
use super::request::{Body, Params};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::reply::refusal::invalid;

/// List the schedules, with their last and their next tick
#[utoipa::path(get, path = "/v1/schedules", tag = "schedules", operation_id = "list_schedules", params(Page),
    responses((status = 200, description = "A page of schedules; `Link` refers to the next one", body = Schedules)))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Params(page): Params<Page>,
) -> Result<(HeaderMap, Json<Schedules>), Problem> {
    let request = api::ListSchedulesRequest {
        schedule: String::new(),
        limit: limit(page.limit)?,
        after: page.cursor.unwrap_or_default(),
    };
    let page = rest.service.list_schedules(&caller, request).await?;
    Ok((cursor::headers(&uri, &page.next_after), Json(Schedules::from(&page))))
}

/// Show a schedule, or all schedules of a job
#[utoipa::path(get, path = "/v1/schedules/{schedule}", tag = "schedules", operation_id = "get_schedule",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job")),
    responses((status = 200, description = "The schedules", body = Schedules)))]
pub(super) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
) -> Result<Json<Schedules>, Problem> {
    let request = api::ListSchedulesRequest { schedule, ..Default::default() };
    Ok(Json(Schedules::from(&rest.service.list_schedules(&caller, request).await?)))
}

/// List the ticks of a schedule with their outcomes
#[utoipa::path(get, path = "/v1/schedules/{schedule}/ticks", tag = "schedules", operation_id = "list_ticks",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job"), Page),
    responses((status = 200, description = "A page of the ledger; `Link` refers to the next one", body = Ledger)))]
pub(super) async fn ticks(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
    uri: Uri,
    Params(page): Params<Page>,
) -> Result<(HeaderMap, Json<Ledger>), Problem> {
    let request = api::ListTicksRequest {
        schedule,
        limit: limit(page.limit)?,
        cursor: page.cursor.unwrap_or_default(),
    };
    let page = rest.service.list_ticks(&caller, request).await?;
    Ok((cursor::headers(&uri, &page.next_cursor), Json((&page).into())))
}

/// Pause a schedule, or all schedules of a job
///
/// Its ticks are recorded as missed. Runs and backfills that have begun continue.
#[utoipa::path(post, path = "/v1/schedules/{schedule}/pause", tag = "schedules", operation_id = "pause_schedule",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The schedules", body = Schedules)))]
pub(super) async fn pause(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<Schedules>, Problem> {
    let (reason, actor) = body.validated()?.into_parts();
    let request = api::PauseScheduleRequest { schedule, reason, actor };
    Ok(Json(Schedules::new(&rest.service.pause_schedule(&caller, request).await?.schedules, "")))
}

/// Resume a schedule, or all schedules of a job
#[utoipa::path(post, path = "/v1/schedules/{schedule}/resume", tag = "schedules", operation_id = "resume_schedule",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The schedules", body = Schedules),
        (status = 409, description = "The token that the job was applied with is no longer valid", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn resume(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<Schedules>, Problem> {
    let (reason, actor) = body.validated()?.into_parts();
    let request = api::PauseScheduleRequest { schedule, reason, actor };
    Ok(Json(Schedules::new(&rest.service.resume_schedule(&caller, request).await?.schedules, "")))
}

/// Start a tick of a schedule now
///
/// The overlap policy of the schedule applies, unless the tick is forced.
#[utoipa::path(post, path = "/v1/schedules/{schedule}/run", tag = "schedules", operation_id = "run_schedule",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job with one schedule")),
    request_body = RunSchedule,
    responses((status = 200, description = "What became of the tick", body = RequestedTick),
        (status = 409, description = "The token that the job was applied with is no longer valid", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn run(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
    body: Body<RunSchedule>,
) -> Result<Json<RequestedTick>, Problem> {
    let RunSchedule { force, unless_since, reason, actor } = body.validated()?;
    let request = api::RunScheduleRequest {
        schedule,
        force,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    let Some(since) = unless_since else {
        let guard = rest.tick_requests.clone().read_owned().await;
        return run_holding(guard, rest, caller, request).await;
    };

    let since_ms = instant("unless_since", Some(&since))?;
    let guard = rest.tick_requests.clone().write_owned().await;
    match rest.service.tick_requested(&caller, &request.schedule, since_ms).await? {
        Some(earlier) => Ok(Json((&earlier).into())),
        None => run_holding(guard, rest, caller, request).await,
    }
}

/// Requests a tick, and holds `guard` until the outcome is known.
async fn run_holding(
    guard: impl Send + 'static,
    rest: Rest,
    caller: Caller,
    request: api::RunScheduleRequest,
) -> Result<Json<RequestedTick>, Problem> {
    let run = async move { rest.service.run_schedule(&caller, request).await };
    Ok(Json((&holding(guard, run).await?).into()))
}

/// Holds `guard` until a request has its outcome. That needs a task of its own: a handler is dropped when its
/// client hangs up, but what it has proposed is still committed.
async fn holding<T: Send + 'static>(
    guard: impl Send + 'static,
    request: impl Future<Output = Result<T, Refused>> + Send + 'static,
) -> Result<T, Refused> {
    let task = background::Isolated.spawn("tick request", async move {
        let response = request.await;
        drop(guard);
        response
    });
    task.await.expect("requesting ticks does not panic")
}

/// A backfill that may have been requested before.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Repetition {
    /// Also leaves out the ticks that a backfill has started at this time or later. To repeat a request whose
    /// response was lost, give the time at which it was first sent.
    #[param(format = "date-time")]
    unless_since: Option<String>,
}

/// Run the ticks of a past time range
#[utoipa::path(post, path = "/v1/schedules/{schedule}/backfill", tag = "schedules", operation_id = "backfill_schedule",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job with one schedule"), Repetition),
    request_body = Backfill,
    responses((status = 200, description = "The ticks", body = Backfilled),
        (status = 409, description = "Too many ticks wait, or the token that the job was applied with is no longer valid", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn backfill(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
    Params(Repetition { unless_since }): Params<Repetition>,
    body: Body<Backfill>,
) -> Result<Json<Backfilled>, Problem> {
    let Backfill {
        from,
        to,
        local,
        by_period,
        failed,
        params,
        missed,
        unfinished,
        downstream,
        parallel,
        dry_run,
        cancel,
        reason,
        actor,
    } = body.validated()?;

    let from = from.as_deref();
    let to = to.as_deref();
    let range = if local || by_period {
        rest.service.local_range(&caller, &schedule, from, to, by_period).await?
    } else {
        let from_ms = instant("from", from)?;
        let to_ms = if to.is_some() { instant("to", to)? } else { u64::MAX };
        from_ms..=to_ms
    };
    // A range of periods may lie between two ticks.
    if range.is_empty() && !by_period {
        return Err(invalid("to: must not be before `from`").into());
    }

    let params =
        params.into_iter().map(|(name, value)| proto::job::Variable { name, value: value.into() });
    let request = api::BackfillScheduleRequest {
        schedule,
        from_ms: *range.start(),
        to_ms: *range.end(),
        failed,
        params: params.collect(),
        missed,
        unfinished,
        downstream,
        parallel: parallel.unwrap_or_default(),
        dry_run,
        cancel,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    let since_ms = unless_since.map(|since| instant("unless_since", Some(&since))).transpose()?;
    let requests = rest.tick_requests.clone();
    let backfill =
        async move { rest.service.backfill_unless_since(&caller, request, since_ms).await };
    let response = match since_ms {
        _ if dry_run => backfill.await?,
        None => holding(requests.read_owned().await, backfill).await?,
        Some(_) => holding(requests.write_owned().await, backfill).await?,
    };
    Ok(Json((&response).into()))
}

/// Some ticks of a schedule.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct TickRange {
    /// The first tick: a time, in the zone of the schedule unless it has an offset, a date, or how long ago.
    from: Option<String>,
    /// The last tick, in the same form. A date includes its whole day.
    to: Option<String>,
    /// Takes the ticks whose periods overlap the range, instead of those in it.
    by_period: Option<bool>,
    /// Gives missing, failed and stale ticks the ticks that they would wait for if a backfill queued them now.
    obstacles: Option<bool>,
    /// The maximum number of ticks.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
}

/// List the ticks of a schedule with the state that each has now
#[utoipa::path(get, path = "/v1/schedules/{schedule}/states", tag = "schedules", operation_id = "list_tick_states",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job with one schedule"), TickRange),
    responses((status = 200, description = "A page of ticks; `Link` refers to the next one", body = TickStates)))]
pub(super) async fn states(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Path(schedule): Path<String>,
    Params(wanted): Params<TickRange>,
) -> Result<(HeaderMap, Json<TickStates>), Problem> {
    let limit = limit(wanted.limit)?;
    let Ok(next_to_ms) = wanted.cursor.as_deref().map(str::parse::<u64>).transpose() else {
        return Err(Problem::parameter("cursor", "is not the `next_cursor` of a page".to_owned()));
    };
    let from = wanted.from.as_deref();
    let (to, by_period) = (wanted.to.as_deref(), wanted.by_period.unwrap_or_default());
    let range = rest.service.local_range(&caller, &schedule, from, to, by_period).await?;

    let to_ms = next_to_ms.unwrap_or(*range.end());
    let from_ms = *range.start();
    let request = api::ListTickStatesRequest { schedule: schedule.clone(), from_ms, to_ms, limit };
    let mut page = rest.service.list_tick_states(&caller, request).await?;
    if wanted.obstacles.unwrap_or_default() {
        let (id, name) = JobId::parse_with_schedule(&schedule).map_err(invalid)?;
        let runs = rest.service.handle.runs();
        let added = runs.read(|view, history| {
            let found = FoundJob::find(view, &id, None)?;
            tick_summary::add_obstacles(
                view,
                history,
                &found,
                found.position(name)?,
                &mut page.ticks,
            )
        });
        added.await?;
    }

    let page = TickStates::from(&page);
    Ok((cursor::headers(&uri, page.next_cursor.as_deref().unwrap_or_default()), Json(page)))
}

/// Mark ticks as done
///
/// They count as succeeded without a run, which releases the ticks that wait for them. If the range has no past tick, its future ticks are marked, and will not run.
#[utoipa::path(post, path = "/v1/schedules/{schedule}/mark", tag = "schedules", operation_id = "mark_ticks",
    params(("schedule" = String, Path, description = "`nightly:weekend`, or the name of a job with one schedule")),
    request_body = MarkTicks,
    responses((status = 200, description = "The ticks that were marked", body = MarkedTicks),
        (status = 409, description = "A run of one of the ticks has not ended", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn mark(
    State(rest): State<Rest>,
    caller: Caller,
    Path(schedule): Path<String>,
    body: Body<MarkTicks>,
) -> Result<Json<MarkedTicks>, Problem> {
    let MarkTicks { from, to, by_period, downstream, reason, actor } = body.validated()?;
    let to = to.as_deref().unwrap_or(&from);
    let range =
        rest.service.local_range(&caller, &schedule, Some(&from), Some(to), by_period).await?;
    let request = api::MarkTicksRequest {
        schedule,
        from_ms: *range.start(),
        to_ms: *range.end(),
        downstream,
        reason,
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.mark_ticks(&caller, request).await?).into()))
}
