//! No machine of a pool stays without work, and none is missing.

use std::collections::BTreeMap;

use model::{NodeId, RunId};
use state_machine::{Event, Node, State};

use super::room::{self, Held, Need};
use super::starts::{keeps_room, ready};
use crate::Fault;
use crate::clients::IDLE_MS;
use crate::cluster::{Cluster, SECOND};
use crate::machines::BOOT_MS;

/// What a pool may take beyond its own times, in milliseconds. A new leader begins to count anew.
const SLACK_MS: u64 = 2 * IDLE_MS + 2 * BOOT_MS;

#[derive(Default)]
pub(super) struct Pools {
    /// Since when machines have had no work, with the number of their last assignment.
    idle: BTreeMap<(NodeId, u64), u64>,
    /// Since when runs have waited that a new machine could start.
    unserved: BTreeMap<(RunId, u32), u64>,
    /// The machines that have joined, and have never had work.
    unused: u64,
}

fn is_machine(node: &Node) -> bool {
    node.labels.contains_key(model::pool::LABEL)
}

/// Whether another task is a gang that has reserved fewer nodes than it needs, and counts on new machines.
fn are_kept_from(state: &State, need: &Need) -> bool {
    let members = |id| state.run(id).map_or(0, |run| run.spec.tasks[0].at_once());
    let mut reservations = state.sharing().reservations().iter();
    reservations.any(|one| one.task.0 != need.run && (one.nodes.len() as u64) < members(one.task.0))
}

impl Pools {
    pub(super) fn check(
        &mut self,
        cluster: &mut Cluster,
        held: &Held,
        waiting: &[Need],
    ) -> Result<(), Fault> {
        let was_idle: Vec<(NodeId, u64)> = self.idle.keys().copied().collect();
        self.check_idle_machines(cluster, &was_idle)?;
        self.check_unserved_tasks(cluster, held, waiting)?;
        check_own_nodes_first(cluster, held, &was_idle)
    }

    /// Idle machines end in time, and machines are not started again and again without getting work.
    fn check_idle_machines(
        &mut self,
        cluster: &Cluster,
        was_idle: &[(NodeId, u64)],
    ) -> Result<(), Fault> {
        let state = cluster.state();
        let now_ms = cluster.now_ms;
        let idle = ready(cluster).filter(|node| is_machine(node) && node.assigned.is_empty());
        let idle =
            room::durations(&mut self.idle, idle.map(|node| (node.id, node.last_seq)), now_ms);
        // Leaders may follow each other so quickly that none sees a machine idle for long.
        let has_seen = now_ms - cluster.led_since_ms > IDLE_MS + BOOT_MS;
        if let Some(((node, _), ms)) =
            idle.iter().find(|(_, ms)| has_seen && *ms > IDLE_MS + SLACK_MS)
        {
            return Err(format!(
                "{} has been idle for {} s",
                cluster.view.node_name(*node),
                ms / SECOND
            ));
        }

        let has_gone = |id: NodeId| state.node(id).is_none_or(|node| !node.takes_work());
        self.unused +=
            was_idle.iter().filter(|(id, seq)| *seq == 0 && has_gone(*id)).count() as u64;
        if cluster.events.iter().any(|event| matches!(event, Event::Assigned { .. })) {
            self.unused = 0;
        }
        if self.unused > 6 {
            return Err(
                "machines are started and ended again and again, and nothing runs".to_owned()
            );
        }
        Ok(())
    }

    /// No task waits for long if a pool could start a machine for it.
    fn check_unserved_tasks(
        &mut self,
        cluster: &Cluster,
        held: &Held,
        waiting: &[Need],
    ) -> Result<(), Fault> {
        let state = cluster.state();
        let free = || ready(cluster).filter(|node| !keeps_room(state, node));
        let unserved = waiting.iter().filter(|need| {
            // Another task may be ahead of it for its quota or its lock.
            let has_rival = need.is_limited(state) && waiting.len() > 1;
            if has_rival || !held.is_within_limits(state, need) {
                return false;
            }
            if are_kept_from(state, need) {
                return held.has_room(free(), need);
            }
            held.has_room(free().chain(room::future_machines(state)), need)
        });

        let unserved = room::durations(
            &mut self.unserved,
            unserved.map(|need| (need.run, need.ordinal)),
            cluster.now_ms,
        );
        if let Some(((run, _), ms)) = unserved.iter().find(|(_, ms)| *ms > SLACK_MS) {
            return Err(format!(
                "run {run} has waited for {} s, and no machine is started",
                ms / SECOND
            ));
        }
        Ok(())
    }
}

/// A first attempt does not go to an idle machine if one of the cluster's own nodes has room.
fn check_own_nodes_first(
    cluster: &Cluster,
    held: &Held,
    was_idle: &[(NodeId, u64)],
) -> Result<(), Fault> {
    let state = cluster.state();
    // Room may have been kept on any node earlier in this second.
    let is_alone =
        cluster.events.iter().filter(|event| matches!(event, Event::Assigned { .. })).count() == 1;
    if !is_alone {
        return Ok(());
    }

    for event in &cluster.events {
        let Event::Assigned { node, run: id, items, .. } = event else { continue };
        let Some(run) = state.run(*id) else { continue };
        let (_, attempt_number) = items[0];
        if attempt_number != 1 {
            continue;
        }

        let own = ready(cluster).filter(|node| !is_machine(node) && !keeps_room(state, node));
        let need = Need::of(*id, &run);
        if was_idle.iter().any(|(idle, _)| idle == node) && held.has_room(own, &need) {
            return Err(format!(
                "run {id} keeps an idle machine, although a node of the cluster has room"
            ));
        }
    }
    Ok(())
}
