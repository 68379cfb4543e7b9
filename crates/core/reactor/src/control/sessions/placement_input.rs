//! Collects for the planner what may be placed on each registered node.

use imbl::OrdMap;
use model::{Load, NodeId, Resources};
use proto::job::Enforcement;
use proto::session::{ToControl, to_control};
use state_machine::{NodeLimits, State};

use super::{Session, Sessions};
use crate::Now;
use crate::control::effect::SessionId;
use crate::placement::{NodeAvailability, PlacementInput};

impl Sessions {
    /// Handles an offer, which stands until the node is given work. Returns whether the message is
    /// one.
    pub(in crate::control) fn offer(&mut self, id: SessionId, message: &ToControl) -> bool {
        let is_offer = matches!(message.kind, Some(to_control::Kind::Offer(_)));
        if is_offer && let Some(session) = self.by_id.get_mut(&id) {
            session.has_offer = true;
            self.availability_cache.mark_changed(session.node);
        }
        is_offer
    }

    /// Returns the input for the next plan: the nodes, and the `rest` as it is.
    pub(in crate::control) fn placement_input(
        &mut self,
        now: Now,
        rest: &PlacementInput,
    ) -> PlacementInput {
        for node in self.availability_cache.take_changed(now) {
            let availability = self.node_availability(node, now);
            self.availability_cache.update(node, availability);
        }
        debug_assert!(self.matches_full_scan(now), "a change of a session was not noted");
        PlacementInput { nodes: self.availability_cache.nodes().clone(), ..rest.clone() }
    }

    /// What may be placed on a node. `None` if it takes no work.
    fn node_availability(&mut self, node: NodeId, now: Now) -> Option<NodeAvailability> {
        let (_, session) = self.session_of(node)?;
        let takes = session.node == node && session.takes_work();
        takes.then(|| session.node_availability(now))
    }

    fn matches_full_scan(&mut self, now: Now) -> bool {
        let welcome = self.by_id.values_mut().filter(|session| session.takes_work());
        let nodes: OrdMap<_, _> = welcome.map(|of| (of.node, of.node_availability(now))).collect();
        nodes == *self.availability_cache.nodes()
    }
}

impl Session {
    /// Derives from the latest load how much of the capacity is used by other things than tasks,
    /// which are taken to use what they have reserved. CPUs count in halves, so that an idle
    /// machine has all of them.
    pub(super) fn note_load(&mut self, state: &State) {
        let Some(load) = self.hello.load else { return };
        let Some(capacity) = &self.hello.capacity else { return };
        let own = state.node(self.node).map(|node| node.allocated).unwrap_or_default();
        let rest = |all: u64, free: u64, own: u64| all.saturating_sub(free).saturating_sub(own);
        self.foreign = Resources {
            cpu_milli: rest(capacity.cpu_milli, load.idle_cpu_milli, own.cpu_milli) / 500 * 500,
            memory_bytes: rest(capacity.memory_bytes, load.free_memory_bytes, own.memory_bytes),
        };
    }

    /// What the node has reported about itself.
    pub(super) fn limits(&self) -> NodeLimits {
        let [enforced, enforced_by_engine] =
            self.hello.enforcement.as_ref().map(Enforcement::controllers).unwrap_or_default();
        let crowded = self.hello.crowding.as_ref().map_or(u64::MAX, |now| now.tasks_max);
        let allowed = if self.condition.takes_work() { crowded } else { 0 };
        let refused_sizes = self.hello.crowding.iter().flat_map(|now| &now.refused_sizes);
        NodeLimits {
            tasks_max: self.hello.tasks_max.unwrap_or(u64::MAX).min(allowed),
            refused_sizes: refused_sizes.map(Resources::from).collect(),
            task_level: self.hello.task_level,
            enforced,
            enforced_by_engine,
            foreign: self.foreign,
            free_disk_percent: self
                .hello
                .load
                .and_then(|load| Load::from(load).free_disk_percent()),
            ..NodeLimits::default()
        }
    }

    /// What may be placed on this node. Nodes that never make offers always count as having one.
    fn node_availability(&mut self, now: Now) -> NodeAvailability {
        let has_offer = self.has_offer || !self.hello.offers;
        let may_prefetch = self.condition.takes_work() && self.hello.crowding.is_none();
        NodeAvailability {
            prefetched: if may_prefetch { self.end_rate.prefetch_max(now.steady_ms) } else { 0 },
            has_offer,
            limits: self.limits(),
        }
    }
}
