//! What the explanations are based on.

use history::History;
use model::{RangeSet, TaskPosition, TaskSpec, TaskState};

use super::answer::Why;
use crate::resolve::Resolved;
use crate::select::{StateFilter, selected};
use crate::view::View;

/// Maximum number of element ranges in a group.
pub(super) const RANGES_MAX: usize = 256;
/// The number of elements of a group whose items are shown.
const ITEMS_MAX: usize = 5;

/// Conditions of this node that are not part of the view.
#[derive(Clone, Debug, Default)]
pub struct NodeConditions {
    /// The disk that is too full for more work.
    pub full_disk: Option<String>,
    /// The node is shutting down.
    pub closing: bool,
    /// Why the journal takes no changes, if it is in a service that has failed.
    pub journal_outage: Option<String>,
    /// The current time, Unix milliseconds.
    pub now_ms: u64,
}

/// Everything an explanation is based on.
pub(super) struct Context<'a> {
    pub(super) view: &'a View,
    pub(super) history: &'a History,
    pub(super) resolved: &'a Resolved,
    pub(super) conditions: &'a NodeConditions,
}

impl Context<'_> {
    pub(super) fn spec(&self, task: TaskPosition) -> &TaskSpec {
        &self.resolved.spec.tasks[task as usize]
    }

    /// A group of elements of one task, without reasons.
    pub(super) fn group(&self, task: TaskPosition, ordinals: &RangeSet, state: TaskState) -> Why {
        let spec = self.spec(task);
        let array = spec.indices();
        let index = |ordinal: u32| array.index(ordinal);
        let range =
            |range: std::ops::RangeInclusive<u32>| (index(*range.start()), index(*range.end()));
        let elements: Vec<(u32, u32)> = ordinals.ranges().take(RANGES_MAX).map(range).collect();

        let mut id = format!("{}/{}", self.resolved.run, spec.name);
        if spec.array.is_some() {
            let text = |(first, last): &(u32, u32)| {
                if first == last { first.to_string() } else { format!("{first}-{last}") }
            };
            let ranges: Vec<String> = elements.iter().map(text).collect();
            id.push_str(&format!("[{}]", ranges.join(",")));
        }

        let mut group = Why {
            id,
            task: spec.name.clone(),
            elements,
            count: ordinals.len(),
            state,
            since_ms: 0,
            reasons: Vec::new(),
            usual: None,
            expected: None,
            attempts: Vec::new(),
            items: (ordinals.iter().take(ITEMS_MAX))
                .filter_map(|ordinal| Some((index(ordinal), crate::item::Item::of(spec, ordinal)?)))
                .collect(),
        };

        if group.count == 1 {
            let resolved = self.resolved.only(task, ordinals.clone());
            let one = selected(self.view, self.history, &resolved, &StateFilter::new(&[]), 1);
            group.attempts = one.elements.into_iter().flat_map(|status| status.attempts).collect();
        }
        group
    }
}
