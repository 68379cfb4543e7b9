//! The events as clients see them.

use std::sync::Arc;

use model::{Cause, NodeId, RunId, TaskState, named_enum};
use state_machine::State;

/// Maximum number of element ranges in an event.
pub const RANGES_MAX: usize = 256;

named_enum! {
    /// The kind of an event.
    EventKind {
        /// A run was created.
        RunCreated = "run_created",
        /// Elements were assigned to a node.
        Assigned = "assigned",
        /// Attempts started.
        Started = "started",
        /// Attempts are being stopped.
        Stopping = "stopping",
        /// Attempts ended. Their elements ended as well, or are retried.
        AttemptEnded = "attempt_ended",
        /// Elements ended without an attempt.
        ElementsEnded = "elements_ended",
        /// The last element of a run ended.
        RunEnded = "run_ended",
        /// A node was registered, possibly in a new epoch.
        NodeRegistered = "node_registered",
        /// A node was silent for longer than its lease; its attempts were returned to the queue.
        NodeLost = "node_lost",
        /// A node is being drained, or the drain was changed.
        NodeDraining = "node_draining",
        /// A drained node has no more work.
        NodeDrained = "node_drained",
        /// A drained node was returned to service.
        NodeResumed = "node_resumed",
        /// A node was removed; its attempts were returned to the queue.
        NodeRemoved = "node_removed",
        /// A node is ready for work.
        NodeConnected = "node_connected",
        /// A node is not ready: it does not respond, or its supervisor is lost.
        NodeDisconnected = "node_disconnected",
        /// A node is ready but has a problem.
        NodeDegraded = "node_degraded",
        /// The problem of a node is resolved.
        NodeRecovered = "node_recovered",
        /// A job was registered, or has a new version.
        JobApplied = "job_applied",
        /// A registered job was removed.
        JobRemoved = "job_removed",
        /// A schedule was paused.
        SchedulePaused = "schedule_paused",
        /// A schedule was resumed.
        ScheduleResumed = "schedule_resumed",
        /// Ticks of a schedule did not run.
        ScheduleMissed = "schedule_missed",
        /// No run of a tick has succeeded by its deadline.
        ScheduleLate = "schedule_late",
        /// A run of a schedule has failed.
        ScheduleFailed = "schedule_failed",
        /// A run of a schedule has succeeded, for the first time after an alert.
        ScheduleRecovered = "schedule_recovered",
        /// An alert has not reached a receiver.
        AlertUndelivered = "alert_undelivered",
        /// A request for a webhook has failed, and is tried again.
        WebhookFailed = "webhook_failed",
    }
}

impl EventKind {
    /// Whether the event is observed by the control part and not part of the journal.
    pub(super) fn is_observed(self) -> bool {
        matches!(
            self,
            EventKind::NodeConnected
                | EventKind::NodeDisconnected
                | EventKind::NodeDegraded
                | EventKind::NodeRecovered
        )
    }
}

/// An event. Fields that do not apply to its kind are empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The kind.
    pub kind: EventKind,
    /// When it happened, Unix milliseconds.
    pub time_ms: u64,
    /// The run.
    pub run: Option<RunId>,
    /// The owner of the run or the job; empty for a job that is removed.
    pub owner: Arc<str>,
    /// The namespace of the job; empty for the events of nodes.
    pub namespace: Arc<str>,
    /// The name of the job.
    pub name: Arc<str>,
    /// The labels of the job.
    pub labels: Arc<[(String, String)]>,
    /// The name of the task.
    pub task: Arc<str>,
    /// Whether the task is an array.
    pub is_array: bool,
    /// The elements, as ranges of indices. If the array has a step, a range contains only indices
    /// of the array. At most [`RANGES_MAX`] ranges.
    pub elements: Vec<(u32, u32)>,
    /// The number of elements, including those that did not fit into `elements`.
    pub count: u64,
    /// The attempt number; 0 if there is none.
    pub attempt: u32,
    /// The node.
    pub node: Option<NodeId>,
    /// The node's name.
    pub node_name: Arc<str>,
    /// The resulting state of the elements or the run.
    pub state: Option<TaskState>,
    /// The exit code of `run` and `wait`, if something ended.
    pub exit_code: Option<i32>,
    /// A description: how an attempt or run ended, or the problem of a node.
    pub summary: String,
    /// Who or what caused it.
    pub because: Option<Arc<Cause>>,
}

impl Event {
    /// An event of this kind, with all other fields empty.
    pub(crate) fn new(kind: EventKind, time_ms: u64) -> Event {
        Event {
            kind,
            time_ms,
            run: None,
            owner: Arc::default(),
            namespace: Arc::default(),
            name: Arc::default(),
            labels: Arc::default(),
            task: Arc::default(),
            is_array: false,
            elements: Vec::new(),
            count: 0,
            attempt: 0,
            node: None,
            node_name: Arc::default(),
            state: None,
            exit_code: None,
            summary: String::new(),
            because: None,
        }
    }

    /// The id as shown to users, such as `812/main[3,7-9]#2`; empty for node events.
    pub fn id(&self) -> String {
        let Some(run) = self.run else { return String::new() };
        let mut id = run.to_string();
        if !self.task.is_empty() {
            id.push('/');
            id.push_str(&self.task);
        }
        if self.is_array && !self.elements.is_empty() {
            let range = |(first, last): &(u32, u32)| {
                if first == last { first.to_string() } else { format!("{first}-{last}") }
            };
            let ranges: Vec<String> = self.elements.iter().map(range).collect();
            id.push_str(&format!("[{}]", ranges.join(",")));
        }
        if self.attempt > 0 {
            id.push_str(&format!("#{}", self.attempt));
        }
        id
    }
}

/// All events of one journal index, so that a client which resumes after it misses none and gets
/// none twice.
///
/// Connection changes are not part of the journal. They form a batch of their own with the index of
/// the last entry, and are sent again to clients that resume after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventBatch {
    /// The journal index.
    pub index: u64,
    /// The events in order. Empty if the filter matched nothing for a while: the batch then only
    /// reports the index to resume from.
    pub events: Vec<Event>,
}

/// The name of a node, or its id if the state does not contain it.
pub(super) fn node_name(state: &State, node: NodeId) -> Arc<str> {
    state.node_name(node).map_or_else(|| node.to_string().into(), Into::into)
}
