//! Explanations of why elements are in their state.

use proto::api;
use proto::api::{ElementItem, Usual};
use serde::Serialize;
use utoipa::ToSchema;

use crate::element::Attempt;
use crate::format::{at_ms, text};
use crate::shape::Resources;
use crate::tick_state::TickSummary;

/// Explains the state of the selected elements.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Whys {
    /// Elements with the same explanation form one group. Groups that have not ended come first.
    pub groups: Vec<Why>,
    /// What is wrong with the cluster's time, and how to repair it. Left out if nothing is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_fault: Option<String>,
    /// For the name of a job, up to 10 ticks that wait for others, and the latest that has given up. Left out if empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub waiting_ticks: Vec<TickSummary>,
}

impl From<&api::WhyResponse> for Whys {
    fn from(answer: &api::WhyResponse) -> Whys {
        Whys {
            groups: answer.groups.iter().map(Why::from).collect(),
            time_fault: crate::format::text(&answer.time_fault),
            waiting_ticks: answer.waiting_ticks.iter().map(TickSummary::from).collect(),
        }
    }
}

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

/// When elements are expected to start and to end.
///
/// A basis is `timeout`, `task` (other attempts of the same task), `owner` (its last tasks), `default`,
/// `age` (as long again as it has run) or `preemption`.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Expected {
    /// When the first of them starts; `null` if it has started, or if others are ahead of it.
    #[schema(format = "date-time")]
    pub start: Option<String>,
    /// Whether timeouts guarantee that, unless a higher priority comes.
    pub is_certain: bool,
    /// What is known of the end that it waits for.
    pub start_basis: Option<String>,
    /// The start and what it rests on, in words.
    pub start_text: Option<String>,
    /// When the first queued element ends, or the last placed one; `null` if its start is unknown.
    #[schema(format = "date-time")]
    pub end: Option<String>,
    /// How long a queued element runs, in milliseconds.
    pub run_ms: Option<u64>,
    /// What those two rest on.
    pub end_basis: Option<String>,
    /// The same in words.
    pub end_text: Option<String>,
    /// About how much longer the cluster waits for them, in milliseconds. Left out unless their node does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
    /// That wait and how to end it, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_text: Option<String>,
}

impl From<&api::Expected> for Expected {
    fn from(expected: &api::Expected) -> Expected {
        Expected {
            start: at_ms(expected.start_ms),
            is_certain: expected.is_certain,
            start_basis: text(&expected.start_basis),
            start_text: text(&expected.start_text),
            end: at_ms(expected.end_ms),
            run_ms: (expected.run_ms > 0).then_some(expected.run_ms),
            end_basis: text(&expected.end_basis),
            end_text: text(&expected.end_text),
            wait_ms: (expected.wait_ms > 0).then_some(expected.wait_ms),
            wait_text: text(&expected.wait_text),
        }
    }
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
            usual: why.usual,
            attempts: why.attempts.iter().map(Attempt::from).collect(),
            items: why.items.clone(),
        }
    }
}

/// A reason.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Reason {
    /// The kind of reason.
    #[schema(example = "no_room")]
    pub code: String,
    /// A description.
    pub text: String,
    /// What would change it.
    pub change: String,
    /// The node it refers to.
    pub node: Option<String>,
    /// When it will be resolved; `null` if unknown.
    #[schema(format = "date-time")]
    pub until: Option<String>,
    /// The runs that hold the missing resources or, if `code` is `behind`, are ahead in the queue;
    /// largest first.
    pub holders: Vec<Holder>,
}

impl From<&api::Reason> for Reason {
    fn from(reason: &api::Reason) -> Reason {
        Reason {
            code: reason.code.clone(),
            text: reason.text.clone(),
            change: reason.change.clone(),
            node: text(&reason.node),
            until: at_ms(reason.until_ms),
            holders: reason.holders.iter().map(Holder::from).collect(),
        }
    }
}

/// A run that holds resources on a node, or is ahead in the queue.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Holder {
    /// The number of the run.
    pub run: u64,
    /// The name of its job.
    pub name: Option<String>,
    /// The number of its elements that do.
    pub elements: u64,
    /// Their total resources.
    pub reserved: Option<Resources>,
    /// The owner of the run.
    pub owner: String,
}

impl From<&api::Holder> for Holder {
    fn from(holder: &api::Holder) -> Holder {
        Holder {
            owner: holder.owner.clone(),
            run: holder.run,
            name: text(&holder.name),
            elements: holder.elements,
            reserved: holder.reserved.as_ref().map(Resources::from),
        }
    }
}
