//! Whether an element that has run out of memory gets more.

use model::{Amounts, Attempt, Outcome, level};

use crate::fit::{Demand, Room};
use crate::state::State;

/// The next limit of memory for a live attempt that has exceeded its own, if `on_oom` allows one that
/// could ever be had.
pub(super) fn next_limit(
    state: &State,
    level: u32,
    attempt: Attempt,
    outcome: &Outcome,
) -> Option<u64> {
    (outcome.exceeded_memory() && outcome.stopped.is_none()).then_some(())?;
    let element = attempt.element;
    let run = state.runs.touched(attempt.element.run)?;
    let spec = &run.spec.tasks[element.task as usize];
    let live =
        run.tasks[element.task as usize].live.get(&spec.indices().ordinal(element.index)?)?;
    let raised =
        spec.limits.raised_memory(live.raised_memory_bytes.max(spec.limits.memory_bytes))?;
    let requirements = spec.requirements();
    let demand = Demand::new(&run.spec, spec, requirements.as_deref()).raised(spec, raised);
    let knows_more = level >= level::MEMORY_OF_POOLS;
    let machines = state.pools.open().filter(|_| knows_more).map(|pool| &pool.template);
    let fits =
        state.nodes.values().chain(machines).any(|node| Room::empty(node).fit(&demand, 1).is_ok());
    let memory = model::quota::Limited::Memory.amounts(demand.wants.memory_bytes);
    let quota = state.sharing.quota(&run.spec.owner).filter(|_| knows_more);
    let is_allowed =
        quota.is_none_or(|quota| quota.fit_count(&Amounts::default(), &memory).is_ok());
    (fits && is_allowed).then_some(raised)
}
