//! Requests that show the graph of a run, or approve one of its tasks.

use axum::Json;
use axum::extract::State;
use json::{Approve, Approved, Graph};
use proto::api;

use super::request::{Body, Id};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Show the graph of a run
///
/// Its tasks with their states and dependencies, and the same for the runs that they have submitted.
#[utoipa::path(get, path = "/v1/runs/{id}/graph", tag = "runs", operation_id = "get_graph",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name")),
    responses((status = 200, description = "The graph", body = Graph)))]
pub(super) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
) -> Result<Json<Graph>, Problem> {
    let answer = rest.service.get_graph(&caller, api::GetGraphRequest { id: id.0 }).await?;
    Ok(Json(Graph::from(&answer)))
}

/// Approve a task
///
/// Lets a task start that waits for a person. To turn it down, cancel it.
#[utoipa::path(post, path = "/v1/runs/{id}/approve", tag = "runs", operation_id = "approve_task",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = Approve,
    responses((status = 200, description = "The task is approved", body = Approved),
        (status = 409, description = "The task does not wait for an approval", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn approve(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<Approve>,
) -> Result<Json<Approved>, Problem> {
    let Approve { task, ids, reason, actor } = body.validated()?;
    let (id, ids) = id.or_list(task.as_deref(), ids)?.into_id_or_ids();
    let request = api::ApproveRequest {
        id,
        ids,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.approve(&caller, request).await?).into()))
}
