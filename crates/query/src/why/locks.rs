//! Explains elements that wait for a lock.

use machine::State;
use model::{Resources, RunId, TaskSpec};

use super::answer::{Holder, Reason, ReasonCode};
use crate::locks;

/// A reason for each lock that the next element of a run cannot get. `chosen` of its elements are
/// about to be placed.
pub(super) fn reasons(state: &State, run: RunId, spec: &TaskSpec, chosen: u64) -> Vec<Reason> {
    let wanted = &spec.locks;
    if wanted.is_empty() {
        return Vec::new();
    }
    let all = locks::locks(state);
    let reason = |(name, amount): (&str, u64)| {
        let (size, held) = (state.locks().size(name), state.locks().held(name));
        let raise = |size: u64| format!("`windlass lock set {name} {size}` makes the lock larger");
        if amount > size {
            let text = format!("it needs {amount} of the lock `{name}`, whose size is only {size}");
            return Some(Reason::new(ReasonCode::Locked, text, raise(amount)));
        }
        let free = state.locks().free(name);
        if free / amount > chosen {
            let (first, _) = locks::ahead(state, name, spec.priority, run)
                .filter(|(_, needed)| free.saturating_sub(*needed) / amount <= chosen)?;
            let text = format!("run {first} is ahead of it in the queue for the lock `{name}`");
            return Some(Reason::new(
                ReasonCode::Locked,
                text,
                format!("run {first} starts, or is canceled"),
            ));
        }
        let holders = all.get(name).map_or(&[][..], |lock| &lock.holders);
        let by: Vec<String> = holders.iter().map(u64::to_string).collect();
        let by = match by.len() {
            0 => "elements that are being placed".to_owned(),
            1 => format!("run {}", by[0]),
            _ => format!("runs {}", by.join(", ")),
        };
        let text = match size {
            1 => format!("the lock `{name}` is held by {by}"),
            _ => {
                format!("it needs {amount} of the lock `{name}`; {held} of {size} are held by {by}")
            }
        };
        let change = format!("one of them ends, or {}", raise(held.max(size) + amount));
        let holders = holders.iter().filter_map(|id| holder(state, RunId(*id), name)).collect();
        Some(Reason { holders, ..Reason::new(ReasonCode::Locked, text, change) })
    };
    wanted.iter().filter_map(reason).collect()
}

fn holder(state: &State, id: RunId, lock: &str) -> Option<Holder> {
    let run = state.run(id)?;
    let (mut elements, mut reserved) = (0, Resources::default());
    for (spec, task) in
        run.spec.tasks.iter().zip(run.tasks.iter()).filter(|(spec, _)| spec.locks.get(lock) > 0)
    {
        elements += task.live.len() as u64;
        (0..task.live.len()).for_each(|_| reserved.add(spec.resources));
    }
    Some(Holder { run: id, name: run.spec.name.clone(), elements, reserved })
}
