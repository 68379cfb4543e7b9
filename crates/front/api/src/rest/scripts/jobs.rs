//! What can be asked of a job once it is there.

use axum::Json;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use driver_http::Verdict;
use http::Uri;
use http::header::CONTENT_TYPE;
use model::Missing;
use node_services::{LogsRequest, Refused};
use proto::api::{CancelRequest, ListRunsRequest, SetPriorityRequest};
use proto::released_texts::SET_GOOD;
use serde::{Deserialize, Serialize};

use super::super::query::limit;
use super::super::request::{self, Id, Params};
use super::super::state::Rest;
use super::new::parse;
use super::status::{self, JobStatus};
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// The most bytes of a log in one response.
const LOG_BYTES_MAX: usize = 8 << 20;
const UPDATE_BYTES_MAX: usize = 64 << 10;

/// The run with this id. Below `/scheduler` that may also be the number of any run.
async fn find(rest: &Rest, caller: &Caller, uri: &Uri, id: &str) -> Result<u64, Refused> {
    let number = if uri.path().starts_with("/scheduler") { id.parse().ok() } else { None };
    let found = status::find(&rest.service, caller, id).await?.or(number);
    found.ok_or_else(|| Refused::no_such(Missing::Job, id))
}

pub(super) async fn status(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Id(id): Id,
) -> Result<Json<JobStatus>, Problem> {
    let run = find(&rest, &caller, &uri, &id).await?;
    Ok(Json(status::of(&rest.service, &caller, run).await?))
}

pub(super) async fn kill(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Id(id): Id,
) -> Result<Json<JobStatus>, Problem> {
    let may_come_late = uri.path().starts_with("/processor")
        && driver_http::is_request_id(&id)
        && id != driver_http::PROBE_ID;
    let run = match find(&rest, &caller, &uri, &id).await {
        Err(Refused::NotFound(..)) if may_come_late => {
            status::forbid(&rest.service, &caller, &id).await?
        }
        found => found?,
    };
    cancel(&rest, &caller, run, "it was killed").await?;
    Ok(Json(status::of(&rest.service, &caller, run).await?))
}

async fn cancel(rest: &Rest, caller: &Caller, run: u64, reason: &str) -> Result<(), Refused> {
    let request = CancelRequest {
        ids: vec![run.to_string()],
        reason: reason.to_owned(),
        ..CancelRequest::default()
    };
    rest.service.cancel(caller, request).await.map(drop)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Update {
    status: Option<Verdict>,
    priority: Option<u32>,
}

pub(super) async fn update(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Id(id): Id,
    request: Request,
) -> Result<Json<JobStatus>, Problem> {
    let run = find(&rest, &caller, &uri, &id).await?;
    let Update { status, priority } =
        parse(&request::read(request.into_body(), UPDATE_BYTES_MAX).await?)?;

    if let Some(priority) = priority {
        let request = SetPriorityRequest {
            ids: vec![run.to_string()],
            priority,
            ..SetPriorityRequest::default()
        };
        rest.service.set_priority(&caller, request).await?;
    }

    match status {
        Some(Verdict::Good) => cancel(&rest, &caller, run, SET_GOOD).await?,
        Some(Verdict::Error) => cancel(&rest, &caller, run, "its status was set to error").await?,
        None if priority.is_some() || uri.path().starts_with("/scheduler") => {}
        _ => {
            let problem = "give a `status` of `good` or `error`, or a `priority`";
            return Err(Refused::invalid(problem).into());
        }
    }

    Ok(Json(status::of(&rest.service, &caller, run).await?))
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct From {
    offset: u64,
}

pub(super) async fn log(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Id(id): Id,
    Params(From { offset }): Params<From>,
) -> Result<Response, Problem> {
    let run = find(&rest, &caller, &uri, &id).await?;
    let id = rest.service.locate_output(&caller, &run.to_string()).await?;
    let mut logs = rest.service.handle.runs().logs(&id, LogsRequest::default()).await?;
    let mut skip = offset;
    let mut part = Vec::new();
    while part.len() < LOG_BYTES_MAX
        && let Some(chunk) = logs.next().await.transpose()?
    {
        // A mark of Windlass may come and go, and would shift all offsets after it.
        let data = if chunk.stream > 2 { &[][..] } else { &chunk.data };
        let skipped = data.len().min(skip.try_into().unwrap_or(usize::MAX));
        skip -= skipped as u64;
        part.extend_from_slice(&data[skipped..]);
    }
    Ok(([(CONTENT_TYPE, "application/octet-stream")], part).into_response())
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Page {
    limit: Option<u32>,
    before: u64,
}

#[derive(Serialize)]
pub(super) struct Jobs {
    jobs: Vec<JobStatus>,
    next_before: Option<u64>,
}

pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    Params(page): Params<Page>,
) -> Result<Json<Jobs>, Problem> {
    let request = ListRunsRequest {
        all: true,
        limit: limit(page.limit)?,
        before: page.before,
        ..ListRunsRequest::default()
    };
    let found = rest.service.list_runs(&caller, request).await?;
    let mut jobs = Vec::new();
    for run in found.runs {
        match status::of(&rest.service, &caller, run.run).await {
            // It was purged meanwhile.
            Err(Refused::NotFound(..)) => {}
            status => jobs.push(status?),
        }
    }
    Ok(Json(Jobs { jobs, next_before: Some(found.next_before).filter(|run| *run > 0) }))
}
