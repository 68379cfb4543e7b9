//! Finds out that a task waits for a run which needs the quota that the task itself holds.
//!
//! Such a run is not refused, because it can start once the task has ended. Only the wait is hopeless.

use model::{Amounts, Hinted, Parent, RangeSet, Refused, RunId};
use state_machine::{Run, State};

use crate::resolve::Resolved;

/// How many descendants of the awaited run are checked.
const DESCENDANTS_MAX: usize = 1_000;

/// Refuses the wait of `waiter` if `awaited` does not fit into the quota beside it and its ancestors.
pub fn check_wait(state: &State, waiter: Parent, awaited: &Resolved) -> Result<(), Refused> {
    let owner = &awaited.spec.owner;
    if state.sharing().quota(owner).is_none() {
        return Ok(());
    }
    let Some(run) = state.run(awaited.run) else { return Ok(()) };
    let held = held_with_ancestors(state, waiter, owner);

    if !awaited.whole {
        for (task, ordinals) in &awaited.tasks {
            let mut queued = RangeSet::new();
            for range in ordinals.ranges() {
                queued.extend_from(&run.tasks[*task as usize].queued, range);
            }
            if let Some(ordinal) = queued.first() {
                check_element(state, &held, awaited.run, &run, *task as usize, ordinal)?;
            }
        }
        return Ok(());
    }

    // A run ends only after its children.
    let mut unchecked = vec![awaited.run];
    let mut descendants_left = DESCENDANTS_MAX;
    while let Some(id) = unchecked.pop() {
        let Some(run) = state.run(id).filter(|run| run.spec.owner == *owner) else { continue };
        for task in 0..run.tasks.len() {
            if let Some(ordinal) = run.tasks[task].queued.first() {
                check_element(state, &held, id, &run, task, ordinal)?;
            }
        }

        let children = run.graph.iter().flat_map(|graph| graph.children.live());
        for (.., child) in children.take(descendants_left) {
            unchecked.push(*child);
            descendants_left -= 1;
        }
    }
    Ok(())
}

/// What a task and the tasks above it hold of `owner`'s quota. CPUs are left out, since children borrow them.
fn held_with_ancestors(state: &State, task: Parent, owner: &str) -> Amounts {
    let mut held = Amounts::default();
    let mut next = Some(task);
    while let Some(parent) = next {
        let element = parent.attempt.element;
        let Some(run) = state.run(element.run) else { break };
        if let Some(live) = state.lender(parent)
            && run.spec.owner == owner
        {
            let spec = &run.spec.tasks[element.task as usize];
            let resources = spec.resources_at(live.raised_memory_bytes);
            held.add(&Amounts { resources, ..spec.amounts() }.times(spec.at_once()));
        }
        next = run.spec.graph.parent;
    }

    held.resources.cpu_milli = 0;
    held
}

fn check_element(
    state: &State,
    held: &Amounts,
    id: RunId,
    run: &Run,
    task: usize,
    ordinal: u32,
) -> Result<(), Refused> {
    let owner = &run.spec.owner;
    let Some(quota) = state.sharing().quota(owner) else { return Ok(()) };
    let spec = &run.spec.tasks[task];
    let resources = spec.resources_at(run.tasks[task].raised_memory_bytes(ordinal));
    let wanted = Amounts { resources, ..spec.amounts() }.times(spec.at_once());

    let Err(shortage) = quota.fit_count(held, &wanted) else { return Ok(()) };
    // An operator has lowered the quota, so the run would wait without its parent too.
    if shortage.wanted > shortage.limit {
        return Ok(());
    }

    let [limit, held, wanted] = [shortage.limit, shortage.held, shortage.wanted]
        .map(|amount| shortage.resource.describe(amount));
    Err(Refused::Conflict(Hinted::new(
        format!(
            "run {id} cannot start while this task waits for it: it needs {wanted}, this task and those above it hold {held}, and the quota of `{owner}` allows {limit}"
        ),
        "request less for one of them, or end this task without waiting; the run stays queued",
    )))
}
