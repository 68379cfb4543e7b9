//! The rows of `squeue` and `sacct`: jobs and elements, with Slurm's words for their states.

mod details;
mod filter;

use std::collections::BTreeMap;

use client::Client;
use client::failure::Failure;
use model::job::slurm::{ElementNumbers, element_id};
use model::{ArraySpec, RunId, RunSelector, Selector, TaskState};
use proto::api::{ListSlurmJobsRequest, SlurmElement, SlurmJob};
use task_variables::slurm::{ALLOCATION, SEPARATOR};

use crate::command::{Context, call};
use crate::forms::ids;
use crate::lines::Lines;
use crate::partitions;
pub(crate) use details::or_null;
pub(crate) use filter::Filter;

/// States that filters may name, although no job has them.
const OTHER_STATES: &str = "CF CONFIGURING RF REQUEUE_FED RH REQUEUE_HOLD SE SPECIAL_EXIT S SUSPENDED RS RESIZING \
    SI SIGNALING SO STAGE_OUT ST STOPPED PR PREEMPTED BF BOOT_FAIL DL DEADLINE";

/// The short and the long name of a state.
pub(crate) type State = (&'static str, &'static str);

pub(crate) const PENDING: State = ("PD", "PENDING");
pub(crate) const RUNNING: State = ("R", "RUNNING");
pub(crate) const COMPLETING: State = ("CG", "COMPLETING");
const COMPLETED: State = ("CD", "COMPLETED");
const FAILED: State = ("F", "FAILED");
const OUT_OF_MEMORY: State = ("OOM", "OUT_OF_MEMORY");
const TIMEOUT: State = ("TO", "TIMEOUT");
const NODE_FAIL: State = ("NF", "NODE_FAIL");
const CANCELLED: State = ("CA", "CANCELLED");
/// Only earlier attempts have it.
pub(crate) const REQUEUED: State = ("RQ", "REQUEUED");
pub(crate) const STATES: [State; 10] = [
    PENDING,
    RUNNING,
    COMPLETING,
    COMPLETED,
    FAILED,
    OUT_OF_MEMORY,
    TIMEOUT,
    NODE_FAIL,
    CANCELLED,
    REQUEUED,
];

/// A job that is no array, an element, or the waiting elements of an array.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    pub(crate) job: &'a SlurmJob,
    pub(crate) element: &'a SlurmElement,
}

/// A request for the jobs of these users. The caller's login name stands for its owner.
pub(crate) fn of_users(context: &Context, users: &[String], me: bool) -> ListSlurmJobsRequest {
    ListSlurmJobsRequest {
        mine: me || users.contains(&context.user),
        owners: users.iter().filter(|user| **user != context.user).cloned().collect(),
        actor: context.actor(),
        ..ListSlurmJobsRequest::default()
    }
}

/// What an id stands for. Inside of a rerun that has kept the id of an array, that id stands for the rerun: its script
/// means the elements that are running, as with `scancel $SLURM_ARRAY_JOB_ID`.
fn selector(id: &str) -> Result<Selector, Failure> {
    let mut selector = ids::parse(id).map_err(Failure::new)?;
    if let Some((kept_id, rerun)) = current_repair()
        && matches!(selector.run, RunSelector::Id(run) if run == kept_id)
    {
        selector.run = RunSelector::Id(rerun);
    }
    Ok(selector)
}

/// The id of an array that the caller's job has kept, and the run of that job.
fn current_repair() -> Option<(RunId, RunId)> {
    let allocation = std::env::var(ALLOCATION).ok()?;
    let kept_id =
        allocation.split(SEPARATOR).find_map(|entry| entry.strip_prefix("KEPT_ARRAY_ID="))?;
    let rerun = std::env::var(task_variables::RUN).ok()?;
    Some((RunId(kept_id.parse().ok()?), RunId(rerun.parse().ok()?)))
}

/// The ids in these words, as a node takes them.
pub(crate) fn selectors(ids: &[&str]) -> Result<Vec<String>, Failure> {
    ids.iter().map(|id| selector(id).map(|id| id.to_string())).collect()
}

/// The same for calls that know no ids of elements. `jobs` are those that a listing has found for them.
pub(crate) fn resolve(ids: &[&str], jobs: &[SlurmJob]) -> Result<Vec<Selector>, Failure> {
    // The numbers of an array's elements follow its own.
    let arrays: BTreeMap<u64, ElementNumbers> =
        jobs.iter().filter_map(|job| Some((job.run, numbers(job)?))).collect();
    let resolve = |id: Selector| {
        let number = if let RunSelector::Id(run) = id.run { run.0 } else { 0 };
        let array = arrays.range(..number).next_back();
        let element = array.and_then(|(run, numbers)| Some((*run, numbers.index(number)?)));
        element.map_or(id, |(run, index)| Selector {
            indices: Some([index].into_iter().collect()),
            ..Selector::run(RunId(run))
        })
    };
    ids.iter().map(|id| selector(id).map(resolve)).collect()
}

/// Lists these ids, and resolves them.
pub(crate) async fn find(client: &mut Client, ids: &[&str]) -> Result<Vec<Selector>, Failure> {
    let request = ListSlurmJobsRequest { ids: selectors(ids)?, ..Default::default() };
    resolve(ids, &if ids.is_empty() { Vec::new() } else { list(client, request).await? })
}

fn numbers(job: &SlurmJob) -> Option<ElementNumbers> {
    let &proto::job::Array { first, last, step, .. } = job.numbered.as_ref()?;
    ElementNumbers::new(RunId(job.run), ArraySpec { first, last, step, parallel_max: 0 })
}

/// All of the answer or none, since a client takes a missing job for one that has ended.
pub(crate) async fn list(
    client: &mut Client,
    request: ListSlurmJobsRequest,
) -> Result<Vec<SlurmJob>, Failure> {
    stream(client, request, &mut Lines::default(), |_, _| {}).await
}

/// Gives each page to `write`, which takes out what it has turned into lines. Returns the rest.
pub(crate) async fn stream(
    client: &mut Client,
    request: ListSlurmJobsRequest,
    lines: &mut Lines,
    write: impl Fn(&mut String, &mut Vec<SlurmJob>),
) -> Result<Vec<SlurmJob>, Failure> {
    let heading = lines.text.len();

    // `call` may retry after the outer error. The inner one is final: a retry would repeat output.
    let list = async |client: &mut Client| {
        lines.text.truncate(heading);
        let mut pages = client.rpc.list_slurm_jobs(request.clone()).await?.into_inner();
        let mut rest = Vec::new();
        loop {
            let mut page = match pages.message().await {
                Ok(Some(page)) => page.jobs,
                Ok(None) => return Ok(Ok(rest)),
                Err(status) if lines.has_begun => {
                    return Ok(Err(client.failure("list all jobs", &status)));
                }
                Err(status) => return Err(status),
            };

            write(&mut lines.text, &mut page);
            rest.append(&mut page);
            match lines.pass_on() {
                Ok(true) => {}
                ended => return Ok(ended.map(|_| rest)),
            }
        }
    };

    call(client, "list jobs", list).await?
}

pub(crate) fn rows(jobs: &[SlurmJob]) -> impl Iterator<Item = Row<'_>> {
    jobs.iter().flat_map(|job| job.elements.iter().map(move |element| Row { job, element }))
}

/// The states that a filter names.
pub(crate) fn states(names: &[String]) -> Result<Vec<State>, Failure> {
    let mut states = Vec::new();
    for name in names.iter().map(|name| name.to_ascii_uppercase()) {
        let before = states.len();
        states.extend(
            STATES.iter().filter(|(short, long)| [*short, *long, "ALL"].contains(&name.as_str())),
        );
        if states.len() == before && !OTHER_STATES.split(' ').any(|other| other == name) {
            return Err(Failure::new(format!("Invalid job state specified: {name}")));
        }
    }
    Ok(states)
}

impl Row<'_> {
    /// `26`, `26_1` or `26_[2-6,8%2]`.
    pub(crate) fn id(self) -> String {
        let run = self.job.run;
        let indices = &self.element.indices;
        match self.job.parallel_max {
            _ if indices.is_empty() => run.to_string(),
            _ if !indices.contains([',', '-']) => format!("{run}_{indices}"),
            0 => format!("{run}_[{indices}]"),
            most => format!("{run}_[{indices}%{most}]"),
        }
    }

    /// The index, if it is a single element of an array.
    pub(crate) fn index(self) -> Option<u32> {
        self.element.indices.parse().ok()
    }

    /// Its `SLURM_JOB_ID`; that of the array for several elements.
    pub(crate) fn number(self) -> u64 {
        let of_element = |index| {
            numbers(self.job)
                .map_or_else(|| element_id(RunId(self.job.run), index), |all| all.id(index))
        };
        self.index().map_or(self.job.run, of_element)
    }

    pub(crate) fn state(self) -> State {
        self.state_and_reason().0
    }

    pub(crate) fn reason(&self) -> &str {
        self.state_and_reason().1.unwrap_or(&self.element.reason)
    }

    /// Never `UNKNOWN`, which is a success to Snakemake, nor `CONFIGURING`, which is the end to
    /// submitit. PSI/J fails on a reason that it does not know, such as `OutOfMemory`.
    fn state_and_reason(self) -> (State, Option<&'static str>) {
        let (state, reason) = match self.element.state.parse().unwrap_or(TaskState::Unknown) {
            _ if self.element.is_requeued => (REQUEUED, "None"),
            TaskState::Waiting | TaskState::Queued if self.element.reason.is_empty() => {
                (PENDING, "None")
            }
            TaskState::Waiting | TaskState::Queued => return (PENDING, None),
            TaskState::Scheduled | TaskState::Running | TaskState::Unknown => (RUNNING, "None"),
            TaskState::Stopping => (COMPLETING, "None"),
            TaskState::Succeeded => (COMPLETED, "None"),
            TaskState::Failed if self.element.exceeded_memory => (OUT_OF_MEMORY, "NonZeroExitCode"),
            TaskState::Failed => (FAILED, "NonZeroExitCode"),
            TaskState::Dead => (FAILED, "JobLaunchFailure"),
            TaskState::TimedOut => (TIMEOUT, "TimeLimit"),
            TaskState::Lost => (NODE_FAIL, "NodeDown"),
            TaskState::Canceled | TaskState::Skipped | TaskState::UpstreamFailed => {
                (CANCELLED, "None")
            }
        };
        (state, Some(reason))
    }

    pub(crate) fn partition(&self) -> &str {
        if self.job.partition.is_empty() { partitions::DEFAULT } else { &self.job.partition }
    }

    /// On all of its nodes together.
    pub(crate) fn cpus(self) -> u64 {
        self.job.resources.as_ref().map_or(0, |own| own.cpu_milli.div_ceil(1_000))
            * u64::from(self.job.nodes)
    }

    /// On each node.
    pub(crate) fn memory_bytes(self) -> u64 {
        self.job.resources.as_ref().map_or(0, |own| own.memory_bytes)
    }

    pub(crate) fn elapsed_ms(self, now_ms: u64) -> u64 {
        match (self.element.started_ms, self.element.ended_ms) {
            (0, _) => 0,
            (started_ms, 0) => now_ms.saturating_sub(started_ms),
            (started_ms, ended_ms) => ended_ms.saturating_sub(started_ms),
        }
    }

    /// `CODE:SIGNAL`
    pub(crate) fn exit_code(self) -> String {
        if self.element.exceeded_memory {
            "0:125".to_owned()
        } else {
            format!("{}:{}", self.element.exit_code, self.element.signal)
        }
    }
}

/// Text of users, which must not begin a row of its own or steer a terminal.
pub(crate) fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}
