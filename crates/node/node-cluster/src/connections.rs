//! Which workers are connected, on a node that does not lead. Sessions end at the leader, so the
//! leader is asked.

use std::sync::{Mutex, PoisonError};

use model::{Load, NodeId};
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
            let connections = confirmed.connections.into_iter().filter_map(from_wire).collect();
            *known = (confirmed.version, connections);
        }
        known.clone()
    }
}

/// Decodes a worker's connection. Returns `None` if its node id is invalid.
fn from_wire(sent: proto::peer::Connection) -> Option<(NodeId, Connection)> {
    let node = NodeId::from_bytes(&sent.node_id)?;
    let enforcement = sent.enforcement.unwrap_or_default();
    let [enforced, enforced_by_engine] = enforcement.controllers();
    let load = sent.load.map(Load::from);
    let limits = NodeLimits {
        tasks_max: sent.tasks_max.unwrap_or(u64::MAX),
        refused_sizes: sent.refused_sizes.iter().map(model::Resources::from).collect(),
        task_level: sent.task_level,
        enforced,
        enforced_by_engine,
        foreign: sent.foreign.map(Into::into).unwrap_or_default(),
        free_disk_percent: load.and_then(|load| load.free_disk_percent()),
        ..NodeLimits::default()
    };

    let connection = Connection {
        ready: sent.ready,
        condition: proto::node_condition(&sent.faults, &sent.degraded, None),
        limits,
        enforcement,
        load,
        pulls: sent.pulls,
        unstored: sent.unstored,
        crowding: sent.crowding,
        forwarding: sent.forwarding,
    };
    Some((node, connection))
}
