//! A run that has not ended: its waiting and placed elements, and how many have ended in which
//! state.
//!
//! Elements are identified by their ordinal, which counts from 0 without gaps, so that an array
//! with a step is still a single range. Only elements that are placed or being retried have an
//! entry of their own; all others cost nothing individually.

mod artifacts;
mod children;
mod graph;
mod progress;
mod results;
mod resumed;
mod sites;
mod tasks;
mod values;
mod verdict;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::{
    Attempt, Cause, Element, Fence, JobSpec, NodeId, Outcome, RangeSet, RunId, StopCause,
    TaskPosition, TaskState, Topology,
};

pub use children::{Child, ChildKey, Children};
pub(crate) use graph::Broken;
pub use graph::{GraphCounts, GraphRun};
pub use progress::{Progress, TaskProgress};
pub use results::TaskResults;
pub use resumed::Resumed;
pub use sites::Sites;
pub use tasks::Tasks;
pub use values::NoValue;
pub use verdict::Verdict;

/// A run: one execution of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// The job as it was submitted.
    pub spec: Arc<JobSpec>,
    /// When it was submitted, Unix milliseconds.
    pub submitted_ms: u64,
    /// Its tasks, in the order of `spec`.
    pub tasks: Tasks<TaskRun>,
    /// The cause, if the whole run was cancelled.
    pub canceled: Option<Arc<Cause>>,
    /// The cause of the first cancel of a part of it by somebody other than its owner.
    pub part_canceled: Option<Arc<Cause>>,
    /// The cause, if the run is held: none of its elements is placed until it is released.
    pub held: Option<Arc<Cause>>,
    /// When the first attempt started, Unix microseconds; 0 if no start is known.
    pub started_us: u64,
    /// The run that this one repeats in part and whose other results it carries over.
    pub rerun_of: Option<RunId>,
    /// The elements that it has begun with the checkpoints of that run.
    pub resumed: Resumed,
    /// Whether its timeout was changed, so that nodes may know another.
    pub has_new_timeout: bool,
    /// Whether it belongs to a registered job, and an attempt that has ended has written output.
    pub has_printed: bool,
    /// Whether the alert `printed` was raised for the attempt that still runs.
    pub is_output_told: bool,
    /// Whether its job was removed or renamed, and had not opted out of the default receivers.
    pub keeps_default_receivers: bool,
    /// The size of the results and lists that its attempts have written, in bytes.
    pub results_bytes: u64,
    /// Where its attempts have failed and succeeded.
    pub sites: Sites,
    /// Its dependencies, if its job has any.
    pub graph: Option<Box<GraphRun>>,
}

/// A task of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskRun {
    /// Ordinals of the elements that wait for other tasks or runs, or for an approval.
    pub blocked: RangeSet,
    /// Ordinals of the elements that wait for a node.
    pub queued: RangeSet,
    /// Ordinals of the elements that wait for their next retry.
    pub delayed: RangeSet,
    /// Earlier attempts of queued and delayed elements, by ordinal.
    pub retry_state: OrdMap<u32, RetryState>,
    /// Ordinals of the elements that were queued again after a failed start, without using a retry.
    pub failed_starts: RangeSet,
    /// Ordinals of the elements whose pending timeout goes on, because they were only ever given back for their image.
    pub awaiting_image: RangeSet,
    /// The current attempts of placed elements, by ordinal.
    pub live: OrdMap<u32, ActiveAttempt>,
    /// The checkpoints of elements that have not ended.
    pub progress: TaskProgress,
    /// The number of ended elements by final state.
    pub ended: BTreeMap<TaskState, u64>,
    /// How many of the failures in `ended` do not count for `max_failed`: those that were carried over from the run that
    /// this one repeats, and those whose node was absent.
    pub uncounted_failed: u64,
    /// When to check next for elements whose node is absent, Unix milliseconds; 0 for one wait after the task is ready.
    pub absence_ms: u64,
    /// The failure with the lowest ordinal.
    pub first_failure: Option<Failure>,
    /// Whether the task was ended because too many elements had failed.
    pub max_failed_exceeded: bool,
    /// In a graph, since when elements no longer wait for other tasks, Unix milliseconds.
    pub ready_ms: Option<u64>,
    /// If it has a pending timeout: the elements that were queued after `ready_ms`, oldest first.
    /// Some of them may no longer wait.
    pub queued_later: OrdSet<QueuedLater>,
    /// Who has approved it, and why.
    pub approved: Option<Arc<Cause>>,
    /// What other tasks need to know about its ended elements.
    pub results: Option<Box<TaskResults>>,
}

/// Neighbouring elements that were queued together, later than the first of their task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuedLater {
    /// When, Unix milliseconds.
    pub at_ms: u64,
    /// The first ordinal.
    pub first: u32,
    /// The last ordinal.
    pub last: u32,
}

impl QueuedLater {
    /// The ordinals of the elements.
    pub fn ordinals(&self) -> RangeInclusive<u32> {
        self.first..=self.last
    }
}

/// The failure that determines the result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The ordinal of the element.
    pub ordinal: u32,
    /// The exit code that the `run` command reports for it.
    pub exit_code: i32,
    /// A description such as `failed: exit code 3`.
    pub summary: String,
}

/// The earlier attempts of an element that is waiting again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetryState {
    /// The number of attempts.
    pub attempts: u32,
    /// How many of them failed.
    pub failures: u32,
    /// How many were lost with their node or supervisor, or refused because of a temporary
    /// shortage.
    pub losses: u32,
    /// The fence of the last attempt.
    pub fence: Fence,
    /// The node of the last attempt; another one is preferred for the next.
    pub node: NodeId,
    /// When the next attempt is due, Unix milliseconds; 0 means immediately.
    pub due_ms: u64,
    /// Its limit of memory if `on_oom` has raised it, otherwise 0.
    pub raised_memory_bytes: u64,
}

/// The current attempt of a placed element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveAttempt {
    /// The attempt's number.
    pub number: u32,
    /// The node it is placed on.
    pub node: NodeId,
    /// Its assignment number in the node's epoch.
    pub seq: u64,
    /// Its fence.
    pub fence: Fence,
    /// When it was placed, Unix milliseconds.
    pub placed_ms: u64,
    /// Whether it is known to have had its room since then, and not to have waited on its node.
    pub has_room_since_placement: bool,
    /// When it started, Unix microseconds; 0 if no start has been reported.
    pub started_us: u64,
    /// Failures before this attempt.
    pub failures: u32,
    /// Losses before this attempt.
    pub losses: u32,
    /// Its limit of memory if `on_oom` has raised it, otherwise 0.
    pub raised_memory_bytes: u64,
    /// The requested stop and who requested it.
    pub stop: Option<(StopCause, Arc<Cause>)>,
    /// How it has succeeded, if it is a member of a gang whose others still run. It keeps its room
    /// until then, since it has to run again if one of them fails.
    /// For a task that reboots its node: how the command has ended, while the attempt waits for the node.
    pub succeeded: Option<Arc<Outcome>>,
}

impl ActiveAttempt {
    /// Whether it stays placed although its node has reported how its command has ended.
    pub(crate) fn has_reported_end(&self) -> bool {
        self.succeeded.as_ref().is_some_and(|outcome| outcome.ending != model::Ending::Gone)
    }

    /// When it started, by the clock of the cluster at `now_ms`; `None` if no start is reported.
    pub fn started_ms(&self, now_ms: u64) -> Option<u64> {
        (self.started_us > 0).then(|| (self.started_us / 1000).max(self.placed_ms).min(now_ms))
    }

    /// Whether its processes are being ended. One that is asked for a checkpoint takes its time.
    pub fn is_being_ended(&self) -> bool {
        self.stop.as_ref().is_some_and(|(cause, _)| *cause != StopCause::Checkpoint)
    }

    /// Whether a move to this node, or to any, applies to it.
    pub fn may_move(&self, to: Option<NodeId>) -> bool {
        !self.is_being_ended() && Some(self.node) != to
    }

    /// The element's state as far as it is committed.
    pub fn state(&self) -> TaskState {
        match self {
            ActiveAttempt { stop: Some(_), .. } => TaskState::Stopping,
            ActiveAttempt { started_us: 0, .. } => TaskState::Scheduled,
            ActiveAttempt { .. } => TaskState::Running,
        }
    }
}

impl TaskRun {
    /// How many elements have ended.
    pub fn ended_count(&self) -> u64 {
        self.ended.values().sum()
    }

    /// Whether every element has ended.
    pub fn has_ended(&self) -> bool {
        self.unfinished() == 0
    }

    /// How many elements have not ended.
    pub fn unfinished(&self) -> u64 {
        self.blocked.len() + self.waiting() + self.live.len() as u64
    }

    /// Those of these elements that have ended: the ones that it no longer contains.
    pub fn ended_among(&self, ordinals: &RangeSet) -> RangeSet {
        let mut ended = ordinals.clone();
        for range in ordinals.ranges() {
            let mut waiting = RangeSet::new();
            for set in [&self.blocked, &self.queued, &self.delayed] {
                waiting.extend_from(set, range.clone());
            }
            waiting.ranges().for_each(|range| ended.remove_range(range));
            for (&ordinal, _) in self.live.range(range) {
                ended.remove(ordinal);
            }
        }
        ended
    }

    /// How many elements wait for a node or for their next retry.
    pub fn waiting(&self) -> u64 {
        self.queued.len() + self.delayed.len()
    }

    /// How many elements have failed in this run, in any way; canceled ones do not count, nor do
    /// those whose parent has failed.
    pub fn failed_count(&self) -> u64 {
        let failed = |state: &TaskState| {
            state.is_unsuccessful()
                && !matches!(state, TaskState::Canceled | TaskState::UpstreamFailed)
        };
        self.ended.iter().filter(|(state, _)| failed(state)).map(|(_, count)| count).sum::<u64>()
            - self.uncounted_failed
    }

    /// How many more elements may be placed under the array's limit `parallel_max`.
    pub fn parallel_left(&self, parallel_max: u32) -> u64 {
        match parallel_max {
            0 => u64::MAX,
            most => u64::from(most).saturating_sub(self.live.len() as u64),
        }
    }

    /// The limit of memory of a waiting element if `on_oom` has raised it, otherwise 0.
    pub fn raised_memory_bytes(&self, ordinal: u32) -> u64 {
        self.retry_state.get(&ordinal).map_or(0, |retry_state| retry_state.raised_memory_bytes)
    }

    /// Whether an element is placed, or waits for another attempt.
    pub(crate) fn is_under_way(&self, ordinal: u32) -> bool {
        self.live.contains_key(&ordinal) || self.retry_state.contains_key(&ordinal)
    }

    /// Whether an element is under way, or waits for its first attempt.
    pub(crate) fn is_unfinished(&self, ordinal: u32) -> bool {
        self.is_under_way(ordinal)
            || self.queued.contains(ordinal)
            || self.blocked.contains(ordinal)
    }

    pub(crate) fn add_ended(&mut self, state: TaskState, count: u64) {
        if count > 0 {
            *self.ended.entry(state).or_default() += count;
        }
    }

    /// Lets an element wait again: for a node, or first for its time.
    pub(crate) fn add_retry(&mut self, ordinal: u32, retry_state: RetryState) {
        let waiting = if retry_state.due_ms == 0 { &mut self.queued } else { &mut self.delayed };
        waiting.insert(ordinal);
        self.retry_state.insert(ordinal, retry_state);
    }

    /// Keeps the failure with the lowest ordinal; in a gang the first one, from which the others follow.
    pub(crate) fn record_failure(&mut self, failure: Failure, is_gang: bool) {
        let is_lower = |old: &Failure| !is_gang && failure.ordinal < old.ordinal;
        let earlier = self.first_failure.as_ref().is_none_or(is_lower);
        if earlier {
            self.first_failure = Some(failure);
        }
    }
}

impl Run {
    /// A new run; `None` if its job is not one that the state machine can run.
    pub(crate) fn new(spec: Arc<JobSpec>, submitted_ms: u64) -> Option<Run> {
        let topology = if spec.is_graph() { Some(Topology::new(&spec).ok()?) } else { None };
        if !spec.has_elements() {
            return None;
        }

        let task = |count: &u32| {
            let all = RangeSet::from_iter([0..=count - 1]);
            match topology {
                Some(_) => TaskRun { blocked: all, ..TaskRun::default() },
                None => TaskRun { queued: all, ..TaskRun::default() },
            }
        };
        let mut run = Run {
            tasks: Tasks::new(spec.tasks.iter().map(|task| task.indices().count()), task),
            spec,
            submitted_ms,
            canceled: None,
            part_canceled: None,
            held: None,
            started_us: 0,
            rerun_of: None,
            resumed: Resumed::default(),
            has_new_timeout: false,
            has_printed: false,
            is_output_told: false,
            keeps_default_receivers: false,
            results_bytes: 0,
            sites: Sites::default(),
            graph: topology.map(|topology| Box::new(GraphRun::new(topology))),
        };
        run.recount();
        Some(run)
    }

    /// Since when a task has been waiting for a node, Unix milliseconds; `None` if it waits for other
    /// tasks. Its timeouts count from there.
    pub fn ready_ms(&self, task: TaskPosition) -> Option<u64> {
        match self.graph {
            Some(_) => self.tasks[task as usize].ready_ms,
            None => Some(self.submitted_ms),
        }
    }

    /// The time before which none of its tasks starts, Unix milliseconds; 0 for none.
    pub fn earliest_start_ms(&self) -> u64 {
        self.spec.graph.earliest_start_ms(self.submitted_ms)
    }

    /// Whether more elements of a task can be placed now.
    pub fn can_place_more(&self, task: TaskPosition) -> bool {
        let of = &self.tasks[task as usize];
        let spec = &self.spec.tasks[task as usize];
        let is_left = of.parallel_left(spec.indices().parallel_max()) > 0;
        self.held.is_none() && of.queued.len() >= spec.at_once().max(1) && is_left
    }

    /// The number of elements in each state, in the order of the states.
    pub fn counts(&self) -> BTreeMap<TaskState, u64> {
        let mut counts = BTreeMap::new();
        for task in self.tasks.iter() {
            if !task.blocked.is_empty() {
                *counts.entry(TaskState::Waiting).or_default() += task.blocked.len();
            }
            if task.waiting() > 0 {
                *counts.entry(TaskState::Queued).or_default() += task.waiting();
            }
            for live in task.live.values() {
                *counts.entry(live.state()).or_default() += 1;
            }
            for (state, count) in &task.ended {
                *counts.entry(*state).or_default() += count;
            }
        }
        counts
    }

    /// Whether every element and every child has ended.
    pub fn has_ended(&self) -> bool {
        match &self.graph {
            Some(graph) => graph.counts.elements_left == 0 && graph.children.live().is_empty(),
            None => self.tasks.iter().all(TaskRun::has_ended),
        }
    }

    /// The attempt of the element at `ordinal`.
    pub fn attempt(&self, run: RunId, task: TaskPosition, ordinal: u32, number: u32) -> Attempt {
        let index = self.spec.tasks[task as usize].indices().index(ordinal);
        Attempt { element: Element { run, task, index }, number }
    }
}
