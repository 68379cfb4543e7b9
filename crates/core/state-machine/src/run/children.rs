//! The runs that the tasks of a run have submitted.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::{RunId, TaskPosition, TaskState};

/// A child with the task and the ordinal of the element that has submitted it.
pub type ChildKey = (TaskPosition, u32, RunId);

/// A run that a task has submitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Child {
    /// The last attempt that has submitted it, or found it again.
    pub attempt: u32,
    /// Its name; may be empty.
    pub name: Arc<str>,
    /// The same for jobs that do the same.
    pub digest: Arc<[u8]>,
    /// Its final state; `None` until it has ended.
    pub state: Option<TaskState>,
    /// Its parent has written a checkpoint since, so all later attempts know of it.
    pub is_in_checkpoint: bool,
    /// A run below it that has failed although it has succeeded itself.
    pub failed_below: Option<RunId>,
    /// Its parent waits for it in the foreground, or has done so until its end.
    pub is_awaited: bool,
}

impl Child {
    /// One that has failed is not found again, or the retry could only fail as well.
    pub(super) fn is_findable(&self) -> bool {
        !self.name.is_empty() && matches!(self.state, None | Some(TaskState::Succeeded))
    }
}

/// The children of a run, including those that have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Children {
    all: OrdMap<ChildKey, Child>,
    live: OrdSet<ChildKey>,
}

impl Children {
    /// The maximum number of children of a run.
    pub const MAX: usize = 100_000;
    /// The maximum number of runs above a child.
    pub const DEPTH_MAX: u32 = 32;

    /// All children, by task and ordinal.
    pub fn all(&self) -> &OrdMap<ChildKey, Child> {
        &self.all
    }

    /// Those that have not ended.
    pub fn live(&self) -> &OrdSet<ChildKey> {
        &self.live
    }

    /// Those of one element.
    pub fn of(&self, task: TaskPosition, ordinal: u32) -> impl Iterator<Item = (RunId, &Child)> {
        self.all.range(keys(task, ordinal..=ordinal)).map(|(key, child)| (key.2, child))
    }

    /// Those of some elements of a task that have not ended.
    pub fn live_of(
        &self,
        task: TaskPosition,
        ordinals: RangeInclusive<u32>,
    ) -> impl Iterator<Item = (RunId, &Child)> {
        self.live.range(keys(task, ordinals)).map(|key| (key.2, &self.all[key]))
    }

    /// The runs that have failed, among the children or below them, each with the task that it hangs below.
    /// A child does not count if its parent has waited for it, or a later attempt has submitted it again.
    pub(super) fn failed(&self) -> Vec<(TaskPosition, RunId)> {
        let mut failed: BTreeMap<_, (u32, RunId)> = BTreeMap::new();
        for (&(task, ordinal, run), child) in &self.all {
            let job = (task, ordinal, &child.name, &child.digest);
            if failed.get(&job).is_some_and(|(attempt, _)| *attempt < child.attempt) {
                failed.remove(&job);
            }
            let has_failed = !child.is_awaited && child.state.is_some_and(TaskState::is_failure);
            let culprit = if has_failed { Some(run) } else { child.failed_below };
            if let Some(run) = culprit {
                failed.entry(job).or_insert((child.attempt, run));
            }
        }
        failed.into_iter().map(|((task, ..), (_, run))| (task, run)).collect()
    }

    pub(crate) fn set(&mut self, key: ChildKey, child: Child) {
        match child.state {
            None => self.live.insert(key),
            Some(_) => self.live.remove(&key),
        };
        self.all.insert(key, child);
    }

    /// Notes that an element has written a checkpoint.
    pub(crate) fn note_checkpoint(&mut self, task: TaskPosition, ordinal: u32) {
        for key in self.live.range(keys(task, ordinal..=ordinal)) {
            self.all[key].is_in_checkpoint = true;
        }
    }

    /// Gives a named child of an earlier attempt to the attempt that submits it again.
    pub(crate) fn find_again(
        &mut self,
        task: TaskPosition,
        ordinal: u32,
        again: &Child,
    ) -> Option<RunId> {
        if again.name.is_empty() || again.attempt == 1 {
            return None;
        }
        let (key, child) = self.all.range(keys(task, ordinal..=ordinal)).find(|(_, child)| {
            child.attempt < again.attempt
                && (&child.name, &child.digest) == (&again.name, &again.digest)
                && child.is_findable()
        })?;
        let key = *key;
        let child = Child { attempt: again.attempt, ..child.clone() };
        self.set(key, child);
        Some(key.2)
    }

    /// The children as they are stored.
    pub fn to_messages(&self) -> Vec<proto::record::Child> {
        let message = |(&(task, ordinal, run), child): (&ChildKey, &Child)| proto::record::Child {
            run: run.0,
            task,
            ordinal,
            attempt: child.attempt,
            name: child.name.to_string(),
            digest: child.digest.to_vec(),
            state: child.state.map(|state| state.to_string()).unwrap_or_default(),
            is_in_checkpoint: child.is_in_checkpoint,
            failed_below: child.failed_below.map_or(0, |run| run.0),
            is_awaited: child.is_awaited,
        };
        self.all.iter().map(message).collect()
    }
}

impl FromIterator<proto::record::Child> for Children {
    fn from_iter<I: IntoIterator<Item = proto::record::Child>>(messages: I) -> Children {
        let mut children = Children::default();
        for message in messages {
            let proto::record::Child {
                run,
                task,
                ordinal,
                attempt,
                name,
                digest,
                state,
                is_in_checkpoint,
                failed_below,
                is_awaited,
            } = message;
            let child = Child {
                attempt,
                name: name.into(),
                digest: digest.into(),
                state: state.parse().ok(),
                is_in_checkpoint,
                failed_below: (failed_below > 0).then_some(RunId(failed_below)),
                is_awaited,
            };
            children.set((task, ordinal, RunId(run)), child);
        }
        children
    }
}

fn keys(task: TaskPosition, ordinals: RangeInclusive<u32>) -> RangeInclusive<ChildKey> {
    (task, *ordinals.start(), RunId(0))..=(task, *ordinals.end(), RunId(u64::MAX))
}
