//! A run as a job of the protocol: how it is found by its id, and its status.

use driver_http::{State, Status, Verdict};
use model::{Ending, JobSpec, Keep, Outcome, Retention, Role, Runner, TaskSpec, TaskState};
use node_services::Refused;
use node_services::query::RunDetail;
use proto::released_texts::SET_GOOD;
use serde::Serialize;

use crate::auth::caller::Caller;
use crate::calls::Service;

/// The name and the idempotency key of a run are this and its `request_id`.
const PREFIX: &str = "request-";

/// The status of a job, with what only Windlass adds.
#[derive(Serialize)]
pub(super) struct JobStatus {
    request_id: String,
    #[serde(flatten)]
    status: Status,
    node: Option<String>,
    #[serde(rename = "created-at")]
    created_at: String,
    pub(super) run: u64,
}

/// Submits a task as the job with this id, unless there is one already; returns its run.
pub(super) async fn submit(
    service: &Service,
    caller: &Caller,
    id: &str,
    task: TaskSpec,
) -> Result<u64, Refused> {
    let name = if id.is_empty() { String::new() } else { format!("{PREFIX}{id}") };
    // Each name is used once, so the latest runs of a name would be kept for ever.
    let keep = Keep { runs: 0, ..Keep::default() };
    let mut job = JobSpec {
        namespace: "default".to_owned(),
        origin: "api".to_owned(),
        retention: (!id.is_empty()).then_some(Retention { success: keep, failure: keep }),
        name: name.clone(),
        tasks: vec![task],
        ..JobSpec::default()
    };
    job.give_directories();
    match service.submit_spec(caller, job, &name).await {
        Err(Refused::KeyUsed { run }) => Ok(run.0),
        submitted => Ok(submitted?.run),
    }
}

/// Uses up an id, so that a request for it that comes late starts nothing.
pub(super) async fn forbid(service: &Service, caller: &Caller, id: &str) -> Result<u64, Refused> {
    let nothing = TaskSpec {
        runner: Runner::Noop,
        resources: Default::default(),
        ..TaskSpec::new(Vec::new())
    };
    submit(service, caller, id, nothing).await
}

/// The run that the caller has submitted with this id.
pub(super) async fn find(
    service: &Service,
    caller: &Caller,
    id: &str,
) -> Result<Option<u64>, Refused> {
    caller.require_role(Role::Viewer, "look at a job")?;
    let owner = caller.resolve_owner("");
    let name = format!("{PREFIX}{id}");
    let by_key = service.handle.state().view().await?.state.run_by_idempotency_key(&owner, &name);
    if by_key.is_some() || !driver_http::is_request_id(id) || id == driver_http::PROBE_ID {
        return Ok(by_key.map(|run| run.0));
    }
    // Keys are forgotten after a day.
    match service.find_run(caller, &name).await {
        Ok(detail) => Ok((detail.summary.owner == owner).then_some(detail.summary.run)),
        Err(Refused::NotFound(..)) => Ok(None),
        Err(refused) => Err(refused),
    }
}

pub(super) async fn of(service: &Service, caller: &Caller, run: u64) -> Result<JobStatus, Refused> {
    let detail = service.find_run(caller, &run.to_string()).await?;
    let summary = &detail.summary;
    let last = detail.elements.first().and_then(|element| element.attempts.last());
    Ok(JobStatus {
        request_id: summary
            .name
            .strip_prefix(PREFIX)
            .map_or_else(|| run.to_string(), str::to_owned),
        status: protocol_status(&detail),
        node: last.map(|attempt| attempt.node.clone()),
        created_at: model::instant::rfc3339_ms(summary.submitted_ms),
        run,
    })
}

/// The state and the result of a run, in the terms of the protocol.
fn protocol_status(detail: &RunDetail) -> Status {
    let summary = &detail.summary;
    let is_forbidden = detail.spec.tasks.iter().all(|task| task.runner == Runner::Noop);
    let state = if summary.ended_ms > 0 || is_forbidden {
        State::Stopped
    } else if summary.started_us > 0 {
        State::Running
    } else {
        State::Queued
    };
    let mut status = Status {
        state,
        status: Verdict::Unknown,
        exit_code: None,
        started: None,
        lost: false,
        log_bytes: None,
        message: None,
    };
    if state != State::Stopped {
        return status;
    }

    let last = detail.elements.first().and_then(|element| element.attempts.last());
    let outcome = last.and_then(|attempt| attempt.outcome.as_ref());
    let has_size = outcome.is_none_or(|outcome| outcome.remote.get().is_none());
    if summary.elements == 1 && has_size {
        status.log_bytes = Some(outcome.map_or(0, |outcome| outcome.output_bytes));
    }

    if is_forbidden {
        return Status { status: Verdict::Error, started: Some(false), ..status };
    }
    let is_set_good = summary.state == TaskState::Canceled
        && detail.canceled.as_ref().is_some_and(|because| because.reason == SET_GOOD);
    if summary.state == TaskState::Succeeded || is_set_good {
        return Status { status: Verdict::Good, exit_code: Some(0), ..status };
    }

    status.status = Verdict::Error;
    match outcome.map(|outcome| &outcome.ending) {
        None | Some(Ending::NotStarted(_)) => status.started = Some(false),
        Some(Ending::Gone) => status.lost = true,
        Some(_) => status.exit_code = summary.exit_code.and_then(|code| code.try_into().ok()),
    }
    if last.is_some() {
        status.message = Some(outcome.map(Outcome::describe).unwrap_or_default());
    }
    status
}
