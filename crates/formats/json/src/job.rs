//! Jobs, as they are submitted.

use std::borrow::Cow;
use std::collections::BTreeMap;

use model::job::{Fault, TITLE};
use model::{JobGraph, JobId, JobSpec, TaskSpec};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::dependencies::{After, NotBefore};
use crate::format::text;
use crate::receiver::RunAlerts;
use crate::task::Task;

/// A job: tasks that form one run when it is submitted.
///
/// Omitted fields have default values: those that are returned for a job with only a command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Job {
    /// The namespace of the job. Bare names of jobs, locks and secrets stay within it.
    pub namespace: String,
    /// The owner of its runs. When a job is submitted, this is only used with the token of the data
    /// directory.
    pub owner: Option<String>,
    /// The user that its processes run as; `null` for the node's own user.
    pub run_as: Option<String>,
    /// Who submitted it: `user:NAME` or `token:NAME`. When a job is submitted, this is only used
    /// with the token of the data directory.
    pub actor: Option<String>,
    /// The interface through which it was submitted: `cli`, `api`, …
    pub origin: Option<String>,
    /// Its name, by which its runs can be found.
    pub name: Option<String>,
    /// Any text of up to 1 KiB, which lists show for its runs. It becomes the label `title`, and responses
    /// have it there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// A description of the job, of at most 4 KiB. Responses leave it out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Labels by which its runs can be found.
    pub labels: BTreeMap<String, String>,
    /// How long history keeps its runs; `null` for the default of the cluster.
    pub retention: Option<Retention>,
    /// Its tasks; at least one.
    pub tasks: Vec<Task>,
    /// Tasks that run after all others, whatever happened, also after a cancel. Responses leave this
    /// and the next fields out if they are not set.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub finally: Vec<Task>,
    /// How long a run may take without its `finally` tasks, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// How long its `finally` tasks may take together, in milliseconds; 10 min if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finally_timeout_ms: Option<u64>,
    /// How many elements of a run may be placed at the same time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_parallel: Option<u32>,
    /// How many units of each lock a run holds, from its beginning to its end. Each task holds them too.
    #[schema(example = json!({ "db": 1 }))]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub locks: BTreeMap<String, u64>,
    /// The runs that the job waits for. A registered job cannot have any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<After>,
    /// The time before which none of its tasks starts. A registered job cannot have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_before: Option<NotBefore>,
    /// How long after its submission its tasks may start, in milliseconds. Not allowed in a registered job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_delay_ms: Option<u64>,
    /// Whether the run is on hold until it is released. Not allowed in a registered job.
    #[schema(default = false)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hold: bool,
    /// Who is told when its run ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on: Option<RunAlerts>,
}

impl Default for Job {
    fn default() -> Job {
        Job {
            namespace: "default".to_owned(),
            owner: None,
            run_as: None,
            actor: None,
            origin: None,
            name: None,
            title: None,
            description: None,
            labels: BTreeMap::new(),
            retention: None,
            tasks: Vec::new(),
            finally: Vec::new(),
            timeout_ms: None,
            finally_timeout_ms: None,
            max_parallel: None,
            locks: BTreeMap::new(),
            after: Vec::new(),
            not_before: None,
            start_delay_ms: None,
            hold: false,
            on: None,
        }
    }
}

impl From<&JobSpec> for Job {
    fn from(spec: &JobSpec) -> Job {
        let mut spec = Cow::Borrowed(spec);
        if !spec.is_in_default_namespace() {
            spec.to_mut().rename_locks_and_secrets(JobId::written_in);
        }
        let (tasks, finally) = spec.tasks.split_at(spec.main_tasks());
        let graph = &*spec.graph;
        Job {
            namespace: spec.namespace.clone(),
            owner: text(&spec.owner),
            run_as: text(&spec.run_as),
            actor: text(&spec.actor),
            origin: text(&spec.origin),
            name: text(&spec.name),
            title: None,
            description: text(&spec.description),
            labels: spec.labels.iter().cloned().collect(),
            retention: spec.retention.map(Retention::from),
            tasks: tasks.iter().map(Task::from).collect(),
            finally: finally.iter().map(Task::from).collect(),
            timeout_ms: (graph.timeout_ms > 0).then_some(graph.timeout_ms),
            finally_timeout_ms: (graph.finally_timeout_ms > 0).then_some(graph.finally_timeout_ms),
            max_parallel: (graph.parallel_max > 0).then_some(graph.parallel_max),
            locks: graph.locks.iter().map(|(name, amount)| (name.to_owned(), amount)).collect(),
            after: graph.after.iter().map(After::from).collect(),
            not_before: (graph.not_before_ms > 0).then_some(NotBefore(graph.not_before_ms)),
            start_delay_ms: (graph.start_delay_ms > 0).then_some(graph.start_delay_ms),
            hold: graph.starts_held,
            on: RunAlerts::public(&spec.alerts)
                .map(|on| on.with_job_names(|id| JobId::written_in(&spec.namespace, id))),
        }
    }
}

impl Job {
    /// The job specification, or everything that cannot be converted. [`JobSpec::faults`] tells
    /// whether it is valid.
    pub fn into_spec(self) -> Result<JobSpec, Vec<Fault>> {
        let mut faults = Vec::new();
        let mut tasks: Vec<TaskSpec> = Vec::new();
        for (at, task) in self.tasks.into_iter().enumerate() {
            tasks.push(task.into_spec(&format!("tasks[{at}]"), &mut faults));
        }
        for (at, task) in self.finally.into_iter().enumerate() {
            let mut task = task.into_spec(&format!("finally[{at}]"), &mut faults);
            task.graph.is_finally = true;
            tasks.push(task);
        }
        if !faults.is_empty() {
            return Err(faults);
        }

        let title = self.title.map(|title| (TITLE.to_owned(), title));
        let on = self.on.unwrap_or_default();
        let on = on.with_job_names(|name| JobId::read_in(&self.namespace, name));
        let mut spec = JobSpec {
            narrowing: Default::default(),
            images: Vec::new(),
            namespace: self.namespace,
            owner: self.owner.unwrap_or_default(),
            run_as: self.run_as.unwrap_or_default(),
            actor: self.actor.unwrap_or_default(),
            origin: self.origin.unwrap_or_default(),
            name: self.name.unwrap_or_default(),
            description: self.description.unwrap_or_default(),
            labels: self.labels.into_iter().chain(title).collect(),
            retention: self.retention.map(model::Retention::from),
            tasks,
            source: None,
            alerts: on.into_spec()?,
            graph: JobGraph {
                timeout_ms: self.timeout_ms.unwrap_or_default(),
                finally_timeout_ms: self.finally_timeout_ms.unwrap_or_default(),
                parallel_max: self.max_parallel.unwrap_or_default(),
                after: self.after.into_iter().map(Into::into).collect(),
                not_before_ms: self.not_before.map_or(0, |at| at.0),
                start_delay_ms: self.start_delay_ms.unwrap_or_default(),
                starts_held: self.hold,
                in_order: false,
                locks: Default::default(),
                parent: None,
            }
            .into(),
        };
        spec.hold_locks(&self.locks.into_iter().collect());
        spec.rename_locks_and_secrets(JobId::read_in);
        spec.give_directories();
        Ok(spec)
    }
}

/// How long history keeps runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Retention {
    /// For successful runs.
    pub success: Keep,
    /// For unsuccessful runs.
    pub failure: Keep,
}

/// How long runs are kept. A run is kept while at least one of the conditions holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Keep {
    /// Keeps a run for this many days after its end.
    pub days: u32,
    /// Keeps this many of the latest runs of a job.
    pub runs: u32,
}

impl Default for Retention {
    fn default() -> Retention {
        model::Retention::default().into()
    }
}

impl Default for Keep {
    fn default() -> Keep {
        model::Keep::default().into()
    }
}

impl From<model::Retention> for Retention {
    fn from(retention: model::Retention) -> Retention {
        Retention { success: retention.success.into(), failure: retention.failure.into() }
    }
}

impl From<Retention> for model::Retention {
    fn from(retention: Retention) -> model::Retention {
        let keep = |keep: Keep| model::Keep { days: keep.days, runs: keep.runs };
        model::Retention { success: keep(retention.success), failure: keep(retention.failure) }
    }
}

impl From<model::Keep> for Keep {
    fn from(keep: model::Keep) -> Keep {
        Keep { days: keep.days, runs: keep.runs }
    }
}
