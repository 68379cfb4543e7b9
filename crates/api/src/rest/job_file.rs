//! Job files in requests: read, planned, and made into a job that runs once.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Request, State};
use json::Plan;
use model::job::Fault;
use model::job::limits::JOB_BYTES_MAX;
use model::{JobDefinition, JobSpec, Role};
use node::query::jobs::task_nodes;
use system::blocking::in_place;
use system::now_ms;

use super::problem::Problem;
use super::request::{self, while_wanted};
use super::state::Rest;
use super::warnings::warn;
use crate::caller::Caller;

/// Reads the job file of a submitter, and adds its warnings to the response. Also returns its text.
pub(super) async fn read(
    caller: &Caller,
    request: Request,
    is_registered: bool,
) -> Result<(JobDefinition, Arc<str>), Problem> {
    let (what, bytes_max) = match is_registered {
        true => ("apply a job", model::definition::limits::BYTES_MAX),
        false => ("submit a job file", JOB_BYTES_MAX),
    };
    // Reading a file takes long enough to ask first.
    caller.require_role(Role::Submitter, what)?;
    let (parts, body) = request.into_parts();
    let text = request::job_file(&parts.headers, body, bytes_max).await?;
    let read = while_wanted(move |is_wanted| {
        let options = jobfile::Options { needs_name: is_registered, ..Default::default() };
        let definition = jobfile::read_while(&text, &options, is_wanted).map_err(problem)?;
        let warnings = jobfile::locate(&text, &jobfile::warnings(&definition, now_ms()));
        Ok::<_, Problem>((definition, text, warnings))
    });
    let (definition, text, warnings) = read.await?;
    warn(&parts.extensions, warnings.into_iter().map(|warning| with_place(warning).to_string()));
    Ok((definition, text))
}

/// The job of a file, with the defaults of its parameters and without its schedules.
pub(super) async fn job(caller: &Caller, request: Request) -> Result<JobSpec, Problem> {
    let (definition, text) = read(caller, request, false).await?;
    let moment = timetable::moment(&definition, now_ms());
    in_place(|| definition.into_instance(&[], moment)).map_err(|faults| in_file(&text, &faults))
}

/// The problem for faults of the definition that was read from this text.
pub(super) fn in_file(text: &str, faults: &[Fault]) -> Problem {
    problem(in_place(|| jobfile::locate(text, faults)))
}

fn problem(faults: Vec<document::Fault>) -> Problem {
    Problem::faults(faults.into_iter().map(with_place).collect())
}

/// A fault of a file, with its field and its place.
fn with_place(document::Fault { position, problem, hint }: document::Fault) -> Fault {
    let split = problem.split_once(": ").filter(|(field, _)| !field.contains(' '));
    let (field, problem) = split.unwrap_or(("body", &problem));
    let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
    let document::Position { line, column, .. } = position;
    let place = if line > 0 { format!(" (line {line}, column {column})") } else { String::new() };
    Fault::new(field, &format!("{problem}{hint}{place}"))
}

/// Check a job file, and show where its tasks could run
///
/// Changes nothing. The file needs no name.
#[utoipa::path(post, path = "/v1/plan", tag = "jobs", operation_id = "plan_job",
    request_body(description = "A job file", content((Object = "application/json"), (Object = "application/yaml"))),
    responses((status = 200, description = "The nodes for each task", body = Plan)))]
pub(super) async fn plan(
    State(rest): State<Rest>,
    caller: Caller,
    request: Request,
) -> Result<Json<Plan>, Problem> {
    let (job, runs) = (job(&caller, request).await?, rest.service.handle.runs());
    let tasks = runs.read(|view, _| {
        Ok(job.tasks.iter().map(|task| (&task_nodes(view, &job, task)).into()).collect())
    });
    Ok(Json(Plan { tasks: tasks.await? }))
}
