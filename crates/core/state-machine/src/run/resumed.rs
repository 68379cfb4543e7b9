//! Which elements a rerun has begun with the checkpoints of an earlier run.
//!
//! Their output begins in that run. Nothing else tells them from elements that have started anew.

use std::collections::BTreeMap;

use model::{RangeSet, TaskPosition};
use proto::record::ResumedElements;

/// Their ordinals by task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resumed(BTreeMap<TaskPosition, RangeSet>);

impl Resumed {
    /// Those of the selected elements of a task that were resumed.
    pub fn among(&self, task: TaskPosition, selected: &RangeSet) -> RangeSet {
        let mut found = RangeSet::new();
        for range in self.0.get(&task).into_iter().flat_map(RangeSet::ranges) {
            found.extend_from(selected, range);
        }
        found
    }

    pub(crate) fn insert(&mut self, task: TaskPosition, ordinal: u32) {
        self.0.entry(task).or_default().insert(ordinal);
    }

    /// Its form in snapshots and in history.
    pub fn to_messages(&self) -> Vec<ResumedElements> {
        let message = |(task, ordinals): (&TaskPosition, &RangeSet)| ResumedElements {
            task: *task,
            ordinals: proto::ranges(ordinals),
        };
        self.0.iter().map(message).collect()
    }

    /// Reads that form.
    pub fn from_messages(messages: &[ResumedElements]) -> Resumed {
        let of_task = |message: &ResumedElements| {
            (message.task, proto::element_ranges(&message.ordinals).collect::<RangeSet>())
        };
        Resumed(messages.iter().map(of_task).collect())
    }
}
