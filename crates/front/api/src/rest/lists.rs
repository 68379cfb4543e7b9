//! Uploads of lists, in pieces: if the client is faster than the disk, it has to wait.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http_body_util::BodyExt;
use json::{ItemsKind, List};
use serde::Deserialize;
use utoipa::IntoParams;

use super::binary::Binary;
use super::request::{Params, timeout_problem};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::calls::transfer::list_text::ListText;
use crate::reply::problem::Problem;

/// How long a client may take to send the next piece.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// The format of the list.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Upload {
    /// The kind of its items.
    kind: ItemsKind,
}

/// Upload a list of items
///
/// The body is the list itself, of any size that fits on the disk. It is kept as long as a run
/// refers to it, and for some time before the first one does. With the kind `file`, it is a file of
/// at most 4 MiB that tasks read as standard input.
#[utoipa::path(post, path = "/v1/lists", tag = "lists", operation_id = "upload_list", params(Upload),
    request_body(content = inline(Binary), content_type = "application/octet-stream", description = "The list"),
    responses((status = 201, description = "The list is on disk", body = List),
        (status = 408, description = "The body took too long", body = super::Problem, content_type = "application/problem+json"),
        (status = 422, description = "The list is not of this kind", body = super::Problem, content_type = "application/problem+json"),
        (status = 507, description = "There is not enough disk space", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn upload(
    State(rest): State<Rest>,
    caller: Caller,
    Params(Upload { kind }): Params<Upload>,
    mut body: Body,
) -> Result<Response, Problem> {
    caller.require_submitter_or_task("upload a list")?;
    let mut upload = rest.service.handle.uploads().begin(kind.into()).await?;
    let mut text = ListText::new(kind.into());
    loop {
        let piece = tokio::time::timeout(PIECE_TIMEOUT, body.frame()).await;
        let Some(piece) = piece.map_err(|_| timeout_problem("the next piece"))? else { break };
        let piece = piece
            .map_err(|error| Problem::bad_request(format!("the list ended early: {error}")))?;
        // Trailers are not part of the list.
        if let Ok(bytes) = piece.into_data() {
            upload.write(text.piece(bytes.to_vec())?).await?;
        }
    }
    upload.write(text.rest()?).await?;
    let stored = upload.finish().await?;
    let list = List {
        blob: hex::encode(stored.items.blob_sha256),
        kind,
        items: stored.count,
        bytes: stored.bytes,
    };
    Ok((StatusCode::CREATED, Json(list)).into_response())
}
