//! The explanations given to clients.

pub use model::ReasonCode;
use model::{Amounts, RunId, TaskState};
use proto::api::Usual;

use crate::status::AttemptStatus;

/// The explanation for a group of elements.
#[derive(Clone, Debug)]
pub struct Why {
    /// The id, such as `812/main[3-9]`.
    pub id: String,
    /// The name of the task.
    pub task: String,
    /// The elements, as ranges of indices. If the array has a step, a range contains only indices
    /// of the array. At most 256 ranges.
    pub elements: Vec<(u32, u32)>,
    /// The number of elements.
    pub count: u64,
    /// Their state.
    pub state: TaskState,
    /// Since when, Unix milliseconds; the earliest time for several elements. 0 if unknown.
    pub since_ms: u64,
    /// All reasons, at least one.
    pub reasons: Vec<Reason>,
    /// Typical times from history, for elements that have not ended.
    pub usual: Option<Usual>,
    /// The attempts so far, if the group is a single element.
    pub attempts: Vec<AttemptStatus>,
    /// The items of the first few elements, each with its index.
    pub items: Vec<(u32, crate::item::Item)>,
    /// When they are expected to start and to end.
    pub expected: Option<proto::api::Expected>,
}

/// A reason.
#[derive(Clone, Debug)]
pub struct Reason {
    /// The kind of reason.
    pub code: ReasonCode,
    /// A description.
    pub text: String,
    /// What would change it.
    pub change: String,
    /// The node it refers to, or empty.
    pub node: String,
    /// When it will be resolved, Unix milliseconds; 0 if unknown.
    pub until_ms: u64,
    /// The runs that hold the missing resources, or get them first; largest first.
    pub holders: Vec<Holder>,
}

impl Reason {
    /// A reason that refers to no node, time or run.
    pub fn new(code: ReasonCode, text: impl Into<String>, change: impl Into<String>) -> Reason {
        Reason {
            code,
            text: text.into(),
            change: change.into(),
            node: String::new(),
            until_ms: 0,
            holders: Vec::new(),
        }
    }
}

/// A run that holds resources on a node, or waits for them there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The run.
    pub run: RunId,
    /// The name of its job; may be empty.
    pub name: String,
    /// The number of its elements on the node.
    pub elements: u64,
    /// Their total resources.
    pub reserved: Amounts,
    /// Its owner.
    pub owner: String,
}

/// Formats a count, such as `1 element` or `12 elements`.
pub(super) fn count_of(count: u64, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}

/// Names the first few: `a, b, c and 12 more`.
pub(super) fn some_of(names: impl ExactSizeIterator<Item = String>) -> String {
    const NAMED_MAX: usize = 3;
    let more = names.len().saturating_sub(NAMED_MAX);
    let named = names.take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}
