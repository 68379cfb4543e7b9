//! Sick nodes: a health command that fails, a supervisor that does not respond, a fault that only
//! the tasks notice, and a service that has no room for large tasks.

use std::collections::{BTreeMap, BTreeSet};

use model::Resources;
use proto::job::Crowding;
use reactor::worker;

use crate::world::event::{Event, FeatureEvent, NodeEvent};
use crate::world::{MS, SECOND, World, note};

/// How often a daemon looks at a supervisor that does not respond.
const LOOK_US: u64 = 200 * MS;

#[derive(Default)]
pub(super) struct Health {
    /// The machines whose health command fails.
    unhealthy: BTreeSet<usize>,
    /// The machines whose supervisor neither reads nor writes.
    hanging: BTreeMap<usize, Hang>,
}

#[derive(Default)]
struct Hang {
    /// The messages from and to the supervisor, in order.
    held_back: Vec<NodeEvent>,
    /// The connection on which the daemon has noticed it.
    noticed_on: Option<u64>,
}

impl World {
    /// Sometimes makes a node sick for a while.
    pub(in crate::world) fn perhaps_sicken(&mut self, node: usize) {
        if !self.profile.features.health || self.rng.chance(500) {
            return;
        }

        let lasts_us = self.rng.skewed(LOOK_US, 15 * SECOND);
        if self.nodes[node].is_processor {
            self.refuse_large_tasks(node);
            self.after(lasts_us, Event::Feature(FeatureEvent::HasRoom { node }));
        } else if self.rng.chance(500) {
            note!(self, "node {node}: its health command fails");
            self.features.health.unhealthy.insert(node);
            self.report_health(node);
            self.after(lasts_us, Event::Feature(FeatureEvent::Recovers { node }));
        } else if !self.features.health.hanging.contains_key(&node) {
            note!(self, "node {node}: its supervisor hangs");
            self.features.health.hanging.insert(node, Hang::default());
            let looks_left = lasts_us / LOOK_US;
            self.after(LOOK_US, Event::Feature(FeatureEvent::StillHangs { node, looks_left }));
        }
    }

    fn refuse_large_tasks(&mut self, node: usize) {
        let size = Resources { cpu_milli: self.rng.within(1, 2) * 500, memory_bytes: 0 };
        let crowding = Crowding {
            tasks_max: if self.rng.chance(300) { 1 } else { u64::MAX },
            why: "its quota is reached".to_owned(),
            refused_sizes: vec![size.into()],
        };
        self.report_crowding(node, Some(crowding));
    }

    /// Tells the daemon of a node if its health command fails.
    pub(in crate::world) fn report_health(&mut self, node: usize) {
        if self.features.health.unhealthy.contains(&node) {
            self.tell_worker(node, worker::Event::Checked(Some("finds no mount".to_owned())));
        }
    }

    pub(super) fn recover_health(&mut self, node: usize) {
        note!(self, "node {node}: its health command succeeds");
        self.features.health.unhealthy.remove(&node);
        self.tell_worker(node, worker::Event::Checked(None));
    }

    /// Handles an event of a node, or holds it back if it is a message of a supervisor that hangs.
    pub(in crate::world) fn deliver_to_node(&mut self, event: NodeEvent) {
        if let NodeEvent::ToSupervisor { node, .. } | NodeEvent::FromSupervisor { node, .. } =
            &event
            && let Some(hang) = self.features.health.hanging.get_mut(node)
        {
            hang.held_back.push(event);
        } else {
            self.node_event(event);
        }
    }

    /// Lets the daemon notice that its supervisor hangs, and kill it if the worker part says so.
    pub(super) fn watch_supervisor(&mut self, node: usize, looks_left: u64) {
        let Some(mut hang) = self.features.health.hanging.remove(&node) else { return };
        let daemon = self.nodes[node].daemon.as_ref();
        let connection = daemon.and_then(|daemon| daemon.connection);
        let kill_at_ms = daemon.and_then(|daemon| daemon.worker.kill_supervisor_at_ms());

        if kill_at_ms.is_some_and(|at_ms| at_ms <= self.node_ms(node)) {
            note!(self, "node {node}: the daemon kills its supervisor");
            self.end_supervisor(node);
            for pid in self.processes.on_node(node) {
                self.processes.remove(pid, None);
            }
        } else if looks_left == 0 {
            note!(self, "node {node}: its supervisor responds again");
            if connection.is_some() && hang.noticed_on == connection {
                self.tell_worker(node, worker::Event::SupervisorResponds(true));
            }
            hang.held_back.into_iter().for_each(|event| self.node_event(event));
        } else {
            if connection.is_some() && hang.noticed_on != connection {
                hang.noticed_on = connection;
                self.tell_worker(node, worker::Event::SupervisorResponds(false));
            }
            self.features.health.hanging.insert(node, hang);
            let looks_left = looks_left - 1;
            self.after(LOOK_US, Event::Feature(FeatureEvent::StillHangs { node, looks_left }));
        }
    }

    /// Whether all nodes are well, and the cluster knows it.
    pub(in crate::world) fn are_all_well(&self) -> bool {
        let Health { unhealthy, hanging } = &self.features.health;
        let mut nodes = self.oracle.state.nodes().values();
        unhealthy.is_empty() && hanging.is_empty() && nodes.all(|node| node.degraded.is_none())
    }

    /// Whether every task fails on this machine, or cannot be started there.
    pub(in crate::world) fn is_broken_node(&self, node: usize) -> bool {
        self.profile.features.broken_node && self.hostile && node == 1
    }

    fn tell_worker(&mut self, node: usize, event: worker::Event) {
        self.worker(node, self.nodes[node].daemons, event);
    }
}
