//! Events under construction: the same change of several elements is merged into one event.

use std::sync::Arc;

use model::{
    Attempt, Cause, Ending, JobSpec, NodeId, Outcome, RangeSet, StopCause, TaskPosition, TaskState,
};

use super::event::{Event, EventKind, RANGES_MAX};

/// The parts of a job that events show.
#[derive(Clone)]
pub(super) struct Job {
    pub(super) spec: Arc<JobSpec>,
    pub(super) owner: Arc<str>,
    pub(super) namespace: Arc<str>,
    pub(super) name: Arc<str>,
    pub(super) labels: Arc<[(String, String)]>,
}

impl Job {
    pub(super) fn new(spec: Arc<JobSpec>) -> Job {
        let [owner, namespace, name] =
            [&spec.owner, &spec.namespace, &spec.name].map(|text| text.as_str().into());
        Job { owner, namespace, name, labels: spec.labels.clone().into(), spec }
    }
}

/// An event under construction, into which similar changes can be merged.
pub(super) struct Draft {
    pub(super) event: Event,
    pub(super) position: TaskPosition,
    pub(super) job: Option<Job>,
    pub(super) ordinals: RangeSet,
    pub(super) ending: Option<Ending>,
}

/// A change of a single attempt.
pub(super) struct AttemptChange<'a> {
    pub(super) kind: EventKind,
    pub(super) attempt: Attempt,
    pub(super) node: Option<NodeId>,
    pub(super) state: Option<TaskState>,
    pub(super) because: Option<&'a Arc<Cause>>,
    pub(super) outcome: Option<&'a Outcome>,
    pub(super) stop: Option<StopCause>,
}

impl AttemptChange<'_> {
    pub(super) fn new(kind: EventKind, attempt: Attempt) -> AttemptChange<'static> {
        AttemptChange {
            kind,
            attempt,
            node: None,
            state: None,
            because: None,
            outcome: None,
            stop: None,
        }
    }
}

impl Draft {
    /// Whether the change differs only in its element.
    pub(super) fn can_merge(&self, change: &AttemptChange<'_>) -> bool {
        let Attempt { element, number } = change.attempt;
        let event = &self.event;
        (event.kind, event.run, self.position) == (change.kind, Some(element.run), element.task)
            && (event.attempt, event.node, event.state) == (number, change.node, change.state)
            && event.because.as_ref() == change.because
            && self.ending.as_ref() == change.outcome.map(|outcome| &outcome.ending)
    }

    pub(super) fn insert(&mut self, index: u32) {
        let task = self.job.as_ref().and_then(|job| job.spec.tasks.get(self.position as usize));
        let ordinal = task.and_then(|task| task.indices().ordinal(index));
        self.ordinals.insert(ordinal.unwrap_or(index));
    }

    /// Fills in the task and its elements, if the event has any.
    pub(super) fn finish(self) -> Event {
        let Draft { mut event, position, job, ordinals, .. } = self;
        if ordinals.is_empty() {
            return event;
        }
        let task = job.as_ref().and_then(|job| job.spec.tasks.get(position as usize));
        let Some(task) = task else { return event };

        let array = task.indices();
        event.task = task.name.as_str().into();
        event.is_array = task.array.is_some();
        event.count = ordinals.len();
        let index = |ordinal: u32| array.index(ordinal);
        let ranges = ordinals.ranges().map(|range| (index(*range.start()), index(*range.end())));
        event.elements = ranges.take(RANGES_MAX).collect();
        event
    }
}
