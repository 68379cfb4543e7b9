//! Lists and pauses the webhooks and watches of jobs.

use axum::Json;
use axum::extract::{Path, State};
use json::{ChangeRequest, Trigger, Triggers};
use proto::api::ChangeTriggersRequest;
use proto::record::control_triggers::Verb;

use super::request::Body;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// List the jobs that have a webhook or a watch
#[utoipa::path(get, path = "/v1/triggers", tag = "jobs", operation_id = "list_triggers",
    responses((status = 200, description = "The triggers", body = Triggers)))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<Triggers>, Problem> {
    Ok(Json((&rest.service.list_triggers(&caller, Default::default()).await?).into()))
}

/// Show the triggers of a job, with its latest deliveries and keys
#[utoipa::path(get, path = "/v1/triggers/{job}", tag = "jobs", operation_id = "get_triggers",
    params(("job" = String, Path, description = "The name of the job")),
    responses((status = 200, description = "The triggers", body = Trigger)))]
pub(super) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    Path(job): Path<String>,
) -> Result<Json<Trigger>, Problem> {
    Ok(Json(
        (&rest
            .service
            .list_triggers(&caller, proto::api::ListTriggersRequest { job })
            .await?
            .triggers
            .pop()
            .unwrap_or_default())
            .into(),
    ))
}

/// Pause the webhook and the watch of a job
///
/// Deliveries start no run. GitLab gets 200 for them, and other senders get 503.
#[utoipa::path(post, path = "/v1/triggers/{job}/pause", tag = "jobs", operation_id = "pause_triggers",
    params(("job" = String, Path, description = "The name of the job")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The triggers", body = Trigger)))]
pub(super) async fn pause(
    State(rest): State<Rest>,
    caller: Caller,
    Path(job): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<Trigger>, Problem> {
    change(&rest, &caller, job, body, Verb::Pause).await
}

/// Resume the webhook and the watch of a job
///
/// The watch catches up.
#[utoipa::path(post, path = "/v1/triggers/{job}/resume", tag = "jobs", operation_id = "resume_triggers",
    params(("job" = String, Path, description = "The name of the job")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The triggers", body = Trigger)))]
pub(super) async fn resume(
    State(rest): State<Rest>,
    caller: Caller,
    Path(job): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<Trigger>, Problem> {
    change(&rest, &caller, job, body, Verb::Resume).await
}

/// Forget the keys that a watch does not print at its next execution
#[utoipa::path(post, path = "/v1/triggers/{job}/forget", tag = "jobs", operation_id = "forget_keys",
    params(("job" = String, Path, description = "The name of the job")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The triggers", body = Trigger)))]
pub(super) async fn forget(
    State(rest): State<Rest>,
    caller: Caller,
    Path(job): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<Trigger>, Problem> {
    change(&rest, &caller, job, body, Verb::Forget).await
}

async fn change(
    rest: &Rest,
    caller: &Caller,
    job: String,
    body: Body<ChangeRequest>,
    verb: Verb,
) -> Result<Json<Trigger>, Problem> {
    let (reason, actor) = body.validated()?.into_parts();
    let request = ChangeTriggersRequest { job, reason, actor };
    Ok(Json(Trigger::from(&rest.service.change_triggers(caller, request, verb).await?)))
}
