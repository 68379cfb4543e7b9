//! The connections of the nodes, for readers of the cluster's state. They follow from the sessions.

use model::versions;

use super::{Session, Sessions};
use crate::control::effect::{Connection, Connections};

/// Shown to users as the reason why a node is not ready.
const LEAVING: &str = "it is being taken down";

impl Sessions {
    /// Returns the connections if they have changed since the last call.
    pub(in crate::control) fn changed_connections(&mut self) -> Option<Connections> {
        if self.connections.ptr_eq(&self.published) || self.connections == self.published {
            return None;
        }
        self.published = self.connections.clone();
        Some(self.published.clone())
    }
}

impl Session {
    pub(super) fn connection(&self) -> Connection {
        Connection {
            ready: self.epoch.is_some(),
            is_too_old: versions::is_too_old(&self.hello.version),
            degraded: self.reason(),
            limits: self.limits(),
            enforcement: self.hello.enforcement.clone().unwrap_or_default(),
            load: self.hello.load.map(Into::into),
            pulls: self.hello.pulls.clone(),
            unstored: self.hello.unstored.clone(),
            crowding: self.hello.crowding.iter().map(|now| now.why.as_str()).collect(),
            forwarding: self.hello.forwarding.clone(),
        }
    }

    /// Why the node is not ready, as far as its session tells.
    fn reason(&self) -> String {
        let version = &self.hello.version;
        if versions::is_too_old(version) {
            let why = versions::too_old("it", version, "the leader");
            return format!("{why}; upgrade it");
        }
        if self.leaving { LEAVING.to_owned() } else { self.degraded.clone() }
    }
}
