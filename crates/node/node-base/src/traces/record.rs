//! The trace records.

use std::sync::Arc;

use model::{Attempt, JobSpec, NodeId, Outcome, RunId, TaskPosition, TaskState};
use proto::record::SubmitJob;

/// A step in the processing of a run.
#[derive(Debug)]
pub enum Record {
    /// A submission was answered.
    Submitted(Box<Submitted>),
    /// The batch that created the run was committed.
    Created {
        /// The run.
        run: RunId,
        /// The batch.
        commit: Commit,
    },
    /// A plan was made.
    Planned {
        /// When it was made.
        at: TimeRange,
        /// The runs it places elements of, with their number.
        runs: Vec<(RunId, u64)>,
    },
    /// Elements were placed.
    Placed(Box<Placed>),
    /// An attempt ended.
    EndedAttempt(Box<EndedAttempt>),
    /// A run ended.
    RunEnded(Box<RunEnded>),
}

/// A time range in Unix microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeRange {
    /// The start.
    pub from_us: u64,
    /// The end.
    pub to_us: u64,
}

/// A batch that this node proposed and the journal committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Commit {
    /// From the proposal to the delivery.
    pub at: TimeRange,
    /// The journal index.
    pub index: u64,
    /// The number of commands.
    pub commands: usize,
    /// The size in bytes.
    pub bytes: usize,
}

/// A span of the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanRef {
    /// The trace id.
    pub trace: [u8; 16],
    /// The span id.
    pub span: [u8; 8],
    /// The trace flags.
    pub flags: u8,
}

/// A submission that created a run, or found the one created earlier with the same key.
#[derive(Debug, Default)]
pub struct Submitted {
    /// The run.
    pub run: RunId,
    /// From the request to the answer.
    pub at: TimeRange,
    /// The caller's span.
    pub link: Option<SpanRef>,
    /// Whether the request had an idempotency key.
    pub keyed: bool,
    /// Whether the run existed already.
    pub repeated: bool,
    /// The run that it partially repeats.
    pub rerun_of: Option<RunId>,
    /// The name of the job.
    pub name: String,
    /// The owner.
    pub owner: String,
    /// The namespace.
    pub namespace: String,
}

impl Submitted {
    /// A record with what is known before the commit.
    pub fn new(
        from_us: u64,
        link: Option<SpanRef>,
        spec: &JobSpec,
        submit: &SubmitJob,
    ) -> Submitted {
        let [name, owner, namespace] =
            [&spec.name, &spec.owner, &spec.namespace].map(String::clone);
        let at = TimeRange { from_us, to_us: from_us };
        let keyed = !submit.idempotency_key.is_empty();
        let rerun_of = submit.rerun.as_ref().map(|rerun| RunId(rerun.of));
        Submitted { at, link, keyed, rerun_of, name, owner, namespace, ..Submitted::default() }
    }
}

/// Elements of a run that were placed by one journal entry.
#[derive(Debug)]
pub struct Placed {
    /// The run.
    pub run: RunId,
    /// The number of elements.
    pub count: u64,
    /// The elements by task and node, limited to those with spans.
    pub parts: Vec<PlacedPart>,
    /// The commit.
    pub commit: Commit,
}

/// Elements of one task placed on one node.
#[derive(Debug)]
pub struct PlacedPart {
    /// The task.
    pub task: TaskPosition,
    /// The name of the task.
    pub name: String,
    /// The node.
    pub node: NodeId,
    /// The index of the first element.
    pub first_index: u32,
    /// The number of elements.
    pub count: u64,
}

/// An attempt whose end was committed.
#[derive(Debug)]
pub struct EndedAttempt {
    /// The attempt.
    pub attempt: Attempt,
    /// The name of its task.
    pub task: String,
    /// The node on which it ran.
    pub node: NodeId,
    /// When it was placed, Unix milliseconds.
    pub placed_ms: u64,
    /// Its outcome.
    pub outcome: Outcome,
    /// The final state of the element; `None` if it is retried.
    pub state: Option<TaskState>,
    /// The commit.
    pub commit: Commit,
}

/// A run whose last element has ended.
#[derive(Debug)]
pub struct RunEnded {
    /// The run.
    pub run: RunId,
    /// The specification.
    pub spec: Arc<JobSpec>,
    /// When it was submitted, Unix milliseconds.
    pub submitted_ms: u64,
    /// The run that it partially repeats.
    pub rerun_of: Option<RunId>,
    /// The final state.
    pub state: TaskState,
    /// The exit code of `windlass run`.
    pub exit_code: i32,
    /// A description of the result.
    pub summary: String,
    /// The number of elements by final state.
    pub counts: Vec<(TaskState, u64)>,
    /// The commit.
    pub commit: Commit,
}
