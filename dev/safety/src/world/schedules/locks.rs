//! Checks that running processes never hold more of a lock than there is.
//!
//! A lock that is made smaller takes nothing from those who hold it. So the limit is the largest
//! size with which one of them was placed. An attempt that continues in place after a checkpoint
//! keeps the sizes of the one before it.

use std::collections::BTreeMap;

use model::{Element, Fence};
use proto::record::{Batch, command::Kind};
use state_machine::{Answer, Applied, Event};

use crate::world::World;
use crate::world::process::Process;

/// The sizes that were set.
pub(in crate::world) type LockSizes = BTreeMap<String, u64>;
/// The largest sizes during the batch that has given out each fence.
/// The sizes of the locks when attempts were placed.
#[derive(Debug, Default)]
pub(super) struct PlacedWith {
    by_fence: BTreeMap<Fence, LockSizes>,
    /// For the latest attempt of each element.
    by_element: BTreeMap<Element, LockSizes>,
}

impl World {
    pub(super) fn note_lock_sizes(&mut self, batch: &Batch, applied: &Applied) {
        let mut largest = self.oracle.lock_sizes.clone();
        let kinds = batch.commands.iter().filter_map(|command| command.kind.as_ref());
        for (kind, answer) in kinds.zip(&applied.answers) {
            let (Kind::SetLock(set), Answer::Done) = (kind, answer) else { continue };
            self.oracle.lock_sizes.insert(set.name.clone(), set.size);
            let size = largest.entry(set.name.clone()).or_default();
            *size = set.size.max(*size);
        }
        for event in &applied.events {
            let Event::Assigned { run, task, items, fence, .. } = event else { continue };
            let is_in_place = self.continues_in_place(event, &applied.events);
            let PlacedWith { by_fence, by_element } = &mut self.schedules.placed_with;
            let sizes = by_fence.entry(*fence).or_insert_with(|| largest.clone());

            for (index, _) in items {
                let element = Element { run: *run, task: *task, index: *index };
                if is_in_place && let Some(former) = by_element.remove(&element) {
                    for (name, former_size) in former {
                        let size = sizes.entry(name).or_default();
                        *size = former_size.max(*size);
                    }
                }
                by_element.insert(element, sizes.clone());
            }
        }
    }

    /// Returns a description if these processes hold too much of a lock.
    pub(super) fn exceeded_lock(&self, live: &[&Process]) -> Option<String> {
        let mut locks: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
        for Process { attempt, fence, .. } in live {
            let run = self.oracle_of(*fence).runs.get(&attempt.element.run)?;
            let sizes = self.schedules.placed_with.by_fence.get(fence)?;
            for (name, amount) in run.spec.tasks[attempt.element.task as usize].locks.iter() {
                let (held, size) = locks.entry(name).or_default();
                *held += amount;
                *size = sizes.get(name).copied().unwrap_or(1).max(*size);
            }
        }
        let (name, (held, size)) = locks.iter().find(|(_, (held, size))| held > size)?;
        Some(format!("processes hold {held} of the lock `{name}`, whose size is {size}"))
    }
}
