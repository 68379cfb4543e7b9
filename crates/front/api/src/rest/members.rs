//! The cluster's members, its time, and join tokens.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use json::{ClusterStatus, CreateJoinToken, JoinToken};
use proto::api;
use serde::Deserialize;
use utoipa::IntoParams;

use super::request::{Body, Params};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::reply::refusal::invalid;

/// List the cluster's members
///
/// Shows who votes, who leads, and which failures the cluster survives. This also works without a
/// leader.
#[utoipa::path(get, path = "/v1/cluster/members", tag = "nodes", operation_id = "get_members",
    responses((status = 200, description = "The cluster and its members", body = ClusterStatus)))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<ClusterStatus>, Problem> {
    Ok(Json(ClusterStatus::from(&rest.service.get_cluster(&caller).await?)))
}

/// What a diagnosis includes.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default)]
#[into_params(parameter_in = Query)]
pub(super) struct DiagnosisQuery {
    /// Whether findings have their `detail`, which may quote errors and output.
    #[param(default = false)]
    details: Option<bool>,
}

/// List what is wrong with the cluster
///
/// Returns the findings of `windlass doctor`. This also works without a leader. Without `details`,
/// the response is safe for a public bug report.
#[utoipa::path(get, path = "/v1/cluster/diagnosis", tag = "nodes", operation_id = "diagnose",
    params(DiagnosisQuery),
    responses((status = 200, description = "The problems and the advice", body = json::Diagnosis)))]
pub(super) async fn diagnose(
    State(rest): State<Rest>,
    caller: Caller,
    Params(query): Params<DiagnosisQuery>,
) -> Result<Json<json::Diagnosis>, Problem> {
    let request = api::DiagnoseRequest { details: query.details.unwrap_or_default() };
    Ok(Json((&rest.service.diagnose(&caller, request).await?).into()))
}

/// Create a join token
///
/// The token is for `windlass join`. Only this response contains its text, which cannot be
/// retrieved again. Requires the role admin.
#[utoipa::path(post, path = "/v1/cluster/join-tokens", tag = "security",
    operation_id = "create_join_token", request_body = CreateJoinToken,
    responses((status = 201, description = "The token and its text", body = JoinToken)))]
pub(super) async fn create_token(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<CreateJoinToken>,
) -> Result<Response, Problem> {
    let token = body.validated()?;
    if token.roles.is_empty() {
        // A control node gets the cluster's keys, so the roles have to be given explicitly.
        return Err(invalid("roles: it is one of `control,worker`, `control`, `worker`").into());
    }
    let request = api::CreateJoinTokenRequest {
        roles: token.roles,
        lasts_ms: token.lasts_ms.unwrap_or_default(),
        uses_max: token.uses_max.unwrap_or_default(),
        reason: token.reason.unwrap_or_default(),
        actor: token.actor.unwrap_or_default(),
    };
    let created = rest.service.create_join_token(&caller, request).await?;
    Ok((StatusCode::CREATED, Json(JoinToken::from(&created))).into_response())
}

/// Compare the states of the control nodes
///
/// Each of them hashes its state at one index. Requires the role operator.
#[utoipa::path(post, path = "/v1/cluster/verify", tag = "nodes", operation_id = "verify_cluster",
    responses((status = 200, description = "The result for each control node", body = json::Verified)))]
pub(super) async fn verify(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<json::Verified>, Problem> {
    Ok(Json((&rest.service.verify_cluster(&caller).await?).into()))
}

/// Reset the cluster's time
///
/// Sets it to the leader's clock, after a wrong clock has taken it far ahead or left it behind.
/// Pending timeouts and retries keep the time that they have left. Requires the role admin.
#[utoipa::path(post, path = "/v1/cluster/reset-time", tag = "nodes", operation_id = "reset_time",
    request_body = json::ResetTime,
    responses((status = 200, description = "How far the time has moved", body = json::TimeReset),
        (status = 409, description = "The leader's clock is certainly wrong", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn reset_time(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<json::ResetTime>,
) -> Result<Json<json::TimeReset>, Problem> {
    let json::ResetTime { reason, actor } = body.validated()?;
    let request = api::ResetTimeRequest {
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.reset_time(&caller, request).await?).into()))
}

/// Show how long attempts outlast an outage
///
/// Returns the maximum of the cluster, and the times that the running attempts have now.
#[utoipa::path(get, path = "/v1/cluster/outlast", tag = "nodes", operation_id = "get_outlast",
    responses((status = 200, description = "The maximum and the current times", body = json::Outlast)))]
pub(super) async fn outlast(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<json::Outlast>, Problem> {
    Ok(Json((&rest.service.get_outlast(&caller).await?).into()))
}

/// Set the longest outage that attempts outlast
///
/// After it is raised, all old machines have to be off before an older snapshot is restored.
/// Requires the role admin.
#[utoipa::path(post, path = "/v1/cluster/outlast", tag = "nodes", operation_id = "set_outlast",
    request_body = json::SetOutlast,
    responses((status = 200, description = "The new maximum", body = json::Outlast)))]
pub(super) async fn set_outlast(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<json::SetOutlast>,
) -> Result<Json<json::Outlast>, Problem> {
    let json::SetOutlast { max_ms, reason, actor } = body.validated()?;
    let request = api::SetOutlastRequest {
        max_ms: max_ms.ok_or_else(|| model::Refused::invalid("max_ms: it is required"))?,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.set_outlast(&caller, request).await?).into()))
}

/// Confirm that machines are off
///
/// Ends the wait for the attempts of a lost node, or for the old machines after a restore or recovery.
/// If a machine is still running, its tasks run twice. Requires the role operator.
#[utoipa::path(post, path = "/v1/cluster/confirm-off", tag = "nodes", operation_id = "confirm_off",
    request_body = json::ConfirmOff,
    responses((status = 200, description = "The wait is over", body = json::ConfirmedOff),
        (status = 404, description = "There is no such node", body = super::Problem, content_type = "application/problem+json"),
        (status = 409, description = "The node is not lost", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn confirm_off(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<json::ConfirmOff>,
) -> Result<Json<json::ConfirmedOff>, Problem> {
    let json::ConfirmOff { node, old_machines, reason, actor } = body.validated()?;
    let request = api::ConfirmOffRequest {
        node: node.unwrap_or_default(),
        old_machines,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.confirm_off(&caller, request).await?).into()))
}
