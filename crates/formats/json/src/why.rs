//! Explanations of why elements are in their state.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::element::Attempt;
use crate::format::at_ms;
use crate::generated::{ElementItem, Expected, Reason, Usual};
use crate::tick_state::TickSummary;

include!(concat!(env!("OUT_DIR"), "/why.rs"));

/// The explanation for a group of elements.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Why {
    /// The id that selects these elements.
    #[schema(example = "812/main[3-9]")]
    pub id: String,
    /// The name of the task.
    pub task: String,
    /// The elements, as ranges `[first, last]` of array indices; at most 256. If the array has a
    /// step, a range includes only indices that exist in the array.
    #[schema(value_type = Vec<Vec<u32>>)]
    pub elements: Vec<(u32, u32)>,
    /// The number of elements, including those beyond the 256 ranges.
    pub count: u64,
    /// Their state.
    pub state: String,
    /// When they entered this state; the earliest time for several elements.
    #[schema(format = "date-time")]
    pub since: Option<String>,
    /// Every reason, at least one.
    pub reasons: Vec<Reason>,
    /// Typical times from history, for elements that have not ended.
    pub usual: Option<Usual>,
    /// The attempts so far, if the group is a single element.
    pub attempts: Vec<Attempt>,
    /// The items of the first five elements. Left out if they have none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub items: Vec<ElementItem>,
    /// When they are expected to start and to end. Left out if nothing is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected: Option<Expected>,
}

impl From<&api::Why> for Why {
    fn from(why: &api::Why) -> Why {
        Why {
            id: why.id.clone(),
            task: why.task.clone(),
            elements: why.elements.iter().map(|range| (range.first, range.last)).collect(),
            count: why.count,
            state: why.state.clone(),
            since: at_ms(why.since_ms),
            reasons: why.reasons.iter().map(Reason::from).collect(),
            expected: why.expected.as_ref().map(Expected::from),
            usual: why.usual.as_ref().map(Usual::from),
            attempts: why.attempts.iter().map(Attempt::from).collect(),
            items: why.items.iter().map(ElementItem::from).collect(),
        }
    }
}
