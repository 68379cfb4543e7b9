//! What may be placed on each registered node, updated incrementally: a plan only looks at nodes that
//! have changed since the last one.

use std::collections::BTreeSet;

use imbl::OrdMap;
use model::NodeId;

use crate::Now;
use crate::control::end_rate;
use crate::placement::NodeAvailability;

#[derive(Debug, Default)]
pub(super) struct AvailabilityCache {
    /// What could be placed on each registered node at the last update.
    nodes: OrdMap<NodeId, NodeAvailability>,
    /// Nodes to update.
    changed: BTreeSet<NodeId>,
    /// Nodes whose prefetch limit may change with the next window.
    with_end_rate: BTreeSet<NodeId>,
    /// The window of the last update.
    window: u64,
}

impl AvailabilityCache {
    /// Marks a node whose availability may have changed.
    pub(super) fn mark_changed(&mut self, node: NodeId) {
        self.changed.insert(node);
    }

    /// Returns the nodes whose availability has to be updated now.
    pub(super) fn take_changed(&mut self, now: Now) -> BTreeSet<NodeId> {
        let window = end_rate::window(now.steady_ms);
        if std::mem::replace(&mut self.window, window) != window {
            self.changed.append(&mut self.with_end_rate);
        }
        std::mem::take(&mut self.changed)
    }

    /// Updates a node. `None` if nothing may be placed there.
    pub(super) fn update(&mut self, node: NodeId, availability: Option<NodeAvailability>) {
        match availability {
            Some(availability) if self.nodes.get(&node) != Some(&availability) => {
                self.nodes.insert(node, availability);
            }
            Some(_) => {}
            None => _ = self.nodes.remove(&node),
        }
        if availability.is_some_and(|availability| availability.prefetched > 0) {
            self.with_end_rate.insert(node);
        }
    }

    /// The registered nodes. Cloning is cheap.
    pub(super) fn nodes(&self) -> &OrdMap<NodeId, NodeAvailability> {
        &self.nodes
    }
}
