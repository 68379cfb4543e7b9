//! Job files in requests: read, planned, and made into a job that runs once.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Request, State};
use json::Plan;
use model::job::Fault;
use model::job::limits::JOB_BYTES_MAX;
use model::{JobDefinition, JobSpec, Role};
use node_services::Refused;
use node_services::query::jobs::task_nodes;
use system::blocking::in_place;
use system::now_ms;

use super::request::{self, while_wanted};
use super::state::Rest;
use super::warnings::warn;
use crate::auth::caller::Caller;
use crate::reply::problem::Problem;
use crate::reply::refusal::truncated;

/// Reads the job file of a submitter, and adds its warnings to the response. Also returns its text.
pub(super) async fn read(
    caller: &Caller,
    request: Request,
    is_registered: bool,
) -> Result<(JobDefinition, Arc<str>), Problem> {
    let (what, bytes_max) = if is_registered {
        ("apply a job", model::definition::limits::BYTES_MAX)
    } else {
        ("submit a job file", JOB_BYTES_MAX)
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
    warn(&parts.extensions, warnings.iter().map(|warning| with_place(warning).to_string()));
    Ok((definition, text))
}

/// The job of a file, with the defaults of its parameters and without its schedules. Also returns its text.
pub(super) async fn job(caller: &Caller, request: Request) -> Result<(JobSpec, Arc<str>), Problem> {
    let (definition, text) = read(caller, request, false).await?;
    definition.require_no_period().map_err(Refused::Invalid)?;
    let moment = timetable::moment(&definition, now_ms());
    let job = in_place(|| definition.into_instance(&[], moment));
    let job = job.map_err(|faults| in_file(&text, &faults))?;
    Ok((job, text))
}

/// The problem for a refusal of the job of this text. It names the fields as the text does.
pub(super) fn refusal(text: &str, refused: Refused) -> Problem {
    match refused {
        Refused::InvalidJob(faults) => in_file(text, &faults),
        other => other.into(),
    }
}

/// The problem for faults of the definition that was read from this text.
pub(super) fn in_file(text: &str, faults: &[Fault]) -> Problem {
    problem(in_place(|| jobfile::locate(text, faults)))
}

fn problem(faults: Vec<document::Fault>) -> Problem {
    let mut problem = Problem::faults(faults.iter().map(with_place).collect());
    for (error, fault) in problem.errors.iter_mut().zip(&faults) {
        error.message = Some(truncated(with_hint(fault)));
        (error.line, error.column) = place(fault).unzip();
    }
    problem
}

/// A fault of a file, with its place in words.
fn with_place(fault: &document::Fault) -> Fault {
    let place = place(fault).map(|(line, column)| format!(" (line {line}, column {column})"));
    let field = fault.field.as_deref().unwrap_or("body");
    Fault::new(field, &(with_hint(fault) + &place.unwrap_or_default()))
}

fn with_hint(fault: &document::Fault) -> String {
    match &fault.hint {
        Some(hint) => format!("{}; {hint}", fault.problem),
        None => fault.problem.clone(),
    }
}

/// The line and the column, unless the fault is about the whole file.
fn place(fault: &document::Fault) -> Option<(u32, u32)> {
    let document::Position { line, column, .. } = fault.position;
    (line > 0).then_some((line, column))
}

/// Check a job file, and show where its tasks could run
///
/// Changes nothing, and refuses a job that could not be submitted. The file needs no name.
#[utoipa::path(post, path = "/v1/plan", tag = "jobs", operation_id = "plan_job",
    request_body(description = "A job file", content((Object = "application/json"), (Object = "application/yaml"))),
    responses((status = 200, description = "The nodes for each task", body = Plan),
        (status = 409, description = "The quota of its owner does not allow it", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn plan(
    State(rest): State<Rest>,
    caller: Caller,
    request: Request,
) -> Result<Json<Plan>, Problem> {
    let (mut job, text) = job(&caller, request).await?;
    rest.service.check_spec(&caller, &mut job).await.map_err(|refused| refusal(&text, refused))?;

    let runs = rest.service.handle.runs();
    let tasks = runs.read(|view, _| {
        Ok(task_nodes(view, system::now_ms(), &job).iter().map(Into::into).collect())
    });
    Ok(Json(Plan { tasks: tasks.await? }))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn first_error(text: &str) -> Value {
        let faults = jobfile::read(text, &jobfile::Options::default()).unwrap_err();
        json!(problem(faults).errors[0])
    }

    #[test]
    fn an_error_has_its_field_and_its_place() {
        let error = first_error("tasks:\n  - command: [a]\n    priority: high");
        let message = error["message"].as_str().unwrap();
        let expected = json!({
            "field": "tasks[0].priority",
            "problem": format!("{message} (line 3, column 15)"),
            "message": message,
            "line": 3,
            "column": 15,
        });
        assert_eq!(error, expected);
    }

    #[test]
    fn a_field_may_contain_what_ends_it_in_a_message() {
        let error = first_error("tasks: [{command: [a], env: {'A: B': [1]}}]");
        assert_eq!(error["field"], "tasks[0].env.A: B");
    }

    #[test]
    fn an_error_of_the_whole_file_has_no_place() {
        let fault = document::Fault::at(Default::default(), "too large").hint("split it");
        let text = "too large; split it";
        let expected = json!([{ "field": "body", "problem": text, "message": text }]);
        assert_eq!(json!(problem(vec![fault]).errors), expected);
    }
}
