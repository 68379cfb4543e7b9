//! Who holds a lock, and who waits for it.

use std::collections::{BTreeMap, BTreeSet};

use proto::api::LockStatus;
use state_machine::State;

/// The maximum number of runs that are named as holders of a lock.
const HOLDERS_MAX: usize = 10;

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
                tasks.by_age().len() as u64;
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
    LockStatus {
        name: name.to_owned(),
        size: state.locks().size(name),
        held: state.locks().held(name),
        ..LockStatus::default()
    }
}
