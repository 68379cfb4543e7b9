//! Job files in requests: read, planned, and made into a job that runs once.

use axum::Json;
use axum::extract::State;
use jobfile::JobFile;
use json::Plan;
use model::job::Fault;
use model::{JobSpec, Role};
use node::query::blocking::in_place;
use node::query::jobs::task_nodes;

use super::problem::Problem;
use super::request::JobFileText;
use super::state::Rest;
use crate::caller::Caller;
use crate::logins::now_ms;

/// Reads a job file of a submitter.
pub(super) fn read(caller: &Caller, text: &str, needs_name: bool) -> Result<JobFile, Problem> {
    // Reading a file takes long enough to ask first.
    caller.require_role(
        Role::Submitter,
        if needs_name { "apply a job" } else { "submit a job file" },
    )?;
    let options = jobfile::Options { needs_name, ..jobfile::Options::default() };
    in_place(|| jobfile::read(text, &options)).map_err(problem)
}

/// The job of a file, with the defaults of its parameters and without its schedules.
pub(super) fn job(caller: &Caller, text: &str) -> Result<JobSpec, Problem> {
    let mut file = read(caller, text, false)?;
    let moment = timetable::moment(&file.definition, now_ms());
    let job = std::mem::take(&mut file.definition).into_instance(&[], moment);
    let job = job
        .map_err(|faults| problem(faults.iter().map(|fault| file.locate(text, fault)).collect()))?;
    Ok(JobSpec { origin: "rest".to_owned(), ..job })
}

/// The faults of a file, each with its field and its place.
pub(super) fn problem(faults: Vec<document::Fault>) -> Problem {
    let fault = |document::Fault { position, problem, hint }| {
        let split = problem.split_once(": ").filter(|(field, _)| !field.contains(' '));
        let (field, problem) = split.unwrap_or(("body", &problem));
        let hint = hint.map(|hint| format!("; {hint}")).unwrap_or_default();
        let document::Position { line, column, .. } = position;
        let place =
            if line > 0 { format!(" (line {line}, column {column})") } else { String::new() };
        Fault { field: field.to_owned(), problem: format!("{problem}{hint}{place}") }
    };
    Problem::faults(faults.into_iter().map(fault).collect())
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
    JobFileText(text): JobFileText,
) -> Result<Json<Plan>, Problem> {
    let (job, runs) = (job(&caller, &text)?, rest.service.handle.runs());
    let tasks = runs.read(|view, _| {
        Ok(job.tasks.iter().map(|task| (&task_nodes(view, task)).into()).collect())
    });
    Ok(Json(Plan { tasks: tasks.await? }))
}
