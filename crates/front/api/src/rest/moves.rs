//! The request that moves elements to another node.

use axum::Json;
use axum::extract::State;
use json::{Move, Moving};
use proto::api;

use super::request::{Body, Id};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Move a run, or a part of it
///
/// Asks its placed elements for a checkpoint, from which they continue on another node. It answers once
/// the request is committed.
#[utoipa::path(post, path = "/v1/runs/{id}/move", tag = "runs", operation_id = "move_elements",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name")),
    request_body = Move,
    responses((status = 200, description = "The number of elements that move", body = Moving),
        (status = 409, description = "Nothing can move, or the node cannot take it", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn move_elements(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<Move>,
) -> Result<Json<Moving>, Problem> {
    let Move { select, to, reason, actor } = body.validated()?;
    let request = api::MoveElementsRequest {
        id: id.select(select.as_deref()),
        to: to.unwrap_or_default(),
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.move_elements(&caller, request).await?).into()))
}
