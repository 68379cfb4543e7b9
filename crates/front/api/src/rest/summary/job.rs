//! Jobs over time: their latest runs, and the files in which two versions differ.

use axum::Json;
use axum::extract::State;
use files::{Entry, Hash, Tree};
use json::{ChangedFiles, Grid, GridRun, LatestRun, LatestRuns};
use model::instant::rfc3339_ms;
use model::{JobId, RangeSet};
use node_services::query::summary;
use proto::api::RunSummary;
use serde::Deserialize;
use utoipa::IntoParams;

use super::text;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::rest::query::limit;
use crate::rest::request::Params;
use crate::rest::state::Rest;

const JOBS_MAX: usize = 100;
const LATEST_MAX: usize = 12;
const FILES_MAX: usize = 1_000;

pub(super) fn job_id(text: &str) -> Result<JobId, Problem> {
    text.parse::<JobId>().map_err(|invalid| Problem::parameter("job", invalid.to_string()))
}

/// Some runs of a job.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct OfJob {
    /// The name of the job, which need not be registered.
    job: String,
    /// The maximum number of runs.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    limit: Option<u32>,
}

/// Show the state of each task in the latest runs of a job
#[utoipa::path(get, path = "/v1/grid", tag = "jobs", operation_id = "get_grid",
    params(OfJob),
    responses((status = 200, description = "The grid", body = Grid)))]
pub(in crate::rest) async fn grid(
    State(rest): State<Rest>,
    caller: Caller,
    Params(wanted): Params<OfJob>,
) -> Result<Json<Grid>, Problem> {
    let job = job_id(&wanted.job)?;
    let limit = limit(wanted.limit)? as usize;
    let runs = rest.service.handle.runs();
    let grid = runs
        .read(|view, history| Ok(summary::grid(view, history, &caller.observer(), &job, limit)))
        .await?;
    let positions = |rows: &RangeSet| text(&Vec::from_iter(rows.ranges()));
    let run = |column: &summary::Column| GridRun {
        run: json::Run::from(&column.summary),
        version: column.version,
        schedule: column.schedule.clone(),
        rerun_of: column.rerun_of.map(|run| run.0),
        states: column
            .states
            .iter()
            .map(|(state, rows)| (state.to_string(), positions(rows)))
            .collect(),
    };
    let ticks = grid.ticks.iter().map(Into::into).collect();
    Ok(Json(Grid { runs: grid.runs.iter().map(run).collect(), ticks, tasks: grid.tasks }))
}

/// Some jobs.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct OfJobs {
    /// The name of a job. Repeat it for up to 100.
    job: Vec<String>,
}

/// List the latest runs of each given job
#[utoipa::path(get, path = "/v1/latest-runs", tag = "jobs", operation_id = "list_latest_runs",
    params(OfJobs),
    responses((status = 200, description = "Their runs", body = LatestRuns)))]
pub(in crate::rest) async fn latest(
    State(rest): State<Rest>,
    caller: Caller,
    Params(wanted): Params<OfJobs>,
) -> Result<Json<LatestRuns>, Problem> {
    if wanted.job.len() > JOBS_MAX {
        return Err(Problem::parameter("job", format!("may be given {JOBS_MAX} times")));
    }
    let jobs = wanted.job.iter().map(|job| job_id(job)).collect::<Result<Vec<_>, _>>()?;
    let runs = rest.service.handle.runs();
    let found = runs
        .read(|view, history| {
            Ok(summary::latest(view, history, &caller.observer(), &jobs, LATEST_MAX))
        })
        .await?;
    let run = |run: &RunSummary| LatestRun {
        run: run.run,
        state: run.state.clone(),
        shown_state: json::shown_state(run).to_owned(),
        held: run.held.is_some(),
        awaiting_approval: !run.awaiting_approval.is_empty(),
        submitted_at: rfc3339_ms(run.submitted_ms),
    };
    Ok(Json(LatestRuns {
        jobs: found
            .iter()
            .map(|(job, runs)| (job.to_string(), runs.iter().map(run).collect()))
            .collect(),
    }))
}

/// Two uploads, each by the `tree` that a job names in `files`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct Trees {
    /// The earlier one; none by default.
    from: Option<String>,
    /// The later one; none by default.
    to: Option<String>,
}

/// List the files in which two uploads differ
#[utoipa::path(get, path = "/v1/changed-files", tag = "files", operation_id = "list_changed_files",
    params(Trees),
    responses((status = 200, description = "Their paths", body = ChangedFiles),
        (status = 404, description = "An upload is not kept any more", body = Problem, content_type = "application/problem+json")))]
pub(in crate::rest) async fn changed_files(
    State(rest): State<Rest>,
    Params(Trees { from, to }): Params<Trees>,
) -> Result<Json<ChangedFiles>, Problem> {
    let load = async |name: &'static str, text: Option<String>| {
        let Some(text) = text else { return Ok::<_, Problem>(Tree::default()) };
        let hash = hex::decode(text).ok().and_then(|bytes| Hash::try_from(bytes).ok());
        let hash =
            hash.ok_or_else(|| Problem::parameter(name, "is not a hash of 64 hexadecimal digits"))?;
        Ok(rest.service.handle.files().tree(hash).await?)
    };
    let from = load("from", from).await?;
    let to = load("to", to).await?;
    Ok(Json(system::blocking::in_place(|| difference(&from, &to))))
}

fn difference(from: &Tree, to: &Tree) -> ChangedFiles {
    let has_file =
        |tree: &Tree, path: &[u8]| tree.get(path).is_some_and(|entry| *entry != Entry::Dir);
    let new =
        to.entries().filter(|(path, entry)| has_file(to, path) && from.get(path) != Some(entry));
    let new = new.map(|(path, _)| (path, if has_file(from, path) { "changed" } else { "added" }));
    let removed = from.entries().filter(|(path, _)| has_file(from, path) && !has_file(to, path));
    let all: Vec<_> = new.chain(removed.map(|(path, _)| (path, "removed"))).collect();
    let listed = all
        .iter()
        .take(FILES_MAX)
        .map(|(path, how)| (String::from_utf8_lossy(path).into_owned(), (*how).to_owned()));
    ChangedFiles { files: listed.collect(), count: all.len() as u64 }
}
