//! Registered jobs.

use axum::Json;
use axum::extract::{Path, Request, State};
use axum::response::Response;
use http::{HeaderMap, Uri};
use json::{
    AppliedJobs, ChangeRequest, JobDetail, RegisteredJob, RegisteredJobs, StartJob, Submitted,
};
use model::job::Fault;
use node_services::Refused;
use proto::api;
use serde::Deserialize;
use utoipa::IntoParams;

use super::query::limit;
use super::request::{Body, NoParams, Params};
use super::state::Rest;
use super::submit::{created, key};
use super::{cursor, job_file};
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;

/// A page of a list.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Page {
    /// The maximum number of entries.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    pub(super) limit: Option<u32>,
    /// The `next_cursor` of the previous page.
    pub(super) cursor: Option<String>,
}

/// List the registered jobs
#[utoipa::path(get, path = "/v1/jobs", tag = "jobs", operation_id = "list_jobs", params(Page),
    responses((status = 200, description = "A page of jobs; `Link` refers to the next one", body = RegisteredJobs)))]
pub(super) async fn list(
    State(rest): State<Rest>,
    caller: Caller,
    uri: Uri,
    Params(page): Params<Page>,
) -> Result<(HeaderMap, Json<RegisteredJobs>), Problem> {
    let request =
        api::ListJobsRequest { limit: limit(page.limit)?, after: page.cursor.unwrap_or_default() };
    let page = rest.service.list_jobs(&caller, request).await?;
    Ok((cursor::headers(&uri, &page.next_after), Json((&page).into())))
}

/// How a job is applied.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Apply {
    /// Changes nothing, and tells what would change and where the tasks could run.
    dry_run: Option<bool>,
    /// The version that the job must have now; 0 if it must not exist.
    if_version: Option<u64>,
    /// A name for where the job comes from. If omitted, it keeps the source that it has.
    source: Option<String>,
    /// Another owner whose job an operator means to replace. A new job still belongs to the caller.
    owner: Option<String>,
    /// The variables for which an earlier `apply --env` ends, separated by commas.
    reset_env: Option<String>,
    /// A human-readable reason.
    reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    actor: Option<String>,
}

/// Register a job, or a new version of it
///
/// The body is a job file, in JSON or YAML. A file that equals the current version changes nothing.
#[utoipa::path(post, path = "/v1/jobs", tag = "jobs", operation_id = "apply_job", params(Apply),
    request_body(description = "A job file", content((Object = "application/json"), (Object = "application/yaml"))),
    responses((status = 200, description = "The version of the job", body = AppliedJobs),
        (status = 409, description = "The job has another version or owner, or a control node has an older one of Windlass", body = super::Problem, content_type = "application/problem+json"),
        (status = 507, description = "There is not enough disk space", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn apply(
    State(rest): State<Rest>,
    caller: Caller,
    Params(params): Params<Apply>,
    request: Request,
) -> Result<Json<AppliedJobs>, Problem> {
    let (definition, text) = job_file::read(&caller, request, true).await?;
    crate::calls::jobs::check_size([&definition])?;
    let job = api::JobToRegister {
        definition: Some(proto::encode_definition(&definition)),
        if_version: params.if_version,
    };
    drop(definition);

    let reset_env = params.reset_env.unwrap_or_default();
    let request = api::ApplyJobsRequest {
        jobs: vec![job],
        source: params.source.unwrap_or_default(),
        prune: false,
        owner: params.owner.unwrap_or_default(),
        reset_variables: Vec::from_iter(reset_env.split_terminator(',').map(str::to_owned)),
        dry_run: params.dry_run.unwrap_or_default(),
        reason: params.reason.unwrap_or_default(),
        actor: params.actor.unwrap_or_default(),
    };

    match rest.service.apply_jobs(&caller, request).await {
        Ok(answer) => Ok(Json(AppliedJobs::new(&answer.jobs, jobfile::diff))),
        Err(Refused::InvalidJob(faults)) => {
            let of_job = |Fault { field, problem }| Fault {
                field: field.strip_prefix("jobs[0].").unwrap_or(&field).to_owned(),
                problem,
            };
            Err(job_file::in_file(&text, &Vec::from_iter(faults.into_iter().map(of_job))))
        }
        Err(refused) => Err(refused.into()),
    }
}

/// Show a registered job and its versions
#[utoipa::path(get, path = "/v1/jobs/{job}", tag = "jobs", operation_id = "get_job",
    params(("job" = String, Path, description = "`nightly`, `nightly@3` for a version, or `NAMESPACE%2Fnightly`")),
    responses((status = 200, description = "The job", body = JobDetail)))]
pub(super) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    Path(job): Path<String>,
) -> Result<Json<JobDetail>, Problem> {
    let (answer, definition) = rest.service.find_job(&caller, &job).await?;
    Ok(Json(JobDetail::new(&answer, jobfile::to_value(&definition))))
}

/// Start a registered job
///
/// The run belongs to the caller, and has the caller's rights.
#[utoipa::path(post, path = "/v1/jobs/{job}/runs", tag = "jobs", operation_id = "start_job",
    params(("job" = String, Path, description = "`nightly`, or `nightly@3` for a version"),
        ("Idempotency-Key" = Option<String>, Header, description = "As for submitting a job")),
    request_body = StartJob,
    responses((status = 201, description = "The new run", body = Submitted,
        headers(("Location" = String, description = "The path of the run"),
            ("Idempotent-Replayed" = String, description = "`true` if the key had been used before"))),
        (status = 507, description = "There is not enough disk space", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn start(
    State(rest): State<Rest>,
    caller: Caller,
    Path(job): Path<String>,
    _: Params<NoParams>,
    headers: HeaderMap,
    body: Body<StartJob>,
) -> Result<Response, Problem> {
    let StartJob {
        params,
        not_before,
        start_delay_ms,
        hold,
        after,
        nodes,
        allow_drained,
        on,
        actor,
    } = body.validated()?;
    // A list that a script has filtered to nothing must not start the job on all its nodes.
    if nodes.as_ref().is_some_and(Vec::is_empty) {
        let problem = "names no node; leave it out to run on all nodes of the job";
        return Err(Problem::parameter("nodes", problem));
    }
    let nodes = nodes.unwrap_or_default();
    let alerts = on.into_spec().map_err(Problem::faults)?;
    let params =
        params.into_iter().map(|(name, value)| proto::job::Variable { name, value: value.into() });
    let registered = api::RegisteredRun {
        job,
        params: params.collect(),
        actor: actor.unwrap_or_default(),
        origin: "rest".to_owned(),
        not_before_ms: not_before.map_or(0, |at| at.0),
        start_delay_ms: start_delay_ms.unwrap_or_default(),
        starts_held: hold,
        alerts: alerts.iter().map(Into::into).collect(),
        after: after.into_iter().map(|after| (&model::After::from(after)).into()).collect(),
    };
    let request = api::SubmitRequest {
        aimed: Some(api::AimedRun { run: Some(registered), nodes, allow_drained }),
        idempotency_key: key(&headers)?,
        ..api::SubmitRequest::default()
    };
    Ok(created(&rest.service.submit(&caller, request).await?))
}

/// Remove a registered job
///
/// Its versions and schedules are removed with it. Its runs continue.
#[utoipa::path(post, path = "/v1/jobs/{job}/remove", tag = "jobs", operation_id = "remove_job",
    params(("job" = String, Path, description = "The name of the job")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The job as it was", body = RegisteredJob)))]
pub(super) async fn remove(
    State(rest): State<Rest>,
    caller: Caller,
    Path(job): Path<String>,
    body: Body<ChangeRequest>,
) -> Result<Json<RegisteredJob>, Problem> {
    let (reason, actor) = body.validated()?.into_parts();
    let answer =
        rest.service.remove_job(&caller, api::RemoveJobRequest { job, reason, actor }).await?;
    Ok(Json((&answer.job.unwrap_or_default()).into()))
}
