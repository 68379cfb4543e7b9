//! Pools.

use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use json::{AddPool, Pool, Pools, RemovePool};
use proto::api;

use super::request::Body;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// List the pools with their machines
#[utoipa::path(get, path = "/v1/pools", tag = "nodes", operation_id = "list_pools",
    responses((status = 200, description = "All pools", body = Pools)))]
pub(super) async fn list(State(rest): State<Rest>, caller: Caller) -> Result<Json<Pools>, Problem> {
    Ok(Json((&rest.service.list_pools(&caller).await?).into()))
}

/// Add a pool, or replace its settings
///
/// Its provider has to answer. Requires the role admin.
#[utoipa::path(post, path = "/v1/pools", tag = "nodes", operation_id = "add_pool",
    request_body = AddPool,
    responses((status = 201, description = "The pool", body = Pool),
        (status = 409, description = "It exists with other settings", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn add(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<AddPool>,
) -> Result<(StatusCode, Json<Pool>), Problem> {
    let add = body.validated()?;
    if add.settings.program.is_some() && add.settings.ec2.is_some() {
        return Err(Problem::parameter("settings.ec2", "cannot be given together with `program`"));
    }
    let pool = rest.service.add_pool(&caller, add.into()).await?;
    Ok((StatusCode::CREATED, Json((&pool).into())))
}

/// Remove a pool
///
/// Its machines are drained and ended, and it is listed until they are gone. Requires the role admin.
#[utoipa::path(post, path = "/v1/pools/{pool}/remove", tag = "nodes", operation_id = "remove_pool",
    params(("pool" = String, Path, description = "The name of the pool")),
    request_body = RemovePool,
    responses((status = 200, description = "The pool as it was", body = Pool)))]
pub(super) async fn remove(
    State(rest): State<Rest>,
    caller: Caller,
    Path(name): Path<String>,
    body: Body<RemovePool>,
) -> Result<Json<Pool>, Problem> {
    let RemovePool { force, reason, actor } = body.validated()?;
    let request = api::RemovePoolRequest {
        name,
        force,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.remove_pool(&caller, request).await?).into()))
}
