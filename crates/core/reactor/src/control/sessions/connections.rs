//! The connections of the nodes, for readers of the cluster's state. They follow from the sessions.

use super::renewal::Renewal;
use super::{Session, Sessions};
use crate::control::effect::{Connection, Connections};

/// Shown to users as the reason why a node is not ready.
const LEAVING: &str = "it is being taken down";
const RENEWING: &str =
    "it takes no new work for up to 30 s, to replace the supervisor of an older version";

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
        let degraded = match self.renewal {
            _ if self.leaving => LEAVING,
            Renewal::Paused { .. } => RENEWING,
            Renewal::NotNeeded | Renewal::Failed { .. } => &self.degraded,
        };
        Connection {
            ready: self.epoch.is_some(),
            degraded: degraded.to_owned(),
            limits: self.limits(),
            enforcement: self.hello.enforcement.clone().unwrap_or_default(),
            load: self.hello.load.map(Into::into),
            pulls: self.hello.pulls.clone(),
            unstored: self.hello.unstored.clone(),
            crowding: self.hello.crowding.iter().map(|now| now.why.as_str()).collect(),
            forwarding: self.hello.forwarding.clone(),
        }
    }
}
