//! How a node takes part in its cluster.

use std::net::SocketAddr;
use std::time::Duration;

use model::Roles;
use peer::JoinToken;

/// What a node needs to join a cluster.
#[derive(Clone, Debug)]
pub struct Join {
    /// `HOST:PORT` of a member of the cluster that listens.
    pub address: String,
    /// The join token.
    pub token: JoinToken,
    /// The node's other settings, as a settings file for later starts.
    pub settings: String,
    /// The prefix in etcd under which the node expects the journal; `None` for the built-in one.
    pub etcd_prefix: Option<String>,
}

/// How a node takes part in its cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The node's roles; `None` keeps the former ones, or takes both.
    pub roles: Option<Roles>,
    /// The address to listen on for peers.
    pub peer: SocketAddr,
    /// The peer address was set explicitly, so the node listens from the start.
    pub peer_address_given: bool,
    /// `HOST:PORT` at which peers reach the listener; `None` to detect it.
    pub advertise: Option<String>,
    /// How to join a cluster, if the node is not a member yet.
    pub join: Option<Join>,
    /// `HOST:PORT` of members, at which the node looks for its cluster when it has lost it.
    pub seeds: Vec<String>,
    /// How long a voter has to be silent before another node replaces it.
    pub voter_timeout: Duration,
    /// Validity of the certificates that this node issues.
    pub certificate_life: Duration,
    /// For how long after its expiry this node replaces a worker's certificate without a join token.
    pub certificate_grace: Duration,
}

impl ClusterConfig {
    /// The roles that were requested; `None` keeps the former ones, or takes both.
    pub fn requested_roles(&self) -> Option<Roles> {
        self.roles.or(self.join.as_ref().map(|join| join.token.roles))
    }
}
