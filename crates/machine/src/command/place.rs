//! `Place`: assigns elements to a node. The leader has chosen the node; every pick is checked again
//! here, and picks that no longer hold are dropped.

use model::{Capabilities, Fence, NodeId, Resources, RunId, TaskPosition};
use proto::record::{Pick, Place, Range};

use super::node_in_epoch;
use crate::answer::{Answer, Refusal};
use crate::context::Context;
use crate::event::{Event, PickRefusal};
use crate::fit::{Demand, NodeLimits, Room};
use crate::node::{Assigned, Loan, Node};
use crate::record::{LEVEL_ALLOCATE_AT_ONCE, LEVEL_NEEDS_OF_JOBS};
use crate::run::{ActiveAttempt, TaskRun};
use crate::state::State;

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    place: &Place,
) -> Result<Answer, Refusal> {
    let mut refuse_all = |reason| {
        context.events.extend(place.picks.iter().map(|pick| refused(pick, reason)));
    };
    let node = match node_in_epoch(state, &place.node_id, place.epoch) {
        Ok(node) => node,
        Err(refusal) => {
            refuse_all(PickRefusal::NodeEpoch);
            return Err(refusal);
        }
    };
    if state.is_recovering {
        refuse_all(PickRefusal::Recovering);
        return Ok(Answer::Placed { count: 0 });
    }
    let mut placed = 0;
    for pick in &place.picks {
        match check(state, context, node, pick) {
            Ok((count, loan)) => {
                assign(state, context, (node, place.epoch), pick, loan);
                state.waiting -= count;
                state.update_queue(RunId(pick.run), pick.task);
                placed += count;
            }
            Err(reason) => context.events.push(refused(pick, reason)),
        }
    }
    // Attempts may have ended since the plan was made, so there may be room for what it prefetched.
    if context.level >= LEVEL_ALLOCATE_AT_ONCE
        && let Some(node) = state.node_mut(node)
    {
        node.allocate();
    }
    Ok(Answer::Placed { count: placed })
}

/// Places one queued element without a plan, unless a plan would be refused.
pub(super) fn at_once(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    (run, task, ordinal): (RunId, TaskPosition, u32),
) {
    let ordinals = vec![Range { first: ordinal, last: ordinal }];
    let pick = Pick { run: run.0, task, ordinals, ..Pick::default() };
    let Some(epoch) = state.node(node).map(|node| node.epoch) else { return };
    if !state.is_recovering && check(state, context, node, &pick).is_ok() {
        assign(state, context, (node, epoch), &pick, None);
        state.waiting -= 1;
        state.update_queue(run, task);
    }
}

fn fence(state: &State, index: u64) -> Fence {
    Fence::new(state.cluster.map_or(0, |cluster| cluster.incarnation), index)
}

fn refused(pick: &Pick, reason: PickRefusal) -> Event {
    Event::PickRefused { run: RunId(pick.run), reason }
}

/// Returns how many elements the pick places and with which loan, or why it no longer holds.
fn check(
    state: &State,
    context: &Context,
    node: NodeId,
    pick: &Pick,
) -> Result<(u64, Option<Loan>), PickRefusal> {
    let run = state.runs.get(RunId(pick.run)).ok_or(PickRefusal::RunEnded)?;
    let task = run.tasks.get(pick.task as usize).ok_or(PickRefusal::Invalid)?;
    let spec = &run.spec.tasks[pick.task as usize];
    if run.canceled.is_some() && !spec.graph.is_finally {
        return Err(PickRefusal::RunCanceled);
    }
    if run.held.is_some() {
        return Err(PickRefusal::RunHeld);
    }
    let count = count(task, pick, fence(state, context.index))?;
    let node = state.node(node).filter(|node| !node.is_lost).ok_or(PickRefusal::NodeEpoch)?;
    if node.drain.is_some() {
        return Err(PickRefusal::Draining);
    }
    let requirements = spec.requirements();
    let mut demand = Demand::new(&run.spec, spec, requirements.as_deref());
    if context.level < LEVEL_NEEDS_OF_JOBS {
        demand.capabilities = Capabilities::needed_by_task(spec);
    }
    // What elements reserve beyond the others, because `on_oom` has raised their limit.
    let beyond = || {
        let tried =
            proto::element_ranges(&pick.ordinals).flat_map(|range| task.retry_state.range(range));
        let raised =
            tried.map(|(_, tried)| spec.resources_at(tried.raised_memory_bytes).memory_bytes);
        raised.map(|bytes| bytes - spec.resources.memory_bytes)
    };
    let limits = |lender| (lender == node.id).then(NodeLimits::default);
    let loan = pick.borrows.then(|| state.loan_for(&run, pick.task, limits)).flatten();
    let fits = if pick.borrows {
        let is_first = pick.ordinals.first().map(|range| range.first) == task.queued.first();
        loan.is_some()
            && count == 1
            && !pick.prefetched
            && (is_first || beyond().all(|bytes| bytes == 0))
    } else if pick.prefetched {
        // Prefetched attempts take any room that becomes free, so they cannot honour a headroom.
        demand.allows_prefetch()
            && run.allows_prefetch(pick.task)
            && with_memory(Room::empty(node), beyond().max()).fit(&demand, 1).is_ok()
            && node.prefetched + count <= Node::PREFETCHED_MAX
    } else {
        let room = Room::now(node, NodeLimits::default());
        with_memory(room, beyond().reduce(u64::saturating_add)).fit(&demand, count) == Ok(count)
    };
    if !fits {
        return Err(PickRefusal::NoRoom);
    }
    if count > state.locks.fit_count(&spec.locks) {
        return Err(PickRefusal::Locked);
    }
    match count <= task.parallel_left(spec.indices().parallel_max()).min(run.parallel_left()) {
        true => Ok((count, loan.map(|(_, loan)| loan))),
        false => Err(PickRefusal::Parallel),
    }
}

/// The room that is left if this much more memory is taken.
fn with_memory(mut room: Room<'_>, bytes: Option<u64>) -> Room<'_> {
    room.allocated.add(Resources { cpu_milli: 0, memory_bytes: bytes.unwrap_or(0) });
    room
}

/// Counts the elements of the pick, all of which must be queued.
fn count(task: &TaskRun, pick: &Pick, fence: Fence) -> Result<u64, PickRefusal> {
    let mut count = 0u64;
    let mut above = 0u64;
    for range in proto::element_ranges(&pick.ordinals) {
        let (first, last) = (*range.start(), *range.end());
        if u64::from(first) < above || first > last {
            return Err(PickRefusal::Invalid);
        }
        if !task.queued.contains_range(range) {
            return Err(PickRefusal::NotQueued);
        }
        above = u64::from(last) + 1;
        count += above - u64::from(first);
        // A fence identifies a single attempt, so an element that was returned in this batch cannot
        // be placed again before the next one.
        if task.retry_state.range(first..=last).any(|(_, retry_state)| retry_state.fence == fence) {
            return Err(PickRefusal::JustReturned);
        }
    }
    match count {
        0 => Err(PickRefusal::Invalid),
        _ => Ok(count),
    }
}

fn assign(
    state: &mut State,
    context: &mut Context,
    (node, epoch): (NodeId, u64),
    pick: &Pick,
    loan: Option<Loan>,
) {
    let fence = fence(state, context.index);
    let run_id = RunId(pick.run);
    let State { runs, nodes, locks, .. } = state;
    let (Some(run), Some(node_entry)) = (runs.get_mut(run_id), nodes.get_mut(&node)) else {
        return;
    };
    let node_entry = std::sync::Arc::make_mut(node_entry);
    let spec = &run.spec.tasks[pick.task as usize];
    let task = &mut run.tasks[pick.task as usize];
    let first_seq = node_entry.last_seq + 1;
    let mut items = Vec::new();
    for range in proto::element_ranges(&pick.ordinals) {
        task.queued.remove_range(range.clone());
        for ordinal in range {
            let retry_state = task.retry_state.remove(&ordinal).unwrap_or_default();
            let number = retry_state.attempts + 1;
            let wants = spec.resources_at(retry_state.raised_memory_bytes);
            let gpus = node_entry.gpus_in_use.choose(&node_entry.counted, &spec.counted);
            let seq = node_entry.assign(Assigned {
                run: run_id,
                task: pick.task,
                ordinal,
                wants,
                counted: spec.counted.clone(),
                gpus,
                prefetched: pick.prefetched,
                loan,
            });
            task.live.insert(
                ordinal,
                ActiveAttempt {
                    number,
                    node,
                    seq,
                    fence,
                    placed_ms: context.now_ms,
                    started_us: 0,
                    failures: retry_state.failures,
                    losses: retry_state.losses,
                    raised_memory_bytes: retry_state.raised_memory_bytes,
                    stop: None,
                },
            );
            items.push((spec.indices().index(ordinal), number));
        }
    }
    locks.take(&spec.locks, items.len() as u64);
    run.graph.iter_mut().for_each(|graph| graph.counts.placed += items.len() as u64);
    let task = pick.task;
    context.events.push(Event::Assigned {
        node,
        epoch,
        first_seq,
        run: run_id,
        task,
        items,
        fence,
    });
}
