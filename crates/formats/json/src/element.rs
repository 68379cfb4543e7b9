//! Elements of a run and their attempts.

use proto::{api, job};
use serde::Serialize;
use utoipa::ToSchema;

use crate::files::Tree;
use crate::format::text;
use crate::generated::Because;
use crate::limits::Usage;

include!(concat!(env!("OUT_DIR"), "/element.rs"));

/// An element: the unit of execution, which is either a whole task or one index of an array.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Element {
    /// Its id, as used in commands and messages.
    #[schema(example = "812/main[37]")]
    pub id: String,
    /// The same id as a UUID, which is computed from run, task and index.
    #[schema(format = "uuid")]
    pub uuid: String,
    /// The name of its task.
    pub task: String,
    /// Its index in the array; 0 if the task is not an array.
    pub index: u32,
    /// Its item, as in `WINDLASS_ITEM`; shortened to 4 KiB. Left out if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub item: Option<String>,
    /// Its state.
    #[schema(example = "failed")]
    pub state: String,
    /// Its attempts, in the order of their numbers.
    pub attempts: Vec<Attempt>,
    /// Who ended it, if it ended without an attempt.
    pub because: Option<Because>,
    /// What its last attempt has written to `$WINDLASS_RESULT`. Left out if that is nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// The owner of its run; only in lists of the elements of several runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

impl From<&api::ElementStatus> for Element {
    fn from(element: &api::ElementStatus) -> Element {
        Element {
            id: element.id.clone(),
            uuid: element.uuid.clone(),
            owner: crate::format::text(&element.owner),
            task: element.task.clone(),
            index: element.index,
            item: element.item.clone(),
            state: element.state.clone(),
            attempts: element.attempts.iter().map(Attempt::from).collect(),
            because: element.because.as_ref().map(Because::from),
            result: (element.attempts.last())
                .and_then(|last| last.outcome.as_ref()?.results.as_ref()?.result.clone()),
        }
    }
}

/// How an attempt ended. At most one of `exit_code`, `signal` and `not_started` is set.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Outcome {
    /// The exit code of its process.
    pub exit_code: Option<u32>,
    /// The number of the signal that ended its process.
    pub signal: Option<u32>,
    /// Why it did not start.
    pub not_started: Option<String>,
    /// Whether the process has verifiably ended, but nobody observed how.
    pub gone: bool,
    /// Why it was stopped: `cancel`, `timeout` (`timeout_ms` or `start_timeout_ms`), `deadline`
    /// (`total_timeout_ms`), `down`, `lease`, `drain`, `checkpoint`, `preemption`, `requeue` or `gang`; `null` if it was not stopped.
    #[schema(example = "timeout")]
    pub stopped: Option<&'static str>,
    /// The total CPU time of its processes, in microseconds.
    pub cpu_us: u64,
    /// The peak memory of the process that used most, in bytes.
    pub memory_peak_bytes: u64,
    /// The number of bytes that it wrote.
    pub output_bytes: u64,
    /// How many of these bytes were dropped.
    pub output_dropped_bytes: u64,
    /// Whether the end of its output may be missing, because processes that the task had left
    /// running were ended or still held its pipes.
    pub output_truncated: bool,
    /// Whether a secret was replaced by `***` in its standard output. Left out if none was.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stdout_masked: bool,
    /// What the kernel has counted for it. Left out if that is nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<Usage>,
    /// The ARN of its task, if it ran on ECS. Its use of CPUs and memory and the size of its output
    /// are then not known, and 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_id: Option<String>,
    /// Why ECS has ended it before its time. Left out if it has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interruption: Option<String>,
    /// The files that it has left. Left out if its task names none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub artifacts: Option<Tree>,
    /// Which of those files could not be kept and why, for people. Left out if all were.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub artifacts_left_out: Option<String>,
    /// The checkpoint that it has ended with. Left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<Tree>,
}

impl From<&job::Outcome> for Outcome {
    fn from(outcome: &job::Outcome) -> Outcome {
        use job::outcome::Ending;
        let ending = outcome.ending.as_ref();
        let results = outcome.results.as_ref();

        Outcome {
            exit_code: ending.and_then(|ending| match ending {
                Ending::Exited(code) => Some(*code),
                _ => None,
            }),
            signal: ending.and_then(|ending| match ending {
                Ending::Signaled(signal) => Some(*signal),
                _ => None,
            }),
            not_started: ending.and_then(|ending| match ending {
                Ending::NotStarted(not) => Some(not.why.clone()),
                _ => None,
            }),
            gone: matches!(ending, Some(Ending::Gone(_))),
            stopped: match outcome.stopped() {
                job::StopCause::None => None,
                job::StopCause::Cancel => Some("cancel"),
                job::StopCause::Timeout => Some("timeout"),
                job::StopCause::Down => Some("down"),
                job::StopCause::Deadline => Some("deadline"),
                job::StopCause::Lease => Some("lease"),
                job::StopCause::Drain => Some("drain"),
                job::StopCause::Checkpoint => Some("checkpoint"),
                job::StopCause::Preemption => Some("preemption"),
                job::StopCause::Requeue => Some("requeue"),
                job::StopCause::Gang => Some("gang"),
            },
            cpu_us: outcome.cpu_us,
            memory_peak_bytes: outcome.memory_peak_bytes,
            output_bytes: outcome.output_bytes,
            output_dropped_bytes: outcome.output_dropped_bytes,
            output_truncated: outcome.output_truncated,
            stdout_masked: outcome.stdout_masked,
            usage: outcome.usage.map(Usage::from),
            remote_id: outcome.remote.as_ref().map(|job| job.id.clone()),
            interruption: outcome.remote.as_ref().and_then(|job| text(&job.interruption)),
            artifacts: results.and_then(|results| results.artifacts.as_deref()).map(Tree::from),
            artifacts_left_out: results.and_then(|results| text(&results.left_out)),
            checkpoint: results.and_then(|results| results.checkpoint.as_deref()).map(Tree::from),
        }
    }
}
