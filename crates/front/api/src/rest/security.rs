//! Tokens.

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use json::{CreateToken, CreatedToken, Revoke, RevokedToken, RotateToken, Tokens};
use proto::api;

use super::request::Body;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// List the tokens
///
/// Their texts are not included. Requires the role admin.
#[utoipa::path(get, path = "/v1/tokens", tag = "security", operation_id = "list_tokens",
    responses((status = 200, description = "All tokens", body = Tokens)))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<Tokens>, Problem> {
    let answer = rest.service.list_tokens(&caller).await?;
    Ok(Json(Tokens::from(&answer.tokens[..])))
}

/// Create a token
///
/// Only this response contains its text, which cannot be retrieved again. Requires the role admin.
#[utoipa::path(post, path = "/v1/tokens", tag = "security", operation_id = "create_token",
    request_body = CreateToken,
    responses((status = 201, description = "The token and its text", body = CreatedToken),
        (status = 409, description = "Its owner is a person whom it does not run as", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn create(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<CreateToken>,
) -> Result<Response, Problem> {
    let token = body.validated()?;
    if token.lasts_ms == Some(0) {
        let problem = "must be above 0; leave it out for a token that never expires";
        return Err(Problem::request_faults(vec![model::job::Fault::new("lasts_ms", problem)]));
    }

    let request = api::CreateTokenRequest {
        name: token.name,
        role: token.role,
        owner: token.owner.unwrap_or_default(),
        run_as: token.run_as,
        allow_exec: token.allow_exec,
        jobs: token.jobs,
        details: token.details.unwrap_or_default(),
        lasts_ms: token.lasts_ms.unwrap_or_default(),
        reason: token.reason.unwrap_or_default(),
        actor: token.actor.unwrap_or_default(),
    };
    let created = rest.service.create_token(&caller, request).await?;
    Ok((StatusCode::CREATED, Json(CreatedToken::from(&created))).into_response())
}

/// Revoke a token
///
/// This takes effect at once. Requests that are still in progress with it end soon. Requires the
/// role admin.
#[utoipa::path(post, path = "/v1/tokens/{token}/revoke", tag = "security", operation_id = "revoke_token",
    params(("token" = String, Path, description = "A token's id or name")),
    request_body = Revoke,
    responses((status = 200, description = "The revoked token, and the schedules that this pauses", body = RevokedToken)))]
pub(super) async fn revoke(
    State(rest): State<Rest>,
    caller: Caller,
    Path(token): Path<String>,
    body: Body<Revoke>,
) -> Result<Json<RevokedToken>, Problem> {
    let Revoke { dry_run, reason, actor } = body.validated()?;
    let request = api::RevokeTokenRequest {
        token,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
        dry_run,
    };
    Ok(Json(RevokedToken::from(&rest.service.revoke_token(&caller, request).await?)))
}

/// Rotate a token: replace its secret
///
/// Its rights, and the schedules that were applied with it, stay. Requires the role admin.
#[utoipa::path(post, path = "/v1/tokens/{token}/rotate", tag = "security", operation_id = "rotate_token",
    params(("token" = String, Path, description = "A token's id or name")),
    request_body = RotateToken,
    responses((status = 200, description = "The token and its new text", body = CreatedToken)))]
pub(super) async fn rotate(
    State(rest): State<Rest>,
    caller: Caller,
    Path(token): Path<String>,
    body: Body<RotateToken>,
) -> Result<Json<CreatedToken>, Problem> {
    let RotateToken { overlap_ms, lasts_ms, reason, actor } = body.validated()?;
    let request = api::RotateTokenRequest {
        token,
        overlap_ms,
        lasts_ms,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json(CreatedToken::from(&rest.service.rotate_token(&caller, request).await?)))
}
