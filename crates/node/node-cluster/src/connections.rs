//! Which workers are connected, on a node that does not lead. Sessions end at the leader, so the
//! leader is asked.

use std::sync::{Mutex, PoisonError};

use model::{Load, NodeId, level};
use proto::peer::Confirmed;
use reactor::control::{Connection, Connections};
use state_machine::NodeLimits;

/// The connected workers and their version, as the leader last reported them.
#[derive(Debug, Default)]
pub(crate) struct LeaderConnections(Mutex<(u64, Connections)>);

impl LeaderConnections {
    /// The version of the connections that are known here.
    pub(crate) fn version(&self) -> u64 {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).0
    }

    /// The last reported version and connections.
    pub(crate) fn known(&self) -> (u64, Connections) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Stores what the leader reported, and returns the current version and connections.
    pub(crate) fn take(&self, confirmed: Confirmed) -> (u64, Connections) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if confirmed.version != known.0 {
            let each = confirmed.connections.into_iter().filter_map(|one| {
                let node = NodeId::from_bytes(&one.node_id)?;
                let enforcement = one.enforcement.unwrap_or_default();
                let [enforced, enforced_by_engine] = enforcement.controllers();
                let load = one.load.map(Load::from);
                let limits = NodeLimits {
                    tasks_max: one.tasks_max.unwrap_or(u64::MAX),
                    task_level: one.task_level.max(level::FIRST),
                    enforced,
                    enforced_by_engine,
                    foreign: one.foreign.map(Into::into).unwrap_or_default(),
                    free_disk_percent: load.and_then(|load| load.free_disk_percent()),
                };
                let connection = Connection {
                    ready: one.ready,
                    degraded: one.degraded,
                    limits,
                    enforcement,
                    load,
                    pulls: one.pulls,
                    unstored: one.unstored,
                    crowding: one.crowding,
                    forwarding: one.forwarding,
                };
                Some((node, connection))
            });
            *known = (confirmed.version, each.collect());
        }
        known.clone()
    }
}
