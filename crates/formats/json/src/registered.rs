//! Registered jobs and their versions.

use std::collections::BTreeMap;

use model::JobDefinition;
use proto::{api, job};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::format::{at_ms, at_second, text};
use crate::generated::{PausedSchedule, TaskNodes, UndeliveredAlert};
use crate::value::ParamValue;

include!(concat!(env!("OUT_DIR"), "/registered.rs"));

/// A version of a registered job.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct JobVersion {
    /// Its number, from 1.
    pub version: u64,
    /// Who has applied it: `user:NAME` or `token:NAME`.
    pub author: String,
    /// The reason they gave.
    pub reason: Option<String>,
    /// When it was applied.
    pub applied_at: Option<String>,
}

impl From<&api::JobVersion> for JobVersion {
    fn from(version: &api::JobVersion) -> JobVersion {
        let job::Because { actor, reason } = version.because.clone().unwrap_or_default();
        JobVersion {
            version: version.number,
            author: actor,
            reason: text(&reason),
            applied_at: at_ms(version.applied_ms),
        }
    }
}

/// A version of a registered job in full.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct JobDetail {
    /// The job, with its current version.
    pub job: RegisteredJob,
    /// The version that was asked for.
    pub version: u64,
    /// That version as a job file.
    #[schema(value_type = Object)]
    pub definition: Value,
    /// The versions that are kept, latest first.
    pub versions: Vec<JobVersion>,
    /// The other jobs that its current version waits for. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub upstream: Vec<String>,
    /// The other jobs that wait for it. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub downstream: Vec<String>,
}

impl JobDetail {
    /// `definition` is a job file. The one in `answer` is not read.
    pub fn new(answer: &api::GetJobResponse, definition: Value) -> JobDetail {
        JobDetail {
            job: (&answer.job.clone().unwrap_or_default()).into(),
            version: answer.version,
            definition,
            versions: answer.versions.iter().map(JobVersion::from).collect(),
            upstream: answer.upstream.clone(),
            downstream: answer.downstream.clone(),
        }
    }
}

/// A node sends valid definitions, so only one from another version can fail to convert.
fn definition(sent: Option<&job::Definition>) -> Option<JobDefinition> {
    sent.cloned()?.try_into().ok()
}

/// What applying jobs has changed, or would change.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct AppliedJobs {
    /// In the order in which they were given.
    pub jobs: Vec<AppliedJob>,
    /// The jobs that `--prune` has removed, or would remove. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub removed: Vec<String>,
}

/// What applying a job has changed, or would change.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct AppliedJob {
    /// The name of the job.
    pub name: String,
    /// The version that it has now, or would have.
    pub version: u64,
    /// Whether that version is a new one.
    pub changed: bool,
    /// The next tick of any of its schedules that is not paused.
    pub next_at: Option<String>,
    /// Its schedules that stay paused. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub paused: Vec<PausedSchedule>,
    /// For each schedule that it waits for, what its next tick waits for. Left out if it waits for none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false, example = json!(["2027-01-08 waits for 24 ticks of ingest, 00:05 to 23:05"]))]
    pub waits: Vec<String>,
    /// What its author should know, in sentences. Left out if there is nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub warnings: Vec<String>,
    /// Only in a plan: how it differs from what is registered, as a unified diff of job files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diff: Option<String>,
    /// Only in a plan: where its tasks could run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskNodes>,
}

impl AppliedJobs {
    /// `diff` compares two definitions.
    pub fn new(
        applied: &[api::AppliedJob],
        diff: fn(Option<&JobDefinition>, &JobDefinition) -> String,
    ) -> AppliedJobs {
        let job = |job: &api::AppliedJob| AppliedJob {
            name: job.job.clone(),
            version: job.version,
            changed: job.changed,
            next_at: at_second(job.next_ms),
            paused: job.paused.iter().map(PausedSchedule::from).collect(),
            waits: job.waits.clone(),
            warnings: job.warnings.clone(),
            diff: definition(job.after.as_ref())
                .map(|after| diff(definition(job.before.as_ref()).as_ref(), &after)),
            tasks: job.tasks.iter().map(TaskNodes::from).collect(),
        };
        AppliedJobs { jobs: applied.iter().map(job).collect(), removed: Vec::new() }
    }
}

/// A request to start a registered job. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct StartJob {
    /// The values of its parameters.
    #[schema(example = json!({ "day": "2026-12-24" }))]
    pub params: BTreeMap<String, ParamValue>,
    /// The runs that it waits for.
    pub after: Vec<crate::dependencies::After>,
    /// The time before which none of its tasks starts.
    pub not_before: Option<crate::dependencies::NotBefore>,
    /// How long after its submission its tasks may start, in milliseconds.
    pub start_delay_ms: Option<u64>,
    /// Whether the run is held until it is released.
    pub hold: bool,
    /// The names or ids of the nodes to run on, each of which the job has to allow. If it has tasks that
    /// run on each node, this applies only to those. An empty list is refused.
    pub nodes: Option<Vec<String>>,
    /// Whether the same tasks may run on a node that is drained. Requires the role operator.
    pub allow_drained: bool,
    /// Who is told when the run ends, in addition to the receivers of the job.
    pub on: crate::receiver::RunAlerts,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Who requests a change, and why. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeRequest {
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl ChangeRequest {
    /// The reason and the actor, each empty if it is missing.
    pub fn into_parts(self) -> (String, String) {
        (self.reason.unwrap_or_default(), self.actor.unwrap_or_default())
    }
}
