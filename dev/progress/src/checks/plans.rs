//! Each preemption and reservation serves an element that can run there, and takes no more than it needs.

use model::{Attempt, NodeId, RunId};
use proto::record::{Preempt, Reserve};
use reactor::placement::Plan;
use state_machine::{Event, Node, PickRefusal};

use super::room::{self, Held, LOCKS, Need};
use crate::Fault;
use crate::cluster::{Cluster, Placed};

/// Checks a plan against the state for which it was made.
pub(crate) fn check(cluster: &Cluster, plan: &Plan) -> Result<(), Fault> {
    plan.reserve.iter().try_for_each(|reserve| check_reservation(cluster, reserve))?;
    check_faults(cluster, plan)?;
    check_priorities(cluster, plan)
}

/// No element goes to a node that cannot provide what it needs, or where it would run into a drain.
fn check_faults(cluster: &Cluster, plan: &Plan) -> Result<(), Fault> {
    let state = cluster.state();
    let is_restricted = |node: &Node| {
        !node.unmet_needs.is_empty() || node.drain.is_some() || node.planned_drain.is_some()
    };
    for place in &plan.places {
        let node = NodeId::from_bytes(&place.node_id).and_then(|id| state.node(id));
        let Some(node) = node.filter(|node| is_restricted(node)) else { continue };
        let picks = place.picks.iter();
        for need in picks.flat_map(|pick| Need::all_of(state, RunId(pick.run), pick.task)) {
            if need.is_kept_from(node) {
                return Err(room::fault("placed in spite of a fault", cluster, need.key()));
            }
            if need.is_drained_from(cluster, node) {
                return Err(room::fault("placed in spite of a drain", cluster, need.key()));
            }
        }
    }
    Ok(())
}

fn check_reservation(cluster: &Cluster, reserve: &Reserve) -> Result<(), Fault> {
    let elements = Need::all_of(cluster.state(), RunId(reserve.run), reserve.task);
    let Some(first) = elements.first() else { return Ok(()) };
    let spec = first.spec();
    let free_slots = first.task_run().parallel_left(spec.indices().parallel_max());
    let most = if spec.each_node.is_some() { free_slots } else { spec.at_once() };
    if reserve.node_ids.len() as u64 > most {
        return Err(room::fault("reservation of too many nodes", cluster, first.key()));
    }

    let idle = Held::nothing(cluster);
    for id in &reserve.node_ids {
        let members = reserve.node_ids.iter().filter(|other| *other == id).count() as u64;
        let node = cluster.usable().find(|node| node.id.to_bytes() == *id);
        let serves = |need: &Need| node.is_some_and(|node| idle.count_on(node, need) >= members);
        if !elements.iter().any(serves) {
            return Err(room::fault("useless reservation", cluster, first.key()));
        }
    }
    Ok(())
}

/// Checks the `events` of a committed plan: only a job that a task has submitted takes its owner
/// beyond the quota of GPUs.
pub(crate) fn check_gpu_quotas(cluster: &Cluster, events: &[Event]) -> Result<(), Fault> {
    let gpu_milli = |placed: &Placed| placed.at.counted.get(model::gpus::NAME);
    let new = events.iter().filter_map(|event| match event {
        Event::Assigned { node, first_seq, .. } => cluster.find(*node, *first_seq),
        _ => None,
    });
    let new = Vec::from_iter(new.filter(|placed| gpu_milli(placed) > 0));
    if new.iter().any(|placed| placed.run.spec.submitting_run().is_some()) {
        return Ok(());
    }

    for placed in new {
        let owner = &placed.run.spec.owner;
        let Some(limit_milli) = room::quota(cluster.state(), owner)[room::GPUS] else { continue };
        let all = cluster.placed();
        let own = all.iter().filter(|other| other.run.spec.owner == *owner);
        if own.map(gpu_milli).sum::<u64>() > limit_milli {
            return Err(format!("exceeded quota of GPUs: by {}", placed.attempt));
        }
    }
    Ok(())
}

/// Checks that the state has accepted a command of a plan. `events` are those of the whole plan so far, and
/// the command's own begin at `first`.
///
/// A plan does not know which idle GPUs an exclusive task will get. A later pick may therefore lack one of them, or
/// the quota for it, and is planned again.
pub(crate) fn check_refusals(
    cluster: &Cluster,
    events: &[Event],
    first: usize,
) -> Result<(), Fault> {
    let with_extra_gpus = events.iter().filter_map(|event| {
        let Event::Assigned { node, first_seq, .. } = event else { return None };
        cluster.find(*node, *first_seq).filter(|placed| placed.at.counted != placed.spec().counted)
    });
    let with_extra_gpus = Vec::from_iter(with_extra_gpus);

    for event in &events[first..] {
        let Event::PickRefused { run, reason } = event else { continue };
        let job = &cluster.state().run(*run).expect("a plan names runs that are there").spec;
        let wants_gpus = job.tasks.iter().any(|task| task.counted.get(model::gpus::NAME) > 0);
        let has_taken_them = |placed: &Placed| match reason {
            PickRefusal::NoRoom => true,
            PickRefusal::Quota => placed.run.spec.owner == job.owner,
            _ => false,
        };
        if !(wants_gpus && with_extra_gpus.iter().any(has_taken_them)) {
            return Err(format!("refused plan: {event:?}"));
        }
    }
    Ok(())
}

/// Checks a preemption just before it is committed, and so after the placements of its plan.
pub(crate) fn check_preemption(cluster: &Cluster, preempt: &Preempt) -> Result<(), Fault> {
    let state = cluster.state();
    let task = (RunId(preempt.run), preempt.task);
    let mut elements = Need::all_of(state, task.0, task.1);
    elements.retain(Need::has_slot);
    let victims = Vec::from_iter(preempt.victims.iter().map(|victim| Attempt::from(*victim)));
    let fault = |check: &str, victim: &Attempt| {
        Err(format!("{check}: {victim} is stopped for run {}", task.0))
    };

    // A later pick of this plan has asked for a reboot, which stops all tasks of its node anyway.
    let is_rebooted = |placed: &Placed| {
        victims.contains(&placed.attempt)
            && state.node(placed.live.node).is_some_and(|node| node.reboot.is_some())
    };
    if cluster.placed().iter().any(is_rebooted) {
        return Ok(());
    }

    let served = startable_count(cluster, &elements, &victims);
    if served == 0 {
        return fault("useless preemption", &victims[0]);
    }
    if let Some(victim) = victims.iter().find(|victim| !is_in_the_way(cluster, &elements, **victim))
    {
        return fault("useless preemption", victim);
    }

    // Room that seems free may be meant for a task that is ahead, or for one that waits on a node.
    let priority = elements[0].spec().priority;
    let has_rival = room::waiting(state)
        .iter()
        .any(|need| !need.is_of(task) && need.spec().priority >= priority);
    let are_alike = elements.iter().all(|need| need.each == elements[0].each);
    let is_child = elements[0].run.spec.graph.parent.is_some();
    if has_rival || is_child || !are_alike || cluster.usable().any(|node| node.prefetched > 0) {
        return Ok(());
    }
    for spared in cluster.placed().iter().filter(|placed| victims.contains(&placed.attempt)) {
        let others =
            Vec::from_iter(victims.iter().copied().filter(|victim| !ends_with(spared, *victim)));
        if startable_count(cluster, &elements, &others) >= served {
            return fault("needless preemption", &spared.attempt);
        }
    }
    Ok(())
}

/// Whether an attempt ends if `victim` is preempted. A gang ends as a whole.
fn ends_with(placed: &Placed, victim: Attempt) -> bool {
    let is_same_task = (placed.at.run, placed.at.task) == (victim.element.run, victim.element.task);
    placed.attempt == victim || (is_same_task && placed.spec().gang.is_some())
}

/// Whether a victim is on a node that one of the elements could use, or has their quota or lock.
fn is_in_the_way(cluster: &Cluster, elements: &[Need], victim: Attempt) -> bool {
    let idle = Held::nothing(cluster);
    let hinders = |placed: &Placed, need: &Need| {
        let node = cluster.usable().find(|node| node.id == placed.live.node);
        node.is_some_and(|node| idle.count_on(node, need) > 0)
            || (need.each[LOCKS] > 0 && !placed.spec().locks.is_empty())
            || (need.is_limited(cluster.state()) && placed.run.spec.owner == need.run.spec.owner)
    };
    let mut ending = cluster.placed().into_iter().filter(|placed| ends_with(placed, victim));
    ending.any(|placed| elements.iter().any(|need| hinders(&placed, need)))
}

/// How many of a task's queued elements could start without the victims and all that is stopping
/// anyway. A gang counts as one.
fn startable_count(cluster: &Cluster, elements: &[Need], victims: &[Attempt]) -> u64 {
    let Some(smallest) = elements.iter().min_by_key(|need| need.each) else { return 0 };
    let held = Held::by(cluster, |placed| {
        !placed.live.is_being_ended() && !victims.iter().any(|victim| ends_with(placed, *victim))
    });
    let lenders = smallest.lenders(cluster);
    let held_for = |need: &Need| held.with_loans(need, &lenders);

    let on_node = |node| elements.iter().map(|need| held_for(need).count_on(node, need)).max();
    let spec = smallest.spec();
    let limits = [
        cluster.usable().filter_map(on_node).sum(),
        held_for(smallest)
            .allowed_count(smallest)
            .max(held.with_stranded_quota(smallest).allowed_count(smallest)),
        smallest.task_run().parallel_left(spec.indices().parallel_max()),
        smallest.run.parallel_left(),
    ];
    limits.into_iter().fold(elements.len() as u64, u64::min) / spec.at_once()
}

/// A task without a timeout may stay for ever, so it never takes what a higher priority has reserved.
fn check_priorities(cluster: &Cluster, plan: &Plan) -> Result<(), Fault> {
    let state = cluster.state();
    for (place, pick) in
        plan.places.iter().flat_map(|place| place.picks.iter().map(move |pick| (place, pick)))
    {
        let id = RunId(pick.run);
        let run = state.run(id).expect("a plan names runs that are there");
        let spec = &run.spec.tasks[pick.task as usize];
        let may_pass = spec.timeout_ms > 0
            || spec.total_timeout_ms > 0
            || run.spec.graph.parent.is_some()
            || state.sharing().reservation((id, pick.task)).is_some();
        if may_pass {
            continue;
        }

        let node = NodeId::from_bytes(&place.node_id).and_then(|id| state.node(id));
        let node = node.expect("a plan names nodes that are there");
        let mut of_pick = Held::nothing(cluster);
        let first = pick.ordinals.first().expect("a pick has elements").first;
        of_pick.add(node.id, &run, Need::of(id, &run, pick.task, first).each);
        for expected in plan.expected.iter().filter(|one| one.nodes.contains(&node.id)) {
            let (other, task) = expected.task;
            let is_blocked = |need: &Need| {
                need.spec().priority > spec.priority
                    && need.spec().placement == Default::default()
                    && of_pick.count_on(node, need) == 0
            };
            if Need::all_of(state, other, task).iter().all(is_blocked) {
                return Err(format!("guess before a higher priority: run {id} passes run {other}"));
            }
        }
    }
    Ok(())
}
