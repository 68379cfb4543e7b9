//! Requests that change runs: submit, cancel, rerun.

use axum::Json;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::header::LOCATION;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use json::{Cancel, Cancellation, Job, Rerun, Submitted};
use model::job::ExpectedFile;
use proto::api;
use serde::Deserialize;

use super::job_file;
use super::request::{self, Body, Id, is_yaml};
use super::runs::check_etag;
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Makes a retry safe.
const KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// Marks a response that repeats an earlier one.
const REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");
/// The files of which a node must not have a stale copy. They describe one submission, so they are no part of its job.
const EXPECTED: HeaderName = HeaderName::from_static("windlass-expected-files");

/// An [`ExpectedFile`] in that header.
#[derive(Deserialize)]
struct Expected {
    path: String,
    digest: u64,
    since_ms: u64,
}

/// Submit a job
///
/// Responds when the job is on disk. Omitted fields have default values, and all errors in an
/// invalid job are reported at once. If there is no response, repeat the request with the same
/// `Idempotency-Key`. With `application/yaml`, the body is a job file, which runs once with the defaults
/// of its parameters.
#[utoipa::path(post, path = "/v1/runs", tag = "runs", operation_id = "submit_job",
    params(("Idempotency-Key" = Option<String>, Header, description = "1 to 255 bytes, chosen by the caller. For at least 24 hours, the same key with the same job returns the same response; with a different job, the request is refused with 422")),
    request_body(content((Job = "application/json"), (Object = "application/yaml"))),
    responses((status = 201, description = "The new run", body = Submitted,
        headers(("Location" = String, description = "The path of the run"),
            ("Idempotent-Replayed" = String, description = "`true` if the key had been used before"))),
        (status = 409, description = "A control node has an older version, which does not support the job", body = super::Problem, content_type = "application/problem+json"),
        (status = 507, description = "There is not enough disk space", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn submit(
    State(rest): State<Rest>,
    caller: Caller,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    // Reading a job takes long enough to ask first.
    caller.require_submitter_or_task("submit a job")?;
    let (mut spec, file) = if is_yaml(&headers) {
        let (spec, text) = job_file::job(&caller, request).await?;
        (spec, Some(text))
    } else {
        (request::job(&caller, request).await?, None)
    };
    if spec.origin.is_empty() {
        "rest".clone_into(&mut spec.origin);
    }
    if let (Some(header), Some(task)) = (headers.get(EXPECTED), spec.tasks.first_mut()) {
        task.process.expected_files = expected_files(header)?;
    }

    match (rest.service.submit_spec(&caller, spec, &key(&headers)?).await, file) {
        (Err(refused), Some(text)) => Err(job_file::refusal(&text, refused)),
        (submitted, _) => Ok(created(&submitted?)),
    }
}

fn expected_files(header: &HeaderValue) -> Result<Vec<ExpectedFile>, Problem> {
    let files: Vec<Expected> = serde_json::from_slice(header.as_bytes()).map_err(|_| {
        let problem = "must be a JSON list of objects with `path`, `digest` and `since_ms`";
        Problem::parameter("Windlass-Expected-Files", problem)
    })?;
    let file =
        |Expected { path, digest, since_ms }: Expected| ExpectedFile { path, digest, since_ms };
    Ok(files.into_iter().map(file).collect())
}

/// Repeat a run that has ended, or a part of it
///
/// Creates a new run, which refers to the old one and keeps its results for all elements that are
/// not repeated.
#[utoipa::path(post, path = "/v1/runs/{id}/rerun", tag = "runs", operation_id = "rerun",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"),
        ("Idempotency-Key" = Option<String>, Header, description = "As for submitting a job")),
    request_body = Rerun,
    responses((status = 201, description = "The new run", body = Submitted,
        headers(("Location" = String, description = "The path of the run"),
            ("Idempotent-Replayed" = String, description = "`true` if the key had been used before"))),
        (status = 409, description = "A control node has an older version, which does not support the job", body = super::Problem, content_type = "application/problem+json"),
        (status = 507, description = "There is not enough disk space", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn rerun(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    headers: HeaderMap,
    body: Body<Rerun>,
) -> Result<Response, Problem> {
    let idempotency_key = key(&headers)?;
    let rerun = body.validated()?;
    let id = id.select(rerun.select.as_deref());
    let request = rerun.into_request(id).map_err(Problem::faults)?;
    let request = api::RerunRequest { idempotency_key, ..request };
    Ok(created(&rest.service.rerun(&caller, request).await?))
}

/// The response to a request that created a run.
pub(super) fn created(answer: &api::SubmitResponse) -> Response {
    let mut headers = HeaderMap::new();
    let location = HeaderValue::try_from(format!("/v1/runs/{}", answer.run));
    headers.insert(LOCATION, location.expect("digits are valid in a header"));
    if answer.repeated {
        headers.insert(REPLAYED, HeaderValue::from_static("true"));
    }
    (StatusCode::CREATED, headers, Json(Submitted::from(answer))).into_response()
}

pub(super) fn key(headers: &HeaderMap) -> Result<String, Problem> {
    let mut keys = headers.get_all(KEY).iter();
    let Some(key) = keys.next() else { return Ok(String::new()) };
    let text = key.to_str().ok().filter(|key| (1..=255).contains(&key.len()));
    match (text, keys.next()) {
        (Some(key), None) => Ok(key.to_owned()),
        _ => {
            let problem = "must be one key of 1 to 255 visible ASCII characters";
            Err(Problem::parameter("Idempotency-Key", problem))
        }
    }
}

/// Cancel a run or a part of it
///
/// Elements that have not started end at once, and running ones are stopped; use `wait` to find out
/// when that is done. With `If-Match`, the request is refused if the run has changed. This is
/// checked just before the cancellation.
#[utoipa::path(post, path = "/v1/runs/{id}/cancel", tag = "runs", operation_id = "cancel_run",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body"),
        ("If-Match" = Option<String>, Header, description = "The `ETag` of the run that the caller has seen")),
    request_body = Cancel,
    responses((status = 200, description = "The number of canceled elements", body = Cancellation),
        (status = 412, description = "The run has changed", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn cancel(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    headers: HeaderMap,
    body: Body<Cancel>,
) -> Result<Json<Cancellation>, Problem> {
    let Cancel { select, force, ids, reason, actor } = body.validated()?;
    check_etag(&rest, &caller, &id.0, &headers).await?;
    let (ids, keep_going) = id.or_list(select.as_deref(), ids)?.into_ids();
    let request = api::CancelRequest {
        ids,
        keep_going,
        force,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    let answer = rest.service.cancel(&caller, request).await?;
    Ok(Json(Cancellation::from(&answer)))
}
