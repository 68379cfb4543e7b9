//! Requests that hold a run, release it or change its settings.

use axum::Json;
use axum::extract::State;
use json::{
    HeldRuns, Hold, PrioritySet, Release, ReleasedRuns, SetPriority, SetTimeout, TimeoutSet,
    UpdateRun, UpdatedRun,
};
use model::job::Fault;
use proto::api;

use super::request::{Body, Id};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Hold a run
///
/// None of its elements is placed until the run is released. Elements that have started continue.
/// Holding a run again replaces the reason.
#[utoipa::path(post, path = "/v1/runs/{id}/hold", tag = "runs", operation_id = "hold_run",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = Hold,
    responses((status = 200, description = "The run is held", body = HeldRuns),
        (status = 409, description = "The run has ended", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn hold(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<Hold>,
) -> Result<Json<HeldRuns>, Problem> {
    let Hold { ids, reason, actor } = body.validated()?;
    let (ids, keep_going) = id.or_list(None, ids)?.into_ids();
    let request = api::HoldRunsRequest {
        ids,
        keep_going,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.hold_runs(&caller, request).await?).into()))
}

/// Release a held run
///
/// Its waiting elements can be placed again.
#[utoipa::path(post, path = "/v1/runs/{id}/release", tag = "runs", operation_id = "release_run",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = Release,
    responses((status = 200, description = "The run is not held any more", body = ReleasedRuns),
        (status = 409, description = "The run has ended", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn release(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<Release>,
) -> Result<Json<ReleasedRuns>, Problem> {
    let Release { ids, reason, actor } = body.validated()?;
    let (ids, keep_going) = id.or_list(None, ids)?.into_ids();
    let request = api::ReleaseRunsRequest {
        ids,
        keep_going,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.release_runs(&caller, request).await?).into()))
}

/// Change the priority of a run
///
/// The new priority applies to all tasks of the run, and to elements that have not started.
#[utoipa::path(post, path = "/v1/runs/{id}/priority", tag = "runs", operation_id = "set_priority",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = SetPriority,
    responses((status = 200, description = "The run has the priority", body = PrioritySet),
        (status = 409, description = "The run has ended", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set_priority(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<SetPriority>,
) -> Result<Json<PrioritySet>, Problem> {
    let SetPriority { priority, ids, reason, actor } = body.validated()?;
    let priority = priority.ok_or_else(|| missing("priority"))?;
    let (ids, keep_going) = id.or_list(None, ids)?.into_ids();
    let request = api::SetPriorityRequest {
        ids,
        keep_going,
        priority,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.set_priority(&caller, request).await?).into()))
}

/// Change the timeout of a run
///
/// The new timeout applies to all tasks of the run, and counts from the start of each attempt. Only operators may raise it.
#[utoipa::path(post, path = "/v1/runs/{id}/timeout", tag = "runs", operation_id = "set_timeout",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = SetTimeout,
    responses((status = 200, description = "The run has the timeout", body = TimeoutSet),
        (status = 409, description = "The run has ended", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set_timeout(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<SetTimeout>,
) -> Result<Json<TimeoutSet>, Problem> {
    let SetTimeout { timeout_ms, ids, reason, actor } = body.validated()?;
    let timeout_ms = timeout_ms.ok_or_else(|| missing("timeout_ms"))?;
    let (ids, keep_going) = id.or_list(None, ids)?.into_ids();
    let request = api::SetTimeoutRequest {
        ids,
        keep_going,
        timeout_ms,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.set_timeout(&caller, request).await?).into()))
}

/// Change several settings of a run at once
///
/// If one change is refused, none is made.
#[utoipa::path(post, path = "/v1/runs/{id}/update", tag = "runs", operation_id = "update_run",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name")),
    request_body = UpdateRun,
    responses((status = 200, description = "The run has the settings", body = UpdatedRun),
        (status = 409, description = "The run has ended, or one of the changes does not suit it", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn update_run(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<UpdateRun>,
) -> Result<Json<UpdatedRun>, Problem> {
    let UpdateRun { timeout_ms, parallel_max, after, reason, actor } = body.validated()?;
    let after = after.map(|after| api::AwaitedRuns {
        runs: after.into_iter().map(|one| (&model::After::from(one)).into()).collect(),
    });
    let request = api::UpdateRunRequest {
        id: id.0,
        timeout_ms,
        parallel_max,
        after,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.update_run(&caller, request).await?).into()))
}

fn missing(field: &str) -> Problem {
    let fault = Fault { field: field.to_owned(), problem: "is missing".to_owned() };
    Problem::request_faults(vec![fault])
}
