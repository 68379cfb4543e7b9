//! The connections of the nodes, for readers of the cluster's state. They follow from the sessions.

use model::{FaultKind, NodeCondition, NodeFault, versions};

use super::{Session, Sessions};
use crate::control::effect::{Connection, Connections};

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
            condition: self.shown_condition(),
            limits: self.limits(),
            enforcement: self.hello.enforcement.clone().unwrap_or_default(),
            load: self.hello.load.map(Into::into),
            pulls: self.hello.pulls.clone(),
            unstored: self.hello.unstored.clone(),
            crowding: self.hello.crowding.iter().map(|now| now.why.as_str()).collect(),
            forwarding: self.hello.forwarding.clone(),
        }
    }

    /// What the node has reported, unless the leader knows a reason that makes this unimportant.
    fn shown_condition(&self) -> NodeCondition {
        let version = &self.hello.version;
        if versions::is_too_old(version) {
            let why = versions::too_old("it", version, "the leader");
            return NodeFault::new(FaultKind::TooOld, format!("{why}; upgrade it")).into();
        }
        if self.leaving {
            return NodeFault::from(FaultKind::Leaving).into();
        }
        self.condition.clone()
    }
}
