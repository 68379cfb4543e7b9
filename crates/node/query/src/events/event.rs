//! The events as clients see them.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use model::{Cause, NodeId, RunId, TaskState};
use state_machine::State;

/// Maximum number of element ranges in an event.
pub const RANGES_MAX: usize = 256;

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    /// A run was created.
    RunCreated,
    /// Elements were assigned to a node.
    Assigned,
    /// Attempts started.
    Started,
    /// Attempts are being stopped.
    Stopping,
    /// Attempts ended. Their elements ended as well, or are retried.
    AttemptEnded,
    /// Elements ended without an attempt.
    ElementsEnded,
    /// The last element of a run ended.
    RunEnded,
    /// A node was registered, possibly in a new epoch.
    NodeRegistered,
    /// A node was silent for longer than its lease; its attempts were returned to the queue.
    NodeLost,
    /// A node is being drained, or the drain was changed.
    NodeDraining,
    /// A drained node has no more work.
    NodeDrained,
    /// A drained node was returned to service.
    NodeResumed,
    /// A node was removed; its attempts were returned to the queue.
    NodeRemoved,
    /// A node is ready for work.
    NodeConnected,
    /// A node is not ready: it does not respond, or its supervisor is lost.
    NodeDisconnected,
    /// A node is ready but has a problem.
    NodeDegraded,
    /// The problem of a node is resolved.
    NodeRecovered,
    /// A job was registered, or has a new version.
    JobApplied,
    /// A registered job was removed.
    JobRemoved,
    /// A schedule was paused.
    SchedulePaused,
    /// A schedule was resumed.
    ScheduleResumed,
    /// Ticks of a schedule did not run.
    ScheduleMissed,
    /// No run of a tick has succeeded by its deadline.
    ScheduleLate,
    /// A run of a schedule has failed.
    ScheduleFailed,
    /// A run of a schedule has succeeded, for the first time after an alert.
    ScheduleRecovered,
    /// An alert has not reached a receiver.
    AlertUndelivered,
    /// A request for a webhook has failed, and is tried again.
    WebhookFailed,
}

impl EventKind {
    /// All kinds.
    pub const ALL: [EventKind; 27] = [
        EventKind::RunCreated,
        EventKind::Assigned,
        EventKind::Started,
        EventKind::Stopping,
        EventKind::AttemptEnded,
        EventKind::ElementsEnded,
        EventKind::RunEnded,
        EventKind::NodeRegistered,
        EventKind::NodeLost,
        EventKind::NodeDraining,
        EventKind::NodeDrained,
        EventKind::NodeResumed,
        EventKind::NodeRemoved,
        EventKind::NodeConnected,
        EventKind::NodeDisconnected,
        EventKind::NodeDegraded,
        EventKind::NodeRecovered,
        EventKind::JobApplied,
        EventKind::JobRemoved,
        EventKind::SchedulePaused,
        EventKind::ScheduleResumed,
        EventKind::ScheduleMissed,
        EventKind::ScheduleLate,
        EventKind::ScheduleFailed,
        EventKind::ScheduleRecovered,
        EventKind::AlertUndelivered,
        EventKind::WebhookFailed,
    ];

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

    /// The name used in the API and in all output.
    pub fn name(self) -> &'static str {
        match self {
            EventKind::RunCreated => "run_created",
            EventKind::Assigned => "assigned",
            EventKind::Started => "started",
            EventKind::Stopping => "stopping",
            EventKind::AttemptEnded => "attempt_ended",
            EventKind::ElementsEnded => "elements_ended",
            EventKind::RunEnded => "run_ended",
            EventKind::NodeRegistered => "node_registered",
            EventKind::NodeLost => "node_lost",
            EventKind::NodeDraining => "node_draining",
            EventKind::NodeDrained => "node_drained",
            EventKind::NodeResumed => "node_resumed",
            EventKind::NodeRemoved => "node_removed",
            EventKind::NodeConnected => "node_connected",
            EventKind::NodeDisconnected => "node_disconnected",
            EventKind::NodeDegraded => "node_degraded",
            EventKind::NodeRecovered => "node_recovered",
            EventKind::JobApplied => "job_applied",
            EventKind::JobRemoved => "job_removed",
            EventKind::SchedulePaused => "schedule_paused",
            EventKind::ScheduleResumed => "schedule_resumed",
            EventKind::ScheduleMissed => "schedule_missed",
            EventKind::ScheduleLate => "schedule_late",
            EventKind::ScheduleFailed => "schedule_failed",
            EventKind::ScheduleRecovered => "schedule_recovered",
            EventKind::AlertUndelivered => "alert_undelivered",
            EventKind::WebhookFailed => "webhook_failed",
        }
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for EventKind {
    type Err = ();

    fn from_str(name: &str) -> Result<EventKind, ()> {
        EventKind::ALL.into_iter().find(|kind| kind.name() == name).ok_or(())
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
    pub(super) fn new(kind: EventKind, time_ms: u64) -> Event {
        Event {
            kind,
            time_ms,
            run: None,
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
            let range = |(first, last): &(u32, u32)| match first == last {
                true => first.to_string(),
                false => format!("{first}-{last}"),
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
