//! Converts the node's types to the messages of the public API.

use std::collections::BTreeMap;

use model::{JobDefinition, JobGraph, JobId, JobSpec, TaskSpec, TaskState};
use node_services::{Refused, query};
use proto::{api, job};

use crate::auth::caller::Caller;
use crate::reply::refusal::invalid;

/// A job with this many tasks is decoded without holding up other requests.
const TASKS_MANY_MIN: usize = 5_000;

/// A submitted job, completed with the defaults for what the caller left out.
pub(crate) fn job(encoded: &[u8]) -> Result<JobSpec, proto::InvalidField> {
    let (mut job, tasks) = proto::split_job(encoded)?;
    let decode = || {
        job.tasks.reserve_exact(tasks.len());
        for task in &tasks {
            job.tasks.push(submitted_task(task)?);
        }
        Ok(job)
    };
    if tasks.len() >= TASKS_MANY_MIN { system::blocking::in_place(decode) } else { decode() }
}

fn submitted_task(encoded: &[u8]) -> Result<TaskSpec, proto::InvalidField> {
    let mut task = proto::decode_task(encoded)?;
    complete(&mut task)?;
    let mut task = TaskSpec::try_from(task)?;
    task.fill_gang();
    Ok(task)
}

/// A definition that is to be applied, completed in the same way.
pub(crate) fn definition(encoded: &[u8]) -> Result<JobDefinition, proto::InvalidField> {
    let (rest, encoded_job) = proto::split_definition(encoded)?;
    Ok(JobDefinition { job: job(&encoded_job)?, ..rest })
}

fn complete(task: &mut job::Task) -> Result<(), proto::InvalidField> {
    task.resources.get_or_insert_with(|| {
        let limits = task.limits.as_deref().map(model::Limits::from);
        limits.unwrap_or_default().default_resources().into()
    });
    task.priority.get_or_insert(TaskSpec::PRIORITY_DEFAULT);
    task.grace_ms.get_or_insert(TaskSpec::GRACE_MS_DEFAULT);
    // Only standard input can be a file.
    if task.items.as_ref().is_some_and(|items| items.kind() == job::items::Kind::File) {
        return Err(proto::InvalidField("items.kind"));
    }
    Ok(())
}

/// Gives a job the user that the caller may choose, and refuses what only nodes may put into it.
pub(crate) fn accept_job(caller: &Caller, job: &mut JobSpec) -> Result<(), Refused> {
    if job.namespace.is_empty() && !caller.namespace.is_empty() {
        job.namespace.clone_from(&caller.namespace);
        job.rename_locks_and_secrets(JobId::read_in);
    }
    job.run_as = caller.resolve_run_as(&job.run_as)?;
    caller.require_rights_to_drained_nodes(job)?;
    (job.source, job.narrowing) = Default::default();
    job.images.clear();
    caller.narrow(job);
    job.set_alert_author(&Default::default());
    job.graph =
        JobGraph { parent: caller.parent(), in_order: false, ..JobGraph::clone(&job.graph) }.into();
    job.tasks.iter_mut().try_for_each(accept_task)?;
    fill_defaults(job);
    Ok(())
}

fn accept_task(task: &mut TaskSpec) -> Result<(), Refused> {
    // Only nodes encrypt secrets. An encrypted value may have been copied from another job, so it
    // must not be decrypted for this one.
    if task.secrets.iter().any(|secret| secret.key != 0) {
        return Err(invalid("secrets: send the plain value; the node encrypts it"));
    }
    if let Some(array) = &mut task.array {
        array.step = array.step.max(1);
        // Its list gives a task with `each` its size.
        if task.graph.each.is_some() {
            task.array = None;
        }
    }
    if task.array.is_none() {
        task.array = task.sweep.array(0);
    }
    task.has_default_timeout = false;
    task.counted = std::mem::take(&mut task.counted).with_gpus_in_milli();
    Ok(())
}

/// Fills in what a client may leave empty.
fn fill_defaults(job: &mut JobSpec) {
    let default = |field: &mut String, value: String| {
        if field.is_empty() {
            *field = value;
        }
    };
    default(&mut job.namespace, "default".to_owned());
    default(&mut job.owner, "api".to_owned());
    default(&mut job.actor, format!("user:{}", job.owner));
    default(&mut job.origin, "api".to_owned());
    if let [task] = &mut job.tasks[..] {
        default(&mut task.name, TaskSpec::new(Vec::new()).name);
    }
    job.give_directories();
}

pub(crate) fn detail(detail: query::RunDetail) -> api::GetRunResponse {
    api::GetRunResponse {
        run: Some(detail.summary),
        job: Some(proto::public_job(&detail.spec)),
        tasks: detail
            .spec
            .tasks
            .iter()
            .zip(&detail.counts)
            .map(|(of, counts)| task(of, counts))
            .collect(),
        children: detail.children,
        failure_site: detail.failure_site,
        elements: detail.elements.into_iter().map(element).collect(),
        elements_total: detail.elements_total,
        canceled: detail.canceled.map(Into::into),
        rerun_of: detail.rerun_of.map_or(0, |run| run.0),
        kept: detail.kept.map(Into::into),
    }
}

pub(crate) fn task(task: &TaskSpec, counts: &BTreeMap<TaskState, u64>) -> api::TaskStatus {
    api::TaskStatus {
        name: task.name.clone(),
        elements: u64::from(task.indices().count()),
        counts: query::state_counts(counts),
    }
}

pub(crate) fn element(status: query::ElementStatus) -> api::ElementStatus {
    api::ElementStatus {
        id: status.id,
        uuid: status.element.uuid().to_string(),
        task: status.task,
        owner: status.owner,
        index: status.element.index,
        item: status.item.and_then(query::Item::into_text),
        state: status.state.to_string(),
        attempts: status.attempts.into_iter().map(attempt).collect(),
        because: status.because.map(Into::into),
    }
}

/// The elements in a list of several runs, as the caller sees them.
pub(crate) fn elements_of_runs(
    caller: &Caller,
    all: Vec<query::ElementStatus>,
) -> Vec<api::ElementStatus> {
    let seen = |status: query::ElementStatus| {
        let sight = caller.sight_of_owner(&status.owner);
        element(query::Outline::seen(status, sight))
    };
    all.into_iter().map(seen).collect()
}

pub(crate) fn attempt(status: query::AttemptStatus) -> api::AttemptStatus {
    let mut outcome = status.outcome;
    // A list may be larger than a whole response.
    if let Some(outcome) = &mut outcome
        && outcome.results.items.is_some()
    {
        outcome.results.items = None;
    }

    let is_continued = status.state == model::TaskState::Lost
        && outcome.as_ref().is_some_and(model::Outcome::is_checkpointed);
    api::AttemptStatus {
        number: status.number,
        state: if is_continued { "checkpointed".to_owned() } else { status.state.to_string() },
        node: status.node,
        fence: status.fence.0,
        placed_ms: status.placed_ms,
        started_us: status.started_us,
        ended_us: outcome.as_ref().map_or(0, |outcome| outcome.ended_us),
        summary: outcome.as_ref().map(model::Outcome::describe).unwrap_or_default(),
        outcome: outcome.map(Into::into),
        because: status.because.map(Into::into),
    }
}

pub(crate) fn server(
    handle: &node_services::Handle,
    view: &node_services::View,
) -> api::GetServerResponse {
    let info = handle.info();
    api::GetServerResponse {
        version: info.version.clone(),
        cluster_id: info.cluster.to_string(),
        incarnation: u32::from(info.incarnation),
        node_id: info.node.to_string(),
        node_name: info.name.clone(),
        applied_index: view.state.applied(),
        pid: std::process::id(),
        voters: handle.cluster().voters(),
        tasks_running: handle.running(),
        tasks_queued: view.state.waiting(),
        level: info.level,
        cluster_level: view.state.level(),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn missing_fields_get_defaults() {
        let array = Some(job::Array { first: 1, last: 3, ..Default::default() });
        let task = job::Task { command: vec!["true".into()], array, ..Default::default() };
        let none = job::Task { priority: Some(0), grace_ms: Some(0), ..task.clone() };
        let spec = |task| {
            let mut spec =
                job(&job::Job { tasks: vec![task], ..Default::default() }.encode_to_vec()).unwrap();
            accept_task(&mut spec.tasks[0]).unwrap();
            fill_defaults(&mut spec);
            spec
        };
        let none = spec(none);
        let spec = spec(task);
        assert_eq!(spec.faults(), []);
        assert_eq!((spec.actor.as_str(), spec.origin.as_str()), ("user:api", "api"));
        assert_eq!(spec.tasks[0].resources.cpu_milli, 1000);
        assert_eq!((spec.tasks[0].priority, spec.tasks[0].grace_ms), (50, 30_000));
        assert_eq!((none.tasks[0].priority, none.tasks[0].grace_ms), (0, 0));
    }

    #[test]
    fn only_nodes_say_what_the_name_of_an_image_stands_for() {
        let mut spec = JobSpec { images: vec![Default::default()], ..JobSpec::default() };
        accept_job(&Caller { role: model::Role::Admin, ..Caller::default() }, &mut spec).unwrap();
        assert_eq!(spec.images, []);
    }

    #[test]
    fn a_file_is_not_a_list_of_items() {
        let of_kind = |kind: job::items::Kind| {
            let items = Some(job::Items { blob: vec![7; 32], kind: kind as i32 });
            let task = job::Task { items, ..Default::default() };
            job(&job::Job { tasks: vec![task], ..Default::default() }.encode_to_vec())
        };
        assert!(of_kind(job::items::Kind::NulSeparated).is_ok());
        let invalid = proto::InvalidField("items.kind");
        assert_eq!(of_kind(job::items::Kind::File), Err(invalid));
    }
}
