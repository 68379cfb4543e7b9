//! Named secrets.

use axum::Json;
use axum::extract::{Path, State};
use json::{ChangeRequest, Secret, Secrets, SetSecret};
use proto::api;

use super::request::Body;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// List the named secrets, without their values
#[utoipa::path(get, path = "/v1/secrets", tag = "security", operation_id = "list_secrets",
    responses((status = 200, description = "All secrets", body = Secrets)))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<Secrets>, Problem> {
    Ok(Json((&rest.service.list_secrets(&caller).await?).into()))
}

/// Set a named secret
///
/// Attempts that start from now on get the new value. No route returns it.
#[utoipa::path(post, path = "/v1/secrets/{secret}", tag = "security", operation_id = "set_secret",
    params(("secret" = String, Path, description = "The name of the secret")),
    request_body = SetSecret,
    responses((status = 200, description = "The secret", body = Secret),
        (status = 409, description = "It has another owner", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set(
    State(rest): State<Rest>,
    caller: Caller,
    Path(name): Path<String>,
    body: Body<SetSecret>,
) -> Result<Json<Secret>, Problem> {
    let SetSecret { value, mask, owner, reason, actor } = body.validated()?;
    let request = api::SetSecretRequest {
        name,
        value: value.ok_or_else(|| Problem::parameter("value", "is missing"))?.into(),
        mask,
        owner: owner.unwrap_or_default(),
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.set_secret(&caller, request).await?).into()))
}

/// Remove a named secret
#[utoipa::path(post, path = "/v1/secrets/{secret}/remove", tag = "security", operation_id = "remove_secret",
    params(("secret" = String, Path, description = "The name of the secret")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The secret as it was", body = Secret),
        (status = 409, description = "A registered job uses it", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn remove(
    State(rest): State<Rest>,
    caller: Caller,
    Path(name): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<Secret>, Problem> {
    let (reason, actor) = body.validated()?.into_parts();
    let request = api::RemoveSecretRequest { name, reason, actor };
    Ok(Json((&rest.service.remove_secret(&caller, request).await?).into()))
}
