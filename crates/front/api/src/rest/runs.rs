//! Runs: the list, a single run, and waiting for one.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_TYPE, ETAG, IF_MATCH, IF_NONE_MATCH, LINK};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri};
use json::{Ended, Job, Run, RunDetail, RunList, Waited};
use model::{Purpose, Role, TaskState};
use node_services::query;
use proto::{api, job};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use utoipa::IntoParams;

use super::query::{instant, labels, limit, states};
use super::request::{Id, Params};
use super::state::Rest;
use super::{cursor, negotiate};
use crate::auth::caller::Caller;
use crate::calls::runs::filter;
use crate::reply::problem::Problem;

/// Queries to the node for one page: each of them looks at a limited number of runs.
const QUERIES_MAX: usize = 8;
/// The default time to wait, in seconds.
const WAIT_DEFAULT_S: u64 = 30;
/// The longest time to wait, in seconds.
const WAIT_MAX_S: u64 = 300;

/// Filters for the runs. A run must match all that are given.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ListRuns {
    /// Whether to include ended runs. This is implied by `since`, `until`, `ended_before`,
    /// `exit_code`, and by final states in `state`.
    all: bool,
    /// Only runs in one of these states. Separate several by commas, or repeat the parameter.
    state: Vec<String>,
    /// Only runs of the job with this name.
    name: Option<String>,
    /// Only runs of this owner.
    owner: Option<String>,
    /// Only runs with this label, `KEY=VALUE`. Can be repeated; all labels must match.
    label: Vec<String>,
    /// Only runs that had not ended before this time.
    #[param(example = "2026-11-20T16:50:03Z")]
    since: Option<String>,
    /// Only runs that were submitted before this time.
    until: Option<String>,
    /// Only runs that ended before this time.
    ended_before: Option<String>,
    /// Only runs that ended with this exit code.
    exit_code: Option<i32>,
    /// The maximum number of runs.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
}

impl ListRuns {
    fn filter(&self) -> Result<api::RunFilter, Problem> {
        Ok(api::RunFilter {
            states: states(&self.state)?.iter().map(TaskState::to_string).collect(),
            name: self.name.clone().unwrap_or_default(),
            owner: self.owner.clone().unwrap_or_default(),
            labels: labels(&self.label)?,
            since_ms: instant("since", self.since.as_deref())?,
            until_ms: instant("until", self.until.as_deref())?,
            exit_code: self.exit_code,
            ended_before_ms: instant("ended_before", self.ended_before.as_deref())?,
        })
    }

    /// Whether the filter can match runs that have ended, by the same rules as `windlass ps`.
    fn includes_ended(&self) -> bool {
        let ended = |state: TaskState| state.is_final();
        self.all
            || self.exit_code.is_some()
            || self.since.is_some()
            || self.until.is_some()
            || self.ended_before.is_some()
            || states(&self.state).is_ok_and(|states| states.into_iter().any(ended))
    }
}

/// List runs, latest first
#[utoipa::path(get, path = "/v1/runs", tag = "runs", operation_id = "list_runs", params(ListRuns),
    responses((status = 200, description = "A page of runs; `Link` refers to the next one", body = RunList,
        headers(("Link" = String, description = "The next page, with `rel=\"next\"`; omitted on the last page")))))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Params(params): Params<ListRuns>,
) -> Result<Response, Problem> {
    let most = limit(params.limit)?;
    let filter = params.filter()?;
    let mut before = match &params.cursor {
        Some(cursor) => cursor::decode::<1>('r', cursor)?[0],
        None => 0,
    };

    let mut list = RunList { runs: Vec::new(), next_cursor: None, damaged: 0 };
    for _ in 0..QUERIES_MAX {
        let request = api::ListRunsRequest {
            all: params.includes_ended(),
            limit: most - list.runs.len() as u32,
            before,
            filter: Some(filter.clone()),
            name_as_id: false,
        };
        let page = rest.service.list_runs(&caller, request).await?;
        list.runs.extend(page.runs.iter().map(Run::from));
        list.damaged += page.damaged;
        before = page.next_before;
        if before == 0 || list.runs.len() >= most as usize {
            break;
        }
    }

    let mut headers = HeaderMap::new();
    if before > 0 {
        let next = cursor::encode('r', &[before]);
        headers.extend(cursor::link(&uri, &next).map(|link| (LINK, link)));
        list.next_cursor = Some(next);
    }
    Ok((headers, Json(list)).into_response())
}

/// Why a run is asked for.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct GetRun {
    /// What you will do with the run: `look` (the default), `depend`, `change` or `control`. Except with
    /// `look`, a name is refused if it may select a colleague's run by mistake. With `control`, it prefers an
    /// unfinished run of yours to a later one that has ended.
    #[param(example = "depend")]
    purpose: Option<String>,
}

/// Show a run
///
/// Its `ETag` changes whenever the response does.
#[utoipa::path(get, path = "/v1/runs/{id}", tag = "runs", operation_id = "get_run",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), GetRun,
        ("If-None-Match" = Option<String>, Header, description = "The `ETag` of a previous response")),
    responses((status = 200, description = "The run", body = RunDetail,
            headers(("ETag" = String, description = "The `ETag` of the response"))),
        (status = 304, description = "The run has not changed")))]
pub(super) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(params): Params<GetRun>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let purpose = filter::purpose(&params.purpose.unwrap_or_default())?;
    let (body, etag) = render_run(&rest, &caller, &id.0, purpose).await?;
    let known = has_etag(&headers, IF_NONE_MATCH, &etag).unwrap_or(false);
    let etag = HeaderValue::from_str(&etag).expect("hexadecimal digits are valid in a header");
    let tag = [(ETAG, etag)];
    Ok(if known {
        (StatusCode::NOT_MODIFIED, tag).into_response()
    } else {
        (tag, [(CONTENT_TYPE, negotiate::JSON)], body).into_response()
    })
}

/// The JSON of a run, and its `ETag`.
async fn render_run(
    rest: &Rest,
    caller: &Caller,
    id: &str,
    purpose: Purpose,
) -> Result<(Vec<u8>, String), Problem> {
    let detail = detail(rest.service.run_detail(caller, id, purpose, &[], 1).await?);
    let body = serde_json::to_vec(&detail).expect("the value is valid JSON");
    let etag = format!("\"{}\"", hex::encode(&Sha256::digest(&body)[..16]));
    Ok((body, etag))
}

fn detail(detail: query::RunDetail) -> RunDetail {
    let query::RunDetail { summary, spec, canceled, rerun_of, kept, children, .. } = detail;
    RunDetail {
        run: Run::from(&summary),
        job: Job::from(&*spec),
        images: json::PinnedImage::all_of(&spec),
        canceled: canceled.map(|cause| (&job::Because::from(cause)).into()),
        rerun_of: rerun_of.map(|run| run.0),
        kept: kept.map(|cause| (&job::Because::from(cause)).into()),
        source: spec.source.as_deref().map(|source| (&job::Source::from(source)).into()),
        parent: spec.graph.parent.map(|parent| job::Attempt::from(parent.attempt).into()),
        children: children.iter().map(Into::into).collect(),
        failure_site: detail.failure_site.as_ref().map(Into::into),
    }
}

/// Refuses the request if `If-Match` is given and the run has changed.
pub(super) async fn check_etag(
    rest: &Rest,
    caller: &Caller,
    id: &str,
    headers: &HeaderMap,
) -> Result<(), Problem> {
    if !headers.contains_key(IF_MATCH) {
        return Ok(());
    }
    let (_, etag) = render_run(rest, caller, id, Purpose::Look).await?;
    if has_etag(headers, IF_MATCH, &etag) == Some(true) {
        return Ok(());
    }
    let title = "the run has changed";
    let detail = format!("run `{id}` is not in the state that `If-Match` names any more");
    let mut problem =
        Problem::new(StatusCode::PRECONDITION_FAILED, "precondition-failed", title, detail);
    problem.etag = Some(etag);
    Err(problem.hint("fetch the run again, then retry if needed"))
}

/// Whether a header lists this `ETag`; `None` if there is no such header.
fn has_etag(headers: &HeaderMap, header: HeaderName, etag: &str) -> Option<bool> {
    let mut all = headers.get_all(header).iter().peekable();
    all.peek()?;
    let mut tags = all.filter_map(|value| value.to_str().ok()).flat_map(|list| list.split(','));
    // A compressing proxy marks the tag as weak; it still identifies the same run.
    Some(tags.any(|tag| matches!(tag.trim(), "*") || tag.trim().trim_start_matches("W/") == etag))
}

/// What to wait for, and how long.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Wait {
    /// Waits only for this part of the run.
    #[param(example = "main[3-7]")]
    select: Option<String>,
    /// The maximum time to wait, in seconds.
    #[param(minimum = 0, maximum = 300, default = 30)]
    timeout: Option<u64>,
}

/// Wait for the end of a run
///
/// Responds when the run has ended, or after the timeout with `ended: null`; in that case, repeat
/// the request.
#[utoipa::path(get, path = "/v1/runs/{id}/wait", tag = "runs", operation_id = "wait_for_run",
    params(("id" = String, Path, description = "A run's number, `last`, or a job's name"), Wait),
    responses((status = 200, description = "The result of the run, if it has ended", body = Waited),
        (status = 409, description = "The caller is a task that holds the quota which the run needs", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn wait(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    Params(params): Params<Wait>,
) -> Result<Json<Waited>, Problem> {
    caller.require_role(Role::Viewer, "wait for a run")?;
    let seconds = params.timeout.unwrap_or(WAIT_DEFAULT_S);
    if seconds > WAIT_MAX_S {
        return Err(Problem::parameter("timeout", format!("{seconds} is not 0 to {WAIT_MAX_S}")));
    }
    let id = id.select(params.select.as_deref());
    let (_, id) = rest.service.locate_for(&caller, &id, Purpose::Depend).await?;
    let handle = &rest.service.handle;
    let mut progress = handle.runs().progress(&id).await?;
    // If it has already ended, the result is returned even with a timeout of 0.
    let wait_max = Duration::from_secs(if progress.is_done { 60 } else { seconds });
    let waiting = handle.runs().wait(&id, |now| progress = now);
    let waiting = handle.runs().unless_deadlocked(caller.parent(), &id, waiting);
    let ended = match tokio::time::timeout(wait_max, waiting).await {
        Ok(end) => Some(Ended::from(&caller.seen_end(end??))),
        Err(_) => None,
    };
    Ok(Json(Waited { ended, elements_ended: progress.ended, elements: progress.total }))
}
