//! Summaries of much at once: the last day, the queue, and the elements and times of a run.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

use crate::Run;
use crate::generated::{Reservation, TaskNodes};
use crate::ledger::{Schedule, TickRecord};
use crate::shape::Resources;

/// The current hour and the 23 before it.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Overview {
    /// When the first hour begins.
    #[schema(format = "date-time")]
    pub since: String,
    /// The hours, earliest first.
    pub hours: Vec<Hour>,
    /// The number of ticks that did not run, apart from those that were excluded, suppressed, or
    /// missed in a pause that somebody asked for.
    pub ticks_missed: u64,
    /// Up to 100 of their entries in the ledger, latest first.
    pub missed: Vec<TickRecord>,
    /// Up to 100 schedules with a tick that has not ended by its deadline.
    pub late: Vec<Schedule>,
    /// Up to 100 jobs whose latest run has not succeeded: in this day, or at any time if they are registered.
    /// Canceled runs do not count.
    pub failing: Vec<FailingJob>,
    /// Up to 100 tasks that wait for nothing but a person.
    pub approvals: Vec<WaitingApproval>,
    /// `false` if the numbers may be too low: only the latest 500,000 runs are examined.
    pub complete: bool,
    /// Schedules that will pause within 14 days, when the token of their job expires.
    pub expiring: Vec<Schedule>,
    /// Schedules with a tick whose backfill has failed, and that nothing has repaired.
    pub backfills: Vec<Schedule>,
    /// Up to 100 schedules with a failed tick in the last week, or with a tick that waits for a repair.
    pub unfinished: Vec<Schedule>,
}

/// A job whose latest runs have not succeeded.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct FailingJob {
    /// Its name; `null` for the unsuccessful runs of the day that have neither a name nor a rerun.
    pub job: Option<String>,
    /// Whether a job of this name is registered.
    pub registered: bool,
    /// The latest of these runs.
    pub latest: Run,
    /// How that has ended.
    pub summary: String,
    /// Their number.
    pub failures: u64,
    /// When the first of them ended.
    #[schema(format = "date-time")]
    pub since: String,
    /// The run before them, which has succeeded; `null` if history has none.
    pub last_success: Option<u64>,
}

/// A task that waits for nothing but a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct WaitingApproval {
    /// The number of its run.
    pub run: u64,
    /// The name of that run; `null` if it has none.
    pub name: Option<String>,
    /// The owner of that run.
    pub owner: String,
    /// Its own name.
    pub task: String,
    /// What the person is asked; `null` if the job has no text for it.
    pub question: Option<String>,
    /// Since when it waits.
    #[schema(format = "date-time")]
    pub since: String,
    /// Whether the caller may give it.
    pub may_approve: bool,
}

/// The runs that ended in an hour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Hour {
    /// When it begins.
    #[schema(format = "date-time")]
    pub at: String,
    /// The number of runs in each state; only states that occur.
    pub counts: BTreeMap<String, u64>,
}

/// The queued elements, by what they ask for.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Queue {
    /// The highest priority first, and what is held last.
    pub groups: Vec<QueueGroup>,
    /// The tasks that room is kept for, in their order.
    pub reservations: Vec<Reservation>,
    /// The first of them; `null` if there is none.
    pub reservation: Option<Reservation>,
    /// The nodes that keep it.
    pub reserved_nodes: Vec<String>,
    /// `false` if more is queued: there are at most 100 groups, of the oldest 250,000 tasks.
    pub complete: bool,
    /// The first 200 tasks that wait: the highest priority first, then the oldest, and what is held last.
    pub tasks: Vec<QueuedTask>,
}

/// Queued elements that ask for the same.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct QueueGroup {
    /// What each reserves.
    pub resources: Resources,
    /// The size of their gangs; `null` if they are none.
    pub gang: Option<u32>,
    /// Their priority.
    pub priority: u32,
    /// The nodes that may run them; empty for any.
    pub nodes: Vec<String>,
    /// What the labels of a node must meet.
    pub constraints: Vec<String>,
    /// The locks that they take.
    pub locks: Vec<String>,
    /// Whether their runs are held.
    pub held: bool,
    /// Their number.
    pub elements: u64,
    /// The number of their runs.
    pub runs: u64,
    /// The run of the oldest.
    pub run: u64,
    /// Its task.
    pub task: String,
    /// Since when that task has been ready.
    #[schema(format = "date-time")]
    pub since: String,
}

/// Up to 1,000,000 elements of a task. The element at a position has the index `first + position * step`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ElementMap {
    /// The number of all elements of the task.
    pub elements: u32,
    /// Its first index.
    pub first: u32,
    /// The distance between its indices.
    pub step: u32,
    /// Its indices, if they have gaps that are not those of a step. Left out otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "1,3,5-7")]
    pub indices: Option<String>,
    /// The first position in this map.
    pub from: u32,
    /// The number of positions in it.
    pub count: u32,
    /// The positions of the elements in each state; only states that occur.
    #[schema(example = json!({ "succeeded": "0-2,4-99", "failed": "3" }))]
    pub states: BTreeMap<String, String>,
    /// For each position, what was asked for of its last attempt; 0 unless the element has ended
    /// with one. Left out if nothing was asked for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub values: Vec<u64>,
}

/// When the tasks of a run ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Timeline {
    /// The tasks that have started, in the order of the job.
    pub tasks: Vec<TaskSpans>,
    /// For each task of which a rerun has inherited elements, the latest run in which they ended.
    pub inherited: BTreeMap<String, u64>,
}

/// When a task ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct TaskSpans {
    /// Its name.
    pub task: String,
    /// One for each attempt, of which the 20th covers all later ones too; for an array, one for all.
    pub spans: Vec<Span>,
}

/// A time in which a task ran.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Span {
    /// Its beginning.
    #[schema(format = "date-time")]
    pub started_at: String,
    /// Its end; `null` while it goes on.
    #[schema(format = "date-time")]
    pub ended_at: Option<String>,
    /// The state of the attempt, or of the array.
    pub state: String,
    /// The name of its node; `null` if it covers attempts on several.
    pub node: Option<String>,
}

/// What has started some runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Origins {
    /// One entry for each of the runs that exists.
    pub origins: Vec<Origin>,
}

/// What has started a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Origin {
    /// Its number.
    pub run: u64,
    /// The run whose task has submitted it; `null` unless it is a child.
    pub parent: Option<u64>,
    /// The name of the schedule of its job that has started it; `null` if none has.
    pub schedule: Option<String>,
}

/// Where a job could run.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Plan {
    /// One entry for each of its tasks.
    pub tasks: Vec<TaskNodes>,
}

/// The queued elements of one task.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct QueuedTask {
    /// Its run.
    pub run: u64,
    /// The name of its job; `null` if it has none.
    pub name: Option<String>,
    /// Its own name.
    pub task: String,
    /// The owner of the run.
    pub owner: String,
    /// What each element asks for.
    pub resources: Resources,
    /// The size of its gang; `null` if it is none.
    pub gang: Option<u32>,
    /// Its priority.
    pub priority: u32,
    /// Whether its run is held.
    pub held: bool,
    /// The number of its queued elements.
    pub elements: u64,
    /// Since when they have waited.
    pub since: String,
}
