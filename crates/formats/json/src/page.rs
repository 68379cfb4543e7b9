//! Formats that only REST has: pages, one run in full, uploads, the cluster.

use std::collections::BTreeMap;

use model::job::Fault;
use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::generated::{Because, Child, Source};
use crate::job::Job;
use crate::run::Ended;
use crate::run::Parent;
use crate::run::Run;
use crate::shape::ItemsKind;
use crate::task::Task;

/// A page of runs.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct RunList {
    /// The runs, latest first. With a filter, a page may contain fewer runs than requested, or
    /// none, even if more pages follow.
    pub runs: Vec<Run>,
    /// The `cursor` of the next page; `null` on the last page.
    pub next_cursor: Option<String>,
    /// The number of runs that may be missing because history is damaged.
    pub damaged: u64,
}

/// A run in detail: its status, and the job that was submitted.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct RunDetail {
    /// The status of the run.
    pub run: Run,
    /// The job that was submitted.
    pub job: Job,
    /// What the names of its images stand for in this run. Left out until a node has resolved one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<crate::PinnedImage>,
    /// Who canceled the whole run; `null` if nobody did.
    pub canceled: Option<Because>,
    /// The run of which this one repeats a part, and whose results it keeps for all other elements;
    /// `null` if it is not a rerun.
    pub rerun_of: Option<u64>,
    /// Who keeps it for good. Left out if nobody does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<Because>,
    /// Left out unless its failures are concentrated on one node or GPU.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure_site: Option<crate::FailureSite>,
    /// Where it comes from, if it was made from a registered job. Otherwise this is left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// The attempt that has submitted it, if it is a child. Otherwise this is left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<Parent>,
    /// The runs that its tasks have submitted. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<Child>,
}

/// The tasks of a run.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct TaskList {
    /// The tasks, in the order of the job.
    pub tasks: Vec<TaskOfRun>,
}

/// A task of a run.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct TaskOfRun {
    /// The number of its elements.
    pub elements: u64,
    /// The number of elements in each state; only states that occur.
    pub counts: BTreeMap<String, u64>,
    /// The task that was submitted.
    pub task: Task,
}

/// The progress of a run or a part of it, and the result if it has ended.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Waited {
    /// How it ended; `null` if it did not end within the timeout.
    pub ended: Option<Ended>,
    /// The number of elements that have ended.
    pub elements_ended: u64,
    /// The number of elements that the request waited for.
    pub elements: u64,
}

/// Which elements to cancel, and why. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Cancel {
    /// Cancels only this part of the run, such as `main[3-7]`.
    #[schema(example = "main[3-7]")]
    pub select: Option<String>,
    /// A whole run loses its `finally` tasks too.
    pub force: bool,
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Which elements to repeat. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rerun {
    /// Repeats only this part of the run, such as `main[3-7]`.
    pub select: Option<String>,
    /// Repeats only elements that did not succeed.
    pub failed: bool,
    /// Repeats only elements that ended in one of these states, such as `timed_out`. Cannot be
    /// combined with `failed`.
    pub states: Vec<String>,
    /// Takes the current version of its registered job. With this and the next fields, a task keeps its
    /// results if it has the same name, position and elements as before.
    pub latest: bool,
    /// Other values for parameters of its registered job.
    pub params: BTreeMap<String, crate::value::ParamValue>,
    /// Takes this job instead. Cannot be combined with `latest` or `params`.
    pub job: Option<crate::job::Job>,
    /// These replace the files with the same `path`.
    pub files: Vec<crate::files::Upload>,
    /// Is resolved anew, and replaces the images of the same repository, or else the run's only image. Otherwise
    /// a rerun uses the images of the old run, except with `latest` or `job`.
    pub image: Option<String>,
    /// The tasks that are repeated reserve this much memory, and a lower limit is raised to it, in bytes.
    pub memory_bytes: Option<u64>,
    /// The timeout of the tasks that are repeated, in milliseconds; 0 for none, or for the default of the owner's quota.
    pub timeout_ms: Option<u64>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl Rerun {
    /// The request for the run or its part with this id, or what cannot be converted.
    pub fn into_request(self, id: String) -> Result<api::RerunRequest, Vec<Fault>> {
        let mut faults = Vec::new();
        let mut fault = |field: &str, problem: &str| faults.push(Fault::new(field, problem));
        let uploads = self.files.into_iter().map(|one| one.into_spec(&mut fault)).collect();
        let files = model::TaskFiles { uploads, ..Default::default() };
        let job = self.job.map(crate::job::Job::into_spec).transpose()?;
        let param = |(name, value): (String, crate::value::ParamValue)| proto::job::Variable {
            name,
            value: value.into(),
        };
        let request = api::RerunRequest {
            id,
            failed: self.failed,
            idempotency_key: String::new(),
            actor: self.actor.unwrap_or_default(),
            states: self.states,
            image: self.image.unwrap_or_default(),
            latest: self.latest,
            params: self.params.into_iter().map(param).collect(),
            job: job.as_ref().map(proto::encode_job),
            uploads: proto::job::Files::from(&files).uploads,
            memory_bytes: self.memory_bytes.unwrap_or_default(),
            timeout_ms: self.timeout_ms,
        };
        if faults.is_empty() { Ok(request) } else { Err(faults) }
    }
}

/// Which runs to delete from history. Only runs that have ended and match all given conditions are
/// deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Purge {
    /// Only counts what would be deleted.
    pub dry_run: bool,
    /// Deletes all ended runs. Required if there are no other conditions, and not allowed
    /// otherwise.
    pub all: bool,
    /// The numbers of up to 100 runs. No other condition is allowed with them.
    pub runs: Vec<u64>,
    /// Only runs in one of these states.
    pub states: Vec<String>,
    /// Only runs of the job with this name.
    pub name: Option<String>,
    /// Only runs of this owner.
    pub owner: Option<String>,
    /// Only runs with all of these labels.
    pub labels: std::collections::BTreeMap<String, String>,
    /// Only runs that ended before this time.
    #[schema(format = "date-time")]
    pub ended_before: Option<String>,
    /// Only runs that were submitted before this time.
    #[schema(format = "date-time")]
    pub until: Option<String>,
    /// Only runs that ended with this exit code.
    pub exit_code: Option<i32>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Why a node is shut down. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Down {
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// A list of items that was uploaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct List {
    /// The SHA-256 of the list, by which jobs refer to it: the `blob` of their `items`, or the
    /// `stdin` of their `process`.
    #[schema(example = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08")]
    pub blob: String,
    /// The kind of its items.
    pub kind: ItemsKind,
    /// The number of its items; 1 for a file.
    pub items: u32,
    /// Its size in bytes.
    pub bytes: u64,
}

/// The cluster, as seen by the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Cluster {
    /// The id of the cluster.
    #[schema(format = "uuid")]
    pub cluster_id: String,
    /// Its incarnation, which increases with a restore or a recovery.
    pub incarnation: u32,
    /// The number of voters. With only one, acknowledged changes survive any crash of its machine,
    /// but not the loss of its disk.
    pub voters: u32,
    /// The id of the responding node.
    #[schema(format = "uuid")]
    pub node_id: String,
    /// Its name.
    pub node_name: String,
    /// Its version.
    pub version: String,
    /// The index of the last journal entry that it has applied.
    pub applied_index: u64,
    /// The number of attempts that are running on it.
    pub tasks_running: u64,
    /// The number of elements that are waiting in the cluster.
    pub tasks_queued: u64,
    /// The owner of the caller's token; `null` for the token of a data directory, whose holder names one.
    pub owner: Option<String>,
}

impl From<&api::GetServerResponse> for Cluster {
    fn from(server: &api::GetServerResponse) -> Cluster {
        Cluster {
            owner: None,
            cluster_id: server.cluster_id.clone(),
            incarnation: server.incarnation,
            voters: server.voters,
            node_id: server.node_id.clone(),
            node_name: server.node_name.clone(),
            version: server.version.clone(),
            applied_index: server.applied_index,
            tasks_running: server.tasks_running,
            tasks_queued: server.tasks_queued,
        }
    }
}

/// A node that is shutting down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct GoingDown {
    /// The number of tasks that are being stopped.
    pub tasks_left: u64,
}
