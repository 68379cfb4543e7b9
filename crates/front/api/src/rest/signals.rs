//! The requests that send a signal to elements, and that requeue them.

use axum::Json;
use axum::extract::State;
use json::{Requeue, Requeued, Signal, Signaled};
use proto::api;

use super::request::{Body, Id};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Send a signal to a run, or to a part of it
///
/// The signal goes to its running elements, at most once. It answers once the request is committed.
#[utoipa::path(post, path = "/v1/runs/{id}/signal", tag = "runs", operation_id = "signal_elements",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = Signal,
    responses((status = 200, description = "The number of elements that get it", body = Signaled),
        (status = 409, description = "Nothing is running, or its node cannot be reached", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn signal(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<Signal>,
) -> Result<Json<Signaled>, Problem> {
    let Signal { select, signal, to, ids, reason, actor } = body.validated()?;
    let (id, ids) = id.or_list(select.as_deref(), ids)?.into_id_or_ids();
    let request = api::SignalElementsRequest {
        id,
        ids,
        signal: signal.unwrap_or_default(),
        to: proto::job::SignalTarget::from(model::SignalTarget::from(to)).into(),
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.signal_elements(&caller, request).await?).into()))
}

/// Requeue a run, or a part of it
///
/// Stops its placed elements as a cancel does. They then run again, without using up a retry.
#[utoipa::path(post, path = "/v1/runs/{id}/requeue", tag = "runs", operation_id = "requeue_elements",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = Requeue,
    responses((status = 200, description = "The number of elements that are being stopped", body = Requeued),
        (status = 409, description = "It has ended, or must not run twice", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn requeue(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<Requeue>,
) -> Result<Json<Requeued>, Problem> {
    let Requeue { select, ids, reason, actor } = body.validated()?;
    let (id, ids) = id.or_list(select.as_deref(), ids)?.into_id_or_ids();
    let request = api::RequeueElementsRequest {
        id,
        ids,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.requeue_elements(&caller, request).await?).into()))
}
