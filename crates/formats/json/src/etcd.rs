//! The health of the etcd that stores a cluster's journal.

use proto::api;
use serde::Serialize;
use utoipa::ToSchema;

use crate::format::text;

/// An endpoint of etcd.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct EtcdEndpoint {
    /// Its host and port.
    pub address: String,
    /// Why it cannot be used; `null` if it can.
    pub error: Option<String>,
    /// The version of etcd; `null` after an error, or if etcd tells only root.
    pub version: Option<String>,
    /// Whether it is the leader of etcd.
    pub leads: bool,
    /// Whether it is a learner, which neither votes nor serves clients.
    pub learner: bool,
    /// The size of its database; `null` after an error, or if etcd tells only root.
    pub size_bytes: Option<u64>,
}

impl From<&api::EtcdEndpoint> for EtcdEndpoint {
    fn from(endpoint: &api::EtcdEndpoint) -> EtcdEndpoint {
        EtcdEndpoint {
            address: endpoint.address.clone(),
            error: text(&endpoint.error),
            version: text(&endpoint.version),
            leads: endpoint.leads,
            learner: endpoint.learner,
            size_bytes: (!endpoint.version.is_empty()).then_some(endpoint.size_bytes),
        }
    }
}
