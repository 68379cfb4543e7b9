//! Locks.

use axum::Json;
use axum::extract::{Path, State};
use json::{Lock, Locks, SetLock};
use proto::api;

use super::request::Body;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// List the locks that have a size, are held or are waited for
#[utoipa::path(get, path = "/v1/locks", tag = "jobs", operation_id = "list_locks",
    responses((status = 200, description = "The locks", body = Locks)))]
pub(super) async fn list(State(rest): State<Rest>, caller: Caller) -> Result<Json<Locks>, Problem> {
    Ok(Json((&rest.service.list_locks(&caller).await?).into()))
}

/// Set the size of a lock
///
/// A lock whose size is not set has the size 1. Requires the role operator.
#[utoipa::path(post, path = "/v1/locks/{lock}", tag = "jobs", operation_id = "set_lock",
    params(("lock" = String, Path, description = "The name of the lock")),
    request_body = SetLock,
    responses((status = 200, description = "The lock", body = Lock),
        (status = 409, description = "Too many locks have a size", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn set(
    State(rest): State<Rest>,
    caller: Caller,
    Path(name): Path<String>,
    body: Body<SetLock>,
) -> Result<Json<Lock>, Problem> {
    let SetLock { size, reason, actor } = body.validated()?;
    let request = api::SetLockRequest {
        name,
        size,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json(Lock::from(&rest.service.set_lock(&caller, request).await?)))
}
