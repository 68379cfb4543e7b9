//! Explains elements that wait for a lock.

use model::{Amounts, RunId, TaskSpec};
use state_machine::State;

use super::answer::{Holder, Reason, ReasonCode};
use crate::locks;

/// Why an element cannot get one of its locks. What is free of it may be `claimed_by` another run.
pub(super) fn reason(
    state: &State,
    spec: &TaskSpec,
    name: &str,
    claimed_by: Option<RunId>,
) -> Reason {
    let size = state.locks().size(name);
    let held = state.locks().held(name);
    let amount = spec.locks.get(name).saturating_mul(spec.at_once());
    let raise = |size: u64| format!("`windlass lock set {name} {size}` makes the lock larger");

    if amount > size {
        let text = format!("it needs {amount} of the lock `{name}`, whose size is only {size}");
        return Reason::new(ReasonCode::Locked, text, raise(amount));
    }
    if let Some(first) = claimed_by {
        let text = format!("run {first} is ahead of it in the queue for the lock `{name}`");
        return Reason::new(
            ReasonCode::Locked,
            text,
            format!("run {first} starts, or is canceled"),
        );
    }

    let holders = locks::locks(state).remove(name).unwrap_or_default().holders;
    let by: Vec<String> = holders.iter().map(u64::to_string).collect();
    let by = match by.len() {
        0 => "elements that are being placed".to_owned(),
        1 => format!("run {}", by[0]),
        _ => format!("runs {}", by.join(", ")),
    };
    let text = match size {
        1 => format!("the lock `{name}` is held by {by}"),
        _ => format!("it needs {amount} of the lock `{name}`; {held} of {size} are held by {by}"),
    };

    // What is being placed is not held yet, and may take all that is free.
    let enough = if held + amount > size { held + amount } else { size + amount };
    let ends = if enough == size + 1 { "one of them ends" } else { "enough of them end" };
    let change = format!("{ends}, or {}", raise(enough));
    let holders = holders.iter().filter_map(|id| holder(state, RunId(*id), name)).collect();
    Reason { holders, ..Reason::new(ReasonCode::Locked, text, change) }
}

fn holder(state: &State, id: RunId, lock: &str) -> Option<Holder> {
    let run = state.run(id)?;
    let mut elements = 0;
    let mut reserved = Amounts::default();
    for (spec, task) in
        run.spec.tasks.iter().zip(run.tasks.iter()).filter(|(spec, _)| spec.locks.get(lock) > 0)
    {
        elements += task.live.len() as u64;
        reserved.add(&spec.amounts().times(task.live.len() as u64));
    }
    Some(Holder {
        run: id,
        name: run.spec.name.clone(),
        owner: run.spec.owner.clone(),
        elements,
        reserved,
    })
}
