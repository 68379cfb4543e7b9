//! No machine of a pool stays without work, and none is missing.

use model::{NodeId, Policy, StopCause};
use state_machine::{Event, Node, Pool, State};

use super::room::{self, Durations, Held, Key, Need};
use super::starts::keeps_room;
use crate::Fault;
use crate::cluster::{Cluster, Placed};
use crate::draw::setup::IDLE_MS;
use crate::machines::BOOT_MS;

/// What a pool may take beyond its own times, in milliseconds. A new leader begins to count anew.
const SLACK_MS: u64 = 2 * IDLE_MS + 2 * BOOT_MS;

#[derive(Default)]
pub(super) struct Pools {
    /// Since when machines have had no work, with the number of their last assignment, and with their epoch: a pool
    /// counts anew after a restart.
    idle: Durations<(NodeId, u64, u64)>,
    /// Since when runs have waited that a new machine could start.
    unserved: Durations<Key>,
    /// The positions of the pools that are below their minimum.
    short: Durations<usize>,
    /// The machines that have joined, and have never had work.
    unused: u64,
    /// The nodes that were reserved at the last check.
    reserved: Vec<NodeId>,
}

fn is_machine(node: &Node) -> bool {
    node.labels.contains_key(model::pool::LABEL)
}

/// Whether another task is a gang that has reserved fewer nodes than it needs, and counts on new machines.
fn are_kept_from(state: &State, need: &Need) -> bool {
    let mut reservations = state.sharing().reservations().iter();
    reservations.any(|one| !need.is_of(one.task) && room::has_partial_reservation(state, one.task))
}

impl Pools {
    pub(super) fn check(
        &mut self,
        cluster: &Cluster,
        held: &Held<'_>,
        waiting: &[Need],
    ) -> Result<(), Fault> {
        let was_idle: Vec<(NodeId, u64)> = self.idle.keys().map(|(id, seq, _)| (id, seq)).collect();
        self.check_idle_machines(cluster, &was_idle)?;
        self.check_unserved_tasks(cluster, held, waiting)?;
        self.check_minimums(cluster)?;
        check_own_nodes_first(cluster, held, &was_idle, &self.reserved)?;

        let reservations = cluster.state().sharing().reservations().iter();
        self.reserved = reservations.flat_map(|one| one.nodes.iter().copied()).collect();
        Ok(())
    }

    /// Idle machines end in time, and machines are not started again and again without getting work.
    fn check_idle_machines(
        &mut self,
        cluster: &Cluster,
        was_idle: &[(NodeId, u64)],
    ) -> Result<(), Fault> {
        let state = cluster.state();
        let now_ms = cluster.now_ms;
        let idle = cluster.ready().filter(|node| is_machine(node) && node.assigned.is_empty());
        let idle = idle.filter(|node| is_above_minimum(cluster, node));
        let idle = idle.map(|node| (node.id, node.last_seq, node.epoch));
        let idle = self.idle.update(idle, now_ms, IDLE_MS + SLACK_MS);
        // Leaders may follow each other so quickly that none sees a machine idle for long.
        let has_seen = now_ms - cluster.led_since_ms > IDLE_MS + BOOT_MS;
        if has_seen && let Some((node, ..)) = idle {
            return Err(format!("idle machine: {}", cluster.view.node_name(node)));
        }

        let has_gone = |id: NodeId| state.node(id).is_none_or(|node| !node.takes_work());
        self.unused +=
            was_idle.iter().filter(|(id, seq)| *seq == 0 && has_gone(*id)).count() as u64;
        if cluster.events.iter().any(|event| matches!(event, Event::Assigned { .. })) {
            self.unused = 0;
        }
        if self.unused > 6 {
            return Err(
                "unused machines: they are started and ended again and again, and nothing runs"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// No task waits for long if a pool could start a machine for it.
    fn check_unserved_tasks(
        &mut self,
        cluster: &Cluster,
        held: &Held<'_>,
        waiting: &[Need],
    ) -> Result<(), Fault> {
        let state = cluster.state();
        let free = || cluster.ready().filter(|node| !keeps_room(state, node));
        let unserved = waiting.iter().filter(|need| {
            // Another task may be ahead of it for its quota or its lock.
            let has_rival = need.is_limited(state) && waiting.len() > 1;
            if has_rival || !held.is_within_limits(need) {
                return false;
            }
            if are_kept_from(state, need) {
                return held.has_room(free(), need);
            }
            held.has_room(free().chain(room::future_machines(state, need)), need)
        });

        match self.unserved.update(unserved.map(Need::key), cluster.now_ms, SLACK_MS) {
            Some(key) => Err(room::fault("no machine is started", cluster, key)),
            None => Ok(()),
        }
    }

    /// No pool stays below its minimum while it may grow.
    fn check_minimums(&mut self, cluster: &Cluster) -> Result<(), Fault> {
        let is_short = |pool: &Pool| {
            ready_count(cluster, pool) < pool.spec.min
                && pool.machines.len() < pool.spec.max as usize
        };
        let short = cluster.state().pools().open().enumerate().filter(|(_, pool)| is_short(pool));
        match self.short.update(short.map(|(position, _)| position), cluster.now_ms, SLACK_MS) {
            Some(position) => Err(format!("pool below its minimum: pool number {position}")),
            None => Ok(()),
        }
    }
}

fn ready_count(cluster: &Cluster, pool: &Pool) -> u32 {
    cluster
        .ready()
        .filter(|node| node.labels.get(model::pool::LABEL) == Some(&pool.spec.name))
        .count() as u32
}

fn is_above_minimum(cluster: &Cluster, machine: &Node) -> bool {
    let pool = cluster.state().pools().get(&machine.labels[model::pool::LABEL]);
    pool.is_none_or(|pool| pool.is_removed || ready_count(cluster, pool) > pool.spec.min)
}

/// A first attempt does not go to an idle machine if one of the cluster's own nodes has room.
fn check_own_nodes_first(
    cluster: &Cluster,
    held: &Held<'_>,
    was_idle: &[(NodeId, u64)],
    was_reserved: &[NodeId],
) -> Result<(), Fault> {
    let state = cluster.state();
    // Room may have been kept on any node earlier in this second.
    let is_alone =
        cluster.events.iter().filter(|event| matches!(event, Event::Assigned { .. })).count() == 1;
    // A task that preempts for its quota or its lock is promised room on any node.
    let is_preempted =
        |placed: &Placed| matches!(placed.live.stop, Some((StopCause::Preemption, _)));
    if !is_alone || cluster.placed().iter().any(is_preempted) {
        return Ok(());
    }

    for event in &cluster.events {
        let Event::Assigned { node, run: id, task, items, .. } = event else { continue };
        let Some(run) = state.run(*id) else { continue };
        let (_, attempt_number) = items[0];
        let spec = &run.spec.tasks[*task as usize];
        // Only the default policy spares idle machines, and only if the task has no wish of its own.
        let has_reason = !spec.nodes.prefer.is_empty()
            || spec.placement.policy != Policy::Pull
            || spec.each_node.is_some()
            || state.suspects((*id, *task)).is_some();
        if attempt_number != 1 || has_reason {
            continue;
        }

        let own = cluster.ready().filter(|node| !is_machine(node) && !keeps_room(state, node));
        // The placement itself can shrink a reservation, by using its owner's quota.
        let own = own.filter(|node| !was_reserved.contains(&node.id));
        let need = Need::of(*id, &run, *task, 0);
        // A task with several GPUs prefers whole cards to slices.
        let own = own.filter(|node| !node.gpus().combines_slices_for(need.each[room::GPUS]));
        if was_idle.iter().any(|(idle, _)| idle == node) && held.has_room(own, &need) {
            return Err(format!(
                "machine before own node: run {id} keeps an idle machine, although a node of the cluster has room"
            ));
        }
    }
    Ok(())
}
