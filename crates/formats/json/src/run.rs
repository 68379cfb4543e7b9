//! Runs, in short for lists and in full.

use std::collections::BTreeMap;

use model::{JobSpec, TaskState};
use proto::{api, job};
use serde::Serialize;
use utoipa::ToSchema;

use crate::element::Element;
use crate::format::{at_ms, at_us, text};
use crate::generated::{Because, Child, FailureSite, Source};
use crate::job::Job;

include!(concat!(env!("OUT_DIR"), "/run.rs"));

/// A summary of a run.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Run {
    /// The number of the run.
    #[schema(example = 812)]
    pub run: u64,
    /// The name of its job.
    #[schema(example = "nightly")]
    pub name: Option<String>,
    /// The namespace of its job. Left out if it is `default`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The labels of its job.
    pub labels: BTreeMap<String, String>,
    /// Its owner.
    pub owner: Option<String>,
    /// The state of the run as a whole. Until it ends, this is the first of `running`, `stopping`,
    /// `unknown`, `scheduled`, `queued` that any element is in; afterwards, the first of `failed`,
    /// `timed_out`, `lost`, `dead`, `canceled`, `succeeded`.
    #[schema(example = "running")]
    pub state: String,
    /// What `ps` and the dashboard show instead of `state`: `held`, `running`, `started`, `approval`, `retrying` or
    /// `waiting`. Left out if they show `state`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown_state: Option<String>,
    /// The number of its elements.
    pub elements: u64,
    /// The number of elements in each state; only states that occur.
    pub counts: BTreeMap<String, u64>,
    /// The beginning of the first task's command, for display.
    pub command: String,
    /// When it was submitted.
    #[schema(format = "date-time")]
    pub submitted_at: Option<String>,
    /// When its first attempt started.
    #[schema(format = "date-time")]
    pub started_at: Option<String>,
    /// When it ended.
    #[schema(format = "date-time")]
    pub ended_at: Option<String>,
    /// The exit code of `run` and `wait`; `null` until the run has ended.
    pub exit_code: Option<i32>,
    /// Who holds the run, and why. Left out unless it is held, which means that none of its waiting
    /// elements is placed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<Because>,
    /// The names of up to five tasks that have elements on nodes. Left out if there are none, or if
    /// the run has only one task.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub running_tasks: Vec<String>,
    /// The names of up to five tasks that wait for nothing but a person. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub awaiting_approval: Vec<String>,
    /// How many of the queued elements wait for the delay before their next attempt to pass. Left out
    /// if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaiting_retry: Option<u64>,
    /// Whether it is another owner's, and the caller sees no command, label, variable, item, output or result of it.
    /// Left out if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    pub details_hidden: bool,
    /// The GPUs that its placed elements hold, in thousandths; left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_milli: Option<u64>,
    /// The most GPUs that one of its queued elements or gangs needs, in thousandths; left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_milli_needed: Option<u64>,
    /// The tick of the schedule that it is for, in the zone of that schedule. Left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tick: Option<String>,
    /// Up to 8 parameters that do not have the default of the job, each cut after 100 characters. Left out if there
    /// are none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(required = false)]
    pub params: BTreeMap<String, String>,
    /// If it has failed, the rerun or backfill that has succeeded for its tick since. Otherwise left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repaired_by: Option<u64>,
}

impl From<&api::RunSummary> for Run {
    fn from(run: &api::RunSummary) -> Run {
        Run {
            gpu_milli: Some(run.gpu_milli).filter(|milli| *milli > 0),
            gpu_milli_needed: Some(run.gpu_milli_needed).filter(|milli| *milli > 0),
            tick: (run.tick_ms > 0)
                .then(|| model::instant::rfc3339_local(run.tick_ms, run.tick_offset_s)),
            params: run.params.iter().map(|one| (one.name.clone(), one.value.clone())).collect(),
            repaired_by: Some(run.repaired_by).filter(|run| *run > 0),
            run: run.run,
            name: text(&run.name),
            namespace: text(&run.namespace).filter(|namespace| namespace != "default"),
            labels: (run.labels.iter())
                .map(|label| (label.name.clone(), label.value.clone()))
                .collect(),
            owner: text(&run.owner),
            state: run.state.clone(),
            shown_state: text(shown_state(run)).filter(|shown| *shown != run.state),
            elements: run.elements,
            counts: counts(&run.counts),
            command: run.command.clone(),
            submitted_at: at_ms(run.submitted_ms),
            started_at: at_us(run.started_us),
            ended_at: at_ms(run.ended_ms),
            exit_code: run.exit_code,
            held: run.held.as_ref().map(Because::from),
            running_tasks: run.running_tasks.clone(),
            awaiting_approval: run.awaiting_approval.clone(),
            details_hidden: run.details_hidden,
            awaiting_retry: (run.awaiting_retry > 0).then_some(run.awaiting_retry),
        }
    }
}

/// The state of a run in lists. For one of which nothing is running, it says what that is due to.
pub fn shown_state(run: &api::RunSummary) -> &str {
    let queued = run.counts.iter().find(|count| count.state == TaskState::Queued);
    let queued = queued.map_or(0, |count| count.count);
    let has_ended = |count: &api::StateCount| {
        count.count > 0 && count.state.parse().is_ok_and(TaskState::is_final)
    };
    let has_begun = run.started_us > 0 && run.counts.iter().any(has_ended);
    match run.state.parse() {
        Ok(TaskState::Queued | TaskState::Scheduled) if run.held.is_some() => "held",
        // The starts of short attempts are reported only with their ends.
        Ok(TaskState::Scheduled) if has_begun => "running",
        Ok(TaskState::Queued) if queued > run.awaiting_retry && has_begun => "started",
        Ok(TaskState::Queued) if queued > run.awaiting_retry => "queued",
        Ok(TaskState::Queued) if !run.awaiting_approval.is_empty() => "approval",
        Ok(TaskState::Queued) if run.awaiting_retry > 0 => "retrying",
        Ok(TaskState::Queued)
            if run.counts.iter().any(|count| count.state == TaskState::Waiting) =>
        {
            "waiting"
        }
        _ => &run.state,
    }
}

/// The number of elements by state.
pub fn counts(counts: &[api::StateCount]) -> BTreeMap<String, u64> {
    counts.iter().map(|count| (count.state.clone(), count.count)).collect()
}

/// The attempt that has submitted a child.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Parent {
    /// The number of its run.
    pub run: u64,
    /// The position of its task in the job, from 0.
    pub task_position: u32,
    /// The index of its element; 0 if the task is not an array.
    pub index: u32,
    /// The number of the attempt.
    pub attempt: u32,
}

impl From<job::Attempt> for Parent {
    fn from(job::Attempt { run, task, index, number }: job::Attempt) -> Parent {
        Parent { run, task_position: task, index, attempt: number }
    }
}

/// A page of runs.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct RunPage {
    /// The runs, latest first.
    pub runs: Vec<Run>,
    /// The `--before` of the next page; `null` on the last page.
    pub next_before: Option<u64>,
}

impl RunPage {
    /// Converts a page; `next_before` is 0 on the last one.
    pub fn new(runs: &[api::RunSummary], next_before: u64) -> RunPage {
        let next_before = (next_before > 0).then_some(next_before);
        RunPage { runs: runs.iter().map(Run::from).collect(), next_before }
    }
}

/// A run in detail, with the selected elements.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct RunStatus {
    /// A summary of the run.
    pub run: Option<Run>,
    /// The job that was submitted.
    pub job: Option<Job>,
    /// What the names of its images stand for in this run. Left out until a node has resolved one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<crate::PinnedImage>,
    /// The selected elements, up to the requested limit.
    pub elements: Vec<Element>,
    /// The total number of selected elements.
    pub elements_total: u64,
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
    pub failure_site: Option<FailureSite>,
    /// Where it comes from, if it was made from a registered job. Otherwise this is left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// The attempt that has submitted it, if it is a child. Otherwise this is left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<Parent>,
    /// The runs that its tasks have submitted. Left out if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<Child>,
    /// When the selected elements are expected to start and to end, by the id of each group, as in `why`.
    /// Left out if nothing is known.
    #[serde(skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub expected: std::collections::BTreeMap<String, crate::Expected>,
}

impl From<&api::GetRunResponse> for RunStatus {
    fn from(answer: &api::GetRunResponse) -> RunStatus {
        let job = answer.job.as_ref();
        // A node fills in the defaults, so only a job from another version can fail to convert.
        let spec = job.map(|job| JobSpec::try_from(job.clone()).unwrap_or_default());
        RunStatus {
            run: answer.run.as_ref().map(Run::from),
            job: spec.as_ref().map(Job::from),
            images: spec.iter().flat_map(crate::PinnedImage::all_of).collect(),
            elements: answer.elements.iter().map(Element::from).collect(),
            elements_total: answer.elements_total,
            canceled: answer.canceled.as_ref().map(Because::from),
            rerun_of: (answer.rerun_of > 0).then_some(answer.rerun_of),
            kept: answer.kept.as_ref().map(Because::from),
            failure_site: answer.failure_site.as_ref().map(FailureSite::from),
            source: job.and_then(|job| job.source.as_ref()).map(Source::from),
            parent: job.and_then(|job| job.graph.as_ref()?.parent).map(Parent::from),
            children: answer.children.iter().map(Child::from).collect(),
            expected: Default::default(),
        }
    }
}

/// How several runs, or parts of runs, ended.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Ends {
    /// One entry for each id, in the order of the ids.
    pub ended: Vec<EndedOf>,
}

/// How the run, or the part of a run, with this id ended.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct EndedOf {
    /// The id; names and `last` are replaced by the number of the run.
    #[schema(example = "812")]
    pub id: String,
    /// How it ended.
    #[serde(flatten)]
    pub end: Ended,
}
