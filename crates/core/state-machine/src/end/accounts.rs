//! Gives back what an attempt has held, and records for how long it has had that.

use model::{Amounts, Element, Ending, JobSpec, Occupancy, Outcome, StopCause, TaskSpec, level};

use crate::context::Context;
use crate::node::Node;
use crate::run::ActiveAttempt;
use crate::sharing::{Dominant, dominant};
use crate::state::State;

/// For how long an attempt has had the room that it is about to give back.
pub(super) fn occupancy(
    state: &State,
    context: &Context,
    live: &ActiveAttempt,
    outcome: &Outcome,
) -> Occupancy {
    if context.level < level::OCCUPANCY {
        return Occupancy::default();
    }
    // Nobody has seen the end of a lost attempt, and a member of a gang has waited for the others.
    let ends_now = outcome.ended_us == 0 || live.succeeded.is_some();
    let until_ms = if ends_now { context.now_ms } else { outcome.ended_us / 1000 };
    let node = state.node(live.node).filter(|node| !node.borrowers.is_empty());
    let loans = node.into_iter().flat_map(|node| node.loans_of(live.seq));
    let is_known = outcome.usage.memory_limit_bytes == live.raised_memory_bytes;
    Occupancy {
        is_since_placement: live.has_room_since_placement,
        until_ms: if ends_now { until_ms } else { 0 },
        shared_cpu_ms: loans.map(|loan| loan.cpu_ms(until_ms)).fold(0, u64::saturating_add),
        raised_memory_bytes: if is_known { 0 } else { live.raised_memory_bytes },
    }
}

/// Returns what an attempt has held to its locks, its node and its owner.
pub(super) fn release(
    state: &mut State,
    context: &Context,
    (job, spec): (&JobSpec, &TaskSpec),
    live: &ActiveAttempt,
    outcome: &Outcome,
) {
    state.locks.release(&spec.locks);
    let mut resources = spec.resources_at(live.raised_memory_bytes);
    let had = dominant(resources, &spec.counted);
    let none = Dominant::default();
    if let Some(node) = state.node_mut(live.node) {
        resources.cpu_milli = remove_from(node, live.seq, context).unwrap_or(resources.cpu_milli);
        if !outcome.is_checkpointed() {
            node.allocate();
        }
    }
    let (counted, uncounted) = if live.started_us > 0 { (had, none) } else { (none, had) };
    let has_run = live.started_us > 0 || !matches!(outcome.ending, Ending::NotStarted(_));
    if context.level >= level::SHARING && has_run {
        state.sharing.charge(&job.owner, context.now_ms, uncounted, ran_ms(context, live, outcome));
    }
    let amounts = Amounts { resources, counted: spec.counted.clone() };
    state.sharing.holdings.release(&job.owner, &amounts, counted);
}

/// Tells the guesses how long an attempt has run, after `saved_ms` before its checkpoint.
pub(super) fn note_run_time(
    state: &mut State,
    context: &Context,
    (job, element): (&JobSpec, Element),
    (live, saved_ms): (&ActiveAttempt, u64),
    outcome: &Outcome,
) {
    if context.level < level::GUESSES || outcome.started_us == 0 {
        return;
    }
    let task = (element.run, element.task);
    let ran_ms = saved_ms.saturating_add(ran_ms(context, live, outcome));
    match outcome.stopped {
        None | Some(StopCause::Timeout)
            if outcome.ending != Ending::Gone && !outcome.exceeded_memory() =>
        {
            state.note_run_time(job, task, ran_ms);
        }
        // A task that is canceled, or that goes on at once, says nothing about the next one.
        Some(StopCause::Cancel | StopCause::Deadline) => {}
        Some(StopCause::Checkpoint) if live.stop.is_none() => {}
        _ => state.note_least_run_time(job, task, ran_ms),
    }
}

fn ran_ms(context: &Context, live: &ActiveAttempt, outcome: &Outcome) -> u64 {
    // The clock of the node may have been set meanwhile.
    let most_ms = context.now_ms.saturating_sub(live.placed_ms);
    outcome.ended_us.checked_sub(outcome.started_us).map_or(most_ms, |us| most_ms.min(us / 1000))
}

/// Removes an assignment. On a node with loans, it returns the CPUs that the owner then has less.
fn remove_from(node: &mut Node, seq: u64, context: &Context) -> Option<u64> {
    if node.borrowers.is_empty() {
        node.remove(seq, context);
        return None;
    }
    let concerned: Vec<u64> = node.borrowers_of(seq).chain([seq]).collect();
    let own = |node: &Node| -> u64 {
        concerned.iter().filter_map(|seq| node.assigned.get(seq)).map(|at| at.own().cpu_milli).sum()
    };
    let before = own(node);
    node.remove(seq, context);
    Some(before.saturating_sub(own(node)))
}
