//! `Place` and `PlaceGang`: assign elements to nodes. The leader has chosen the nodes; every pick is
//! checked again here, and picks that no longer hold are dropped.

use std::collections::BTreeSet;

use model::{Amounts, Fence, NodeId, Resources, RunId, TaskPosition, level};
use proto::foreign;
use proto::record::{GangNode, Pick, Place, PlaceGang, Range};

use super::node_in_epoch;
use crate::answer::{Answer, Refusal};
use crate::context::Context;
use crate::event::{Event, PickRefusal};
use crate::fit::{Demand, NodeLimits, Room};
use crate::idle_gpus;
use crate::node::{Assigned, Condition, Loan, Node, Reboot};
use crate::queue::QueuedTask;
use crate::run::{ActiveAttempt, Run, TaskRun};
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
        match check_alone(state, context, node, pick) {
            Ok(CheckedPick { count, loans, .. }) => {
                assign(state, context, node, place.epoch, pick, loans.first().copied());
                record_placed(state, RunId(pick.run), pick.task, count);
                let ordinals = proto::element_ranges(&pick.ordinals).flatten();
                idle_gpus::grant(state, context, RunId(pick.run), pick.task, ordinals);
                placed += count;
            }
            Err(reason) => context.events.push(refused(pick, reason)),
        }
    }

    // Attempts may have ended since the plan was made, so there may be room for what it prefetched.
    if context.level >= level::ALLOCATE_AT_ONCE
        && let Some(node) = state.node_mut(node)
    {
        node.allocate();
    }
    Ok(Answer::Placed { count: placed })
}

/// Places one queued element without a plan, unless a plan would be refused or the room is reserved for another task.
pub(super) fn without_plan(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    run: RunId,
    task: TaskPosition,
    ordinal: u32,
) {
    let ordinals = vec![Range { first: ordinal, last: ordinal }];
    let pick = Pick { run: run.0, task, ordinals, ..Pick::default() };
    let Some(epoch) = state.node(node).map(|node| node.epoch) else { return };

    let is_reserved = context.level >= level::GUESSES
        && conflicting_reservation(state, node, run, task, ordinal).is_some();
    if !state.is_recovering
        && !is_reserved
        && check_alone(state, context, node, &pick).is_ok_and(|checked| checked.is_within_quota)
    {
        assign(state, context, node, epoch, &pick, None);
        record_placed(state, run, task, 1);
        idle_gpus::grant(state, context, run, task, std::iter::once(ordinal));
    }
}

/// Another task whose reserved room an element would take on a node.
fn conflicting_reservation(
    state: &State,
    node: NodeId,
    id: RunId,
    task: TaskPosition,
    ordinal: u32,
) -> Option<QueuedTask> {
    let run = state.runs.get_if_decoded(id)?;
    let spec = &run.spec.tasks[task as usize];
    let raised = run.tasks[task as usize].raised_memory_bytes(ordinal);
    let requirements = spec.requirements();
    let demand = Demand::new(&run.spec, spec, requirements.as_deref()).raised(spec, raised);
    state
        .task_with_conflicting_reservation(state.node(node)?, spec.priority, &demand, 1)
        .filter(|other| *other != (id, task))
}

/// Updates the queue and the task's reservation after `count` of its elements were placed.
fn record_placed(state: &mut State, run: RunId, task: TaskPosition, count: u64) {
    state.waiting -= count;

    // The reservation stays if the next queued element needs more memory than the others.
    let is_raised = |run: &Run| {
        let task_run = &run.tasks[task as usize];
        task_run.queued.first().is_some_and(|first| task_run.raised_memory_bytes(first) > 0)
    };
    if state.level < level::GUESSES || !state.runs.get_if_decoded(run).is_some_and(is_raised) {
        state.sharing.end_reservation((run, task));
    }
    state.update_queue(run, task);
}

/// Whether all elements of a pick wait, and may have their next attempt in this batch.
pub(super) fn is_queued(state: &State, context: &Context, pick: &Pick) -> bool {
    let task = state
        .runs
        .get_if_decoded(RunId(pick.run))
        .and_then(|run| run.tasks.get(pick.task as usize));
    task.is_some_and(|task| count(task, pick, fence(state, context.index)).is_ok())
}

/// Places all members of a gang, or none.
pub(crate) fn gang(
    state: &mut State,
    context: &mut Context,
    gang: &PlaceGang,
) -> Result<Answer, Refusal> {
    let run = RunId(gang.run);
    let picks = match check_gang(state, context, gang) {
        Ok(picks) => picks,
        Err(reason) => {
            context.events.push(Event::PickRefused { run, reason });
            return Ok(Answer::Placed { count: 0 });
        }
    };

    for NodePick { node, epoch, pick, loans } in &picks {
        if loans.is_empty() {
            assign(state, context, *node, *epoch, pick, None);
        } else {
            assign_borrowers(state, context, *node, *epoch, pick, loans);
        }
    }
    let count = gang.nodes.iter().map(|node| u64::from(node.members)).sum();
    record_placed(state, run, gang.task, count);
    idle_gpus::grant(state, context, run, gang.task, 0..count as u32);
    Ok(Answer::Placed { count })
}

/// Assigns members of a gang one by one, the first ones with a loan each.
fn assign_borrowers(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    epoch: u64,
    pick: &Pick,
    loans: &[Loan],
) {
    for (index, ordinal) in proto::element_ranges(&pick.ordinals).flatten().enumerate() {
        let loan = loans.get(index).copied();
        let member = Pick { ordinals: vec![Range { first: ordinal, last: ordinal }], ..*pick };
        assign(state, context, node, epoch, &member, loan);
    }
}

/// The members of a gang that are placed on one node.
struct NodePick {
    node: NodeId,
    epoch: u64,
    pick: Pick,
    /// The CPUs that the first of them borrow.
    loans: Vec<Loan>,
}

/// A pick that still holds.
struct CheckedPick {
    /// How many elements it places.
    count: u64,
    /// The CPUs that its first elements borrow from other attempts.
    loans: Vec<Loan>,
    /// Whether it needs none of the quota that waiting parents or extra GPUs hold.
    is_within_quota: bool,
    is_gang: bool,
}

fn check_gang(
    state: &State,
    context: &Context,
    gang: &PlaceGang,
) -> Result<Vec<NodePick>, PickRefusal> {
    if state.is_recovering {
        return Err(PickRefusal::Recovering);
    }
    let run = state.runs.get(RunId(gang.run)).ok_or(PickRefusal::RunEnded)?;
    let spec = run.spec.tasks.get(gang.task as usize).ok_or(PickRefusal::Invalid)?;
    let per_node = 1..=spec.gang.ok_or(PickRefusal::Invalid)?.per_node_max();

    let mut amounts = spec.amounts().times(spec.at_once());
    let mut picks = Vec::new();
    let mut nodes = BTreeSet::new();
    let mut first = 0;
    for GangNode { node_id, epoch, members } in &gang.nodes {
        let node = node_in_epoch(state, node_id, *epoch).map_err(|_| PickRefusal::NodeEpoch)?;
        if !nodes.insert(node) || !per_node.contains(&(*members).into()) {
            return Err(PickRefusal::Invalid);
        }
        let ordinals = vec![Range { first, last: first.saturating_add(members - 1) }];
        let borrows = gang.borrows;
        let pick = Pick { run: gang.run, task: gang.task, ordinals, borrows, ..Pick::default() };
        let CheckedPick { loans, .. } = check(state, context, node, &pick)?;
        amounts.resources.cpu_milli -= Loan::total_milli(&loans);
        picks.push(NodePick { node, epoch: *epoch, pick, loans });
        first = first.saturating_add(*members);
    }

    if u64::from(first) != spec.at_once() {
        return Err(PickRefusal::Invalid);
    }
    check_limits(state, &run, gang.task, first.into(), &amounts)?;
    Ok(picks)
}

/// Like [`check`], for elements that are placed without the others of their task.
fn check_alone(
    state: &State,
    context: &Context,
    node: NodeId,
    pick: &Pick,
) -> Result<CheckedPick, PickRefusal> {
    let checked = check(state, context, node, pick)?;
    let is_gang = checked.is_gang;
    if is_gang { Err(PickRefusal::Invalid) } else { Ok(checked) }
}

fn fence(state: &State, index: u64) -> Fence {
    Fence::new(state.cluster.map_or(0, |cluster| cluster.incarnation), index)
}

fn refused(pick: &Pick, reason: PickRefusal) -> Event {
    Event::PickRefused { run: RunId(pick.run), reason }
}

/// Checks that a pick still holds: its run may go on, its elements are queued, and they fit the node and all limits.
fn check(
    state: &State,
    context: &Context,
    node: NodeId,
    pick: &Pick,
) -> Result<CheckedPick, PickRefusal> {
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

    let node = state.node(node).ok_or(PickRefusal::NodeEpoch)?;
    match node.condition() {
        Condition::Ready => {}
        Condition::Drained(_) if spec.nodes.allow_drained && node.is_only_drained() => {}
        Condition::Lost => return Err(PickRefusal::NodeEpoch),
        Condition::Drained(_) | Condition::Rebooting => return Err(PickRefusal::Draining),
        Condition::Degraded(_) => return Err(PickRefusal::Degraded),
    }
    if node.unmet_need_of(spec).is_some() {
        return Err(PickRefusal::Degraded);
    }
    if state.runs_into_drain(node, (RunId(pick.run), pick.task), context.now_ms) {
        return Err(PickRefusal::Draining);
    }
    if spec.each_node.is_some() {
        check_pinned(context, node, &run, pick)?;
    }

    let loans = check_room(state, context, node, &run, pick, count)?;

    let mut amounts = spec.amounts().times(count);
    amounts.resources.cpu_milli -= Loan::total_milli(&loans);
    let memory_bytes = extra_memory(&run, pick).fold(0, u64::saturating_add);
    amounts.resources.add(Resources { cpu_milli: 0, memory_bytes });
    check_limits(state, &run, pick.task, count, &amounts)?;
    let is_within_quota = idle_gpus::is_within_quota(state, &run.spec, &amounts);
    Ok(CheckedPick { count, loans, is_within_quota, is_gang: spec.gang.is_some() })
}

/// Checks that the element of a task on each node belongs to this node, and takes no slot of another.
fn check_pinned(context: &Context, node: &Node, run: &Run, pick: &Pick) -> Result<(), PickRefusal> {
    let spec = &run.spec.tasks[pick.task as usize];
    for ordinal in proto::element_ranges(&pick.ordinals).flatten() {
        if !spec.node_of(ordinal).is_some_and(|name| node.is_called(name)) {
            return Err(PickRefusal::Invalid);
        }
        let has_slot = run.keeps_slot(pick.task, ordinal) || run.free_slots(pick.task) > 0;
        if !has_slot && context.level >= level::BOUND_ELEMENTS {
            return Err(PickRefusal::Parallel);
        }
    }
    Ok(())
}

/// Checks that a node has room for the `count` elements of a pick. Returns the loans, if the pick borrows CPUs.
fn check_room(
    state: &State,
    context: &Context,
    node: &Node,
    run: &Run,
    pick: &Pick,
    count: u64,
) -> Result<Vec<Loan>, PickRefusal> {
    let task = &run.tasks[pick.task as usize];
    let spec = &run.spec.tasks[pick.task as usize];
    let requirements = spec.requirements();
    let mut demand = Demand::new(&run.spec, spec, requirements.as_deref());
    if context.level < level::NEEDS_OF_JOBS {
        demand.capabilities = foreign::needs_of_task(spec);
    }

    let is_distributed = spec.gang.is_some() || spec.each_node.is_some();
    if pick.borrows && is_distributed && context.level >= level::LOANS_TO_GANGS {
        let loans = state.loans_on(node, run, pick.task, count);
        let borrowed = Resources { cpu_milli: Loan::total_milli(&loans), memory_bytes: 0 };
        let extra_bytes = extra_memory(run, pick).reduce(u64::saturating_add);
        let mut room = with_memory(Room::now(node, NodeLimits::default()), extra_bytes);
        room.allocated = room.allocated.beyond(borrowed);
        let is_valid = !pick.prefetched && (count == 1 || spec.gang.is_some());
        if !is_valid || room.fit(&demand, count) != Ok(count) {
            return Err(PickRefusal::NoRoom);
        }
        return Ok(loans);
    }

    let mut extra_bytes = extra_memory(run, pick);
    let loan = if pick.borrows { state.loan_for_pick(run, pick.task, node.id) } else { None };
    let fits = if pick.borrows {
        let is_first = pick.ordinals.first().map(|range| range.first) == task.queued.first();
        loan.is_some()
            && count == 1
            && !pick.prefetched
            && (is_first || extra_bytes.all(|bytes| bytes == 0))
    } else if pick.prefetched {
        // Prefetched attempts take any room that becomes free, so they cannot honour a headroom.
        demand.allows_prefetch(context.level)
            && run.allows_prefetch(pick.task)
            && with_memory(Room::empty(node), extra_bytes.max()).fit(&demand, 1).is_ok()
            && node.prefetched + count <= Node::PREFETCHED_MAX
    } else {
        let room = Room::now(node, NodeLimits::default());
        with_memory(room, extra_bytes.reduce(u64::saturating_add)).fit(&demand, count) == Ok(count)
    };

    if !fits {
        return Err(PickRefusal::NoRoom);
    }
    Ok(Vec::from_iter(loan.map(|(_, loan)| loan)))
}

/// For each retried element of a pick, the bytes that `on_oom` has added to its memory.
fn extra_memory(run: &Run, pick: &Pick) -> impl Iterator<Item = u64> {
    let task = &run.tasks[pick.task as usize];
    let spec = &run.spec.tasks[pick.task as usize];
    proto::element_ranges(&pick.ordinals)
        .flat_map(move |range| task.retry_state.range(range))
        .map(move |(_, retry)| spec.resources_at(retry.raised_memory_bytes).memory_bytes)
        .map(move |bytes| bytes - spec.resources.memory_bytes)
}

/// Checks what does not depend on the node, for elements that reserve `amounts` together.
fn check_limits(
    state: &State,
    run: &Run,
    position: TaskPosition,
    count: u64,
    amounts: &Amounts,
) -> Result<(), PickRefusal> {
    let task = &run.tasks[position as usize];
    let spec = &run.spec.tasks[position as usize];
    if count > state.locks.fit_count(&spec.locks) {
        return Err(PickRefusal::Locked);
    }
    if !state.has_task_quota(run, count) {
        return Err(PickRefusal::Quota);
    }
    if state.sharing.check_quota(&run.spec.owner, amounts).is_err()
        && !state.has_quota_without_parents(&run.spec.owner, amounts)
    {
        return Err(PickRefusal::Quota);
    }
    let most = task.parallel_left(spec.indices().parallel_max()).min(run.parallel_left());
    if count <= most { Ok(()) } else { Err(PickRefusal::Parallel) }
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
        let first = *range.start();
        let last = *range.end();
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

/// Creates an attempt on the node for each element of a checked pick, and accounts for what they hold.
pub(super) fn assign(
    state: &mut State,
    context: &mut Context,
    node: NodeId,
    epoch: u64,
    pick: &Pick,
    loan: Option<Loan>,
) {
    let fence = fence(state, context.index);
    let run_id = RunId(pick.run);
    let loan = loan.map(|loan| loan.since(context));
    let State { runs, nodes, locks, sharing, .. } = state;
    let Some(run) = runs.get_mut(run_id) else { return };
    let Some(node_entry) = nodes.get_mut(&node) else { return };
    let node_entry = std::sync::Arc::make_mut(node_entry);
    let spec = &run.spec.tasks[pick.task as usize];
    let task = &mut run.tasks[pick.task as usize];

    let first_seq = node_entry.last_seq + 1;
    let mut items = Vec::new();
    let mut resources = Resources::default();
    for range in proto::element_ranges(&pick.ordinals) {
        task.queued.remove_range(range.clone());
        for ordinal in range {
            let retry_state = task.retry_state.remove(&ordinal).unwrap_or_default();
            let number = retry_state.attempts + 1;
            let wants = spec.resources_at(retry_state.raised_memory_bytes);
            resources.add(wants);

            let gpus = node_entry.gpus_in_use.choose(node_entry.gpus(), &spec.counted);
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

            let attempt = ActiveAttempt {
                number,
                node,
                seq,
                fence,
                placed_ms: context.now_ms,
                has_room_since_placement: !pick.prefetched && context.level >= level::OCCUPANCY,
                started_us: 0,
                failures: retry_state.failures,
                losses: retry_state.losses,
                raised_memory_bytes: retry_state.raised_memory_bytes,
                stop: None,
                succeeded: None,
            };
            task.live.insert(ordinal, attempt);
            items.push((spec.indices().index(ordinal), number));
        }
    }

    if spec.reboots() {
        node_entry.reboot = Some(Reboot { seq: first_seq, has_booted: false, until_ms: None });
        node_entry.note_condition(context);
    }

    let task = pick.task;
    let count = items.len() as u64;
    locks.take(&spec.locks, count);
    resources.cpu_milli -= loan.map_or(0, |loan| loan.cpu_milli);
    let amounts = Amounts { resources, counted: spec.counted.times(count) };
    sharing.holdings.place(&run.spec.owner, run.generation(), count, &amounts);
    if spec.preemptible {
        sharing.holdings.preemptible.insert((run_id, task));
    }
    if let Some(graph) = &mut run.graph {
        graph.counts.placed += count;
    }

    crate::avoidance::note_placed(state, context, (run_id, task), node);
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
