//! What the rest of a graph needs to know about the ended elements of a task.
//!
//! Only what another task uses is kept here. Users get results from history.

use std::sync::Arc;

use imbl::OrdMap;
use model::{Artifacts, ItemList, RangeSet, TaskState};

/// The results of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskResults {
    /// The result of each element that has one, if another task refers to them.
    pub results: OrdMap<u32, Arc<str>>,
    /// Its list, if it has succeeded and another task takes its items from it.
    pub list: Option<Arc<ItemList>>,
    /// The tree of the artifacts of each element that has any, if another task needs this one.
    pub artifacts: OrdMap<u32, [u8; 32]>,
    /// The trees with their times and modes.
    pub attributes: OrdMap<u32, [u8; 32]>,
    /// The ordinals of the elements that have succeeded. This and the next two are only kept if
    /// another task depends on the elements individually.
    pub succeeded: RangeSet,
    /// Those that were skipped.
    pub skipped: RangeSet,
    /// Those that have failed in any way.
    pub failed: RangeSet,
}

impl TaskResults {
    /// Notes the artifacts of an element, if it has any.
    pub fn add_artifacts(&mut self, ordinal: u32, artifacts: Option<Artifacts>) {
        let Some(Artifacts { tree, attributes, .. }) = artifacts else { return };
        self.artifacts.insert(ordinal, tree);
        self.attributes.extend(attributes.map(|attributes| (ordinal, attributes)));
    }

    /// Notes that elements have ended in this state.
    pub fn add_ends(&mut self, ordinals: &RangeSet, state: TaskState) {
        let ends = match state {
            TaskState::Succeeded => &mut self.succeeded,
            TaskState::Skipped => &mut self.skipped,
            _ => &mut self.failed,
        };
        for range in ordinals.ranges() {
            ends.insert_range(range);
        }
    }

    /// The ended elements, with `failed` for all kinds of failures.
    pub fn ends(&self) -> [(TaskState, &RangeSet); 3] {
        [
            (TaskState::Succeeded, &self.succeeded),
            (TaskState::Skipped, &self.skipped),
            (TaskState::Failed, &self.failed),
        ]
    }

    /// The results as they are stored.
    pub fn to_message(&self) -> proto::record::TaskResults {
        proto::record::TaskResults {
            results: self.results.iter().map(|(at, result)| (*at, result.to_string())).collect(),
            items: self.list.as_ref().map(|list| list.written().to_owned()),
            artifacts: self.artifacts.iter().map(|(at, tree)| (*at, tree.to_vec())).collect(),
            attributes: self.attributes.iter().map(|(at, tree)| (*at, tree.to_vec())).collect(),
            succeeded: proto::ranges(&self.succeeded),
            skipped: proto::ranges(&self.skipped),
            failed: proto::ranges(&self.failed),
        }
    }

    /// The reverse of [`TaskResults::to_message`].
    pub fn from_message(message: &proto::record::TaskResults) -> Result<TaskResults, String> {
        let list = message.items.as_deref().map(|written| ItemList::parse(written.into()));
        let results = message.results.iter();
        let tree =
            |(at, tree): (&u32, &Vec<u8>)| Some((*at, <[u8; 32]>::try_from(&tree[..]).ok()?));
        let artifacts = message.artifacts.iter().map(tree).collect::<Option<_>>();
        let attributes = message.attributes.iter().map(tree).collect::<Option<_>>();
        Ok(TaskResults {
            results: results.map(|(at, result)| (*at, Arc::<str>::from(&**result))).collect(),
            list: list.transpose()?.map(Arc::new),
            artifacts: artifacts.ok_or("the hash of a tree has the wrong length")?,
            attributes: attributes.ok_or("the hash of a tree has the wrong length")?,
            succeeded: proto::element_ranges(&message.succeeded).collect(),
            skipped: proto::element_ranges(&message.skipped).collect(),
            failed: proto::element_ranges(&message.failed).collect(),
        })
    }
}
