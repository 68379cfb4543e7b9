//! Events.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::format::{at_ms, text};
use crate::generated::Because;

/// An event. Fields that do not apply to its kind are `null` or empty.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Event {
    /// The journal index to resume after once this event has been read. This is the index of its
    /// journal entry or, if more events of the same entry follow, that of the previous entry.
    pub index: u64,
    /// The kind of event.
    #[schema(example = "attempt_ended")]
    pub kind: String,
    /// When it happened.
    #[schema(format = "date-time")]
    pub at: Option<String>,
    /// The id of what it happened to.
    #[schema(example = "812/main[3,7-9]#1")]
    pub id: Option<String>,
    /// The number of the run.
    pub run: Option<u64>,
    /// The name of the run's job.
    pub name: Option<String>,
    /// The name of the task.
    pub task: Option<String>,
    /// The elements, as ranges `[first, last]` of array indices; at most 256. If the array has a
    /// step, a range includes only indices that exist in the array.
    #[schema(value_type = Vec<Vec<u32>>)]
    pub elements: Vec<(u32, u32)>,
    /// The number of elements, including those beyond the 256 ranges.
    pub count: u64,
    /// The number of the attempt.
    pub attempt: Option<u32>,
    /// The name of the node.
    pub node: Option<String>,
    /// The new state of the elements or the run.
    pub state: Option<String>,
    /// The exit code that `run` and `wait` return for it.
    pub exit_code: Option<i32>,
    /// A description.
    pub summary: Option<String>,
    /// Who or what caused it.
    pub because: Option<Because>,
}

impl Event {
    /// The events of one message. Those of one journal index are complete only with the last.
    pub fn of(batch: &api::EventBatch, before: u64) -> Vec<Event> {
        let count = batch.events.len();
        let index = |at: usize| if at + 1 == count { batch.index } else { before };
        batch.events.iter().enumerate().map(|(at, event)| Event::new(event, index(at))).collect()
    }

    /// Converts an event; `index` is the one to resume after.
    pub fn new(event: &api::Event, index: u64) -> Event {
        Event {
            index,
            kind: event.kind.clone(),
            at: at_ms(event.time_ms),
            id: text(&event.id),
            run: (event.run > 0).then_some(event.run),
            name: text(&event.name),
            task: text(&event.task),
            elements: event.elements.iter().map(|range| (range.first, range.last)).collect(),
            count: event.count,
            attempt: (event.attempt > 0).then_some(event.attempt),
            node: text(&event.node),
            state: text(&event.state),
            exit_code: event.exit_code,
            summary: text(&event.summary),
            because: event.because.as_ref().map(Because::from),
        }
    }
}
