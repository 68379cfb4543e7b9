//! Who holds a lock, and who waits for it.

use std::collections::{BTreeMap, BTreeSet};

use machine::State;
use model::RunId;
use proto::api::LockStatus;

/// The maximum number of runs that are named as holders of a lock.
const HOLDERS_MAX: usize = 10;
/// The maximum number of tasks of one shape that are counted as ahead of another.
const AHEAD_MAX: usize = 10_000;

/// The locks that have a size, are held or are waited for, by name.
pub fn locks(state: &State) -> BTreeMap<String, LockStatus> {
    let mut all = BTreeMap::new();
    for (name, _) in state.locks().sizes().chain(state.locks().all_held()) {
        all.insert(name.to_owned(), status(state, name));
    }
    for (shape, tasks) in state.queue().shapes() {
        for (name, _) in
            shape.requirements.iter().flat_map(|requirements| requirements.locks.iter())
        {
            all.entry(name.to_owned()).or_insert_with(|| status(state, name)).waiting +=
                tasks.len() as u64;
        }
    }
    let assigned = state.nodes().values().flat_map(|node| node.assigned.values());
    let placed: BTreeSet<_> = assigned.map(|assigned| (assigned.run, assigned.task)).collect();
    for (id, task) in placed {
        let Some(run) = state.run(id) else { continue };
        for (name, _) in run.spec.tasks[task as usize].locks.iter() {
            let holders = all.get_mut(name).map(|lock| &mut lock.holders);
            if let Some(holders) =
                holders.filter(|all| all.len() < HOLDERS_MAX && all.last() != Some(&id.0))
            {
                holders.push(id.0);
            }
        }
    }
    all
}

/// A lock without its holders and without those who wait.
fn status(state: &State, name: &str) -> LockStatus {
    let (size, held) = (state.locks().size(name), state.locks().held(name));
    LockStatus { name: name.to_owned(), size, held, ..LockStatus::default() }
}

/// The first run in the queue for this lock that is ahead of a run with this priority, and how much
/// of the lock the tasks ahead need for one element each. Those for which a lock is too small do not
/// count.
pub(crate) fn ahead(state: &State, name: &str, priority: u32, run: RunId) -> Option<(RunId, u64)> {
    let (mut first, mut needed) = (None, 0u64);
    for (shape, tasks) in
        state.queue().shapes().take_while(|(shape, _)| shape.priority.0 >= priority)
    {
        let Some(wanted) = shape.requirements.as_ref().map(|wanted| &wanted.locks) else {
            continue;
        };
        let amount = wanted.get(name);
        if amount == 0 || wanted.iter().any(|(name, amount)| amount > state.locks().size(name)) {
            continue;
        }
        let is_ahead = |(other, _): &&(RunId, _)| shape.priority.0 > priority || *other < run;
        for (other, _) in tasks.iter().take_while(is_ahead).take(AHEAD_MAX) {
            let position = (shape.priority, *other);
            first = Some(first.map_or(position, |first| position.min(first)));
            needed = needed.saturating_add(amount);
        }
    }
    first.map(|(_, first)| (first, needed))
}
