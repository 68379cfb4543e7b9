//! Invariants of drained nodes: nothing is placed there, and running tasks are stopped when the
//! time of the drain is over, not before.

use model::NodeId;

use super::clock::Moment;
use super::oracle::Oracle;

impl Oracle {
    /// The drained nodes.
    pub(super) fn drained(&self) -> Vec<NodeId> {
        self.drained.iter().copied().collect()
    }

    /// Returns a description if the time of a drain is over and it has stopped nothing.
    pub(super) fn missed_drain(&self, now: Moment) -> Option<String> {
        let late = |drain: &state_machine::Drain| {
            !drain.stops && drain.until_ms.is_some_and(|until_ms| until_ms <= now.stamp_ms)
        };
        let mut nodes = self.state.nodes().values();
        let node = nodes.find(|node| node.drain.as_ref().is_some_and(late))?;
        Some(format!("tasks on {} still run after the time of its drain", node.name))
    }

    /// Returns a description if a drain stops tasks before its time is over.
    pub(super) fn is_drain_early(&self, node: NodeId, now: Moment) -> Option<String> {
        // Another drain in the same batch may have changed the time.
        let drain = self.state.node(node)?.drain.as_ref().filter(|drain| drain.stops)?;
        let early = drain.until_ms.is_none_or(|until_ms| until_ms > now.stamp_ms);
        early.then(|| format!("node {node} is drained too early"))
    }
}
