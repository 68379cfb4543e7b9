//! Requests that keep a run for good, and that delete runs.

use axum::Json;
use axum::extract::State;
use json::{KeepRun, KeptRuns, Purge, Purged};
use model::job::Fault;
use proto::api;

use super::query::instant;
use super::request::{Body, Id};
use super::state::Rest;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// Keep a run for good
///
/// It neither expires nor is purged, and keeps its files and output. It need not have ended.
#[utoipa::path(post, path = "/v1/runs/{id}/keep", tag = "runs", operation_id = "keep_run",
    params(("id" = String, Path, description = "A run's number, `last`, a job's name, or `-` for the `ids` in the body")),
    request_body = KeepRun,
    responses((status = 200, description = "The run is kept, or no longer", body = KeptRuns),
        (status = 409, description = "Too many runs are kept, or a control node has an older version", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn keep(
    State(rest): State<Rest>,
    caller: Caller,
    id: Id,
    body: Body<KeepRun>,
) -> Result<Json<KeptRuns>, Problem> {
    let KeepRun { undo, ids, reason, actor } = body.validated()?;
    let (ids, keep_going) = id.or_list(None, ids)?.into_ids();
    let request = api::KeepRunsRequest {
        ids,
        keep_going,
        undo,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json((&rest.service.keep_runs(&caller, request).await?).into()))
}

/// Delete ended runs
///
/// Only runs that match all given conditions are deleted. If there are none, `all` must be set. The
/// deletion continues even if the caller disconnects. Runs that are still needed stay, and are listed
/// in `spared`.
#[utoipa::path(post, path = "/v1/runs/purge", tag = "runs", operation_id = "purge_runs",
    request_body = Purge,
    responses((status = 200, description = "What was deleted, or would be deleted", body = Purged),
        (status = 404, description = "One of `runs` does not exist", body = super::Problem, content_type = "application/problem+json"),
        (status = 409, description = "One of `runs` has not ended, other owners have runs with that name, or a control node has an older version", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn purge(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<Purge>,
) -> Result<Json<Purged>, Problem> {
    let purge = body.validated()?;
    let labels = purge.labels.iter();
    let filter = api::RunFilter {
        states: purge.states,
        name: purge.name.unwrap_or_default(),
        owner: purge.owner.unwrap_or_default(),
        labels: labels
            .map(|(name, value)| proto::job::Variable { name: name.clone(), value: value.clone() })
            .collect(),
        since_ms: 0,
        until_ms: instant("until", purge.until.as_deref())?,
        exit_code: purge.exit_code,
        ended_before_ms: instant("ended_before", purge.ended_before.as_deref())?,
    };

    let has_filter = filter != api::RunFilter::default();
    let has_numbers = !purge.runs.is_empty();
    if has_numbers && has_filter {
        return Err(fault("runs", "cannot be combined with other filters"));
    }
    if purge.all && (has_filter || has_numbers) {
        return Err(fault("all", "cannot be combined with other filters"));
    }
    if !purge.all && !has_filter && !has_numbers {
        return Err(fault("all", "is required if no other filter selects runs"));
    }

    let dry_run = purge.dry_run;
    let actor = purge.actor.unwrap_or_default();
    let reason = purge.reason.unwrap_or_default();
    let answer = if has_numbers {
        let request = api::PurgeRunsRequest { runs: purge.runs, dry_run, actor, reason };
        rest.service.purge_runs(&caller, request).await?
    } else {
        let request = api::PurgeRequest { filter: Some(filter), dry_run, actor, reason };
        rest.service.purge(&caller, request).await?
    };
    Ok(Json(Purged::new(&answer, dry_run)))
}

fn fault(field: &str, problem: &str) -> Problem {
    Problem::request_faults(vec![Fault { field: field.to_owned(), problem: problem.to_owned() }])
}
