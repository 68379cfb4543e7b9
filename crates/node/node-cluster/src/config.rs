//! How a node takes part in its cluster, and at which address its peers reach it.

use std::net::{IpAddr, SocketAddr, UdpSocket};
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
    /// How long a voter has to be silent before another node replaces it.
    pub voter_timeout: Duration,
    /// Validity of the certificates that this node issues.
    pub certificate_life: Duration,
}

impl ClusterConfig {
    /// The roles that were requested; `None` keeps the former ones, or takes both.
    pub fn requested_roles(&self) -> Option<Roles> {
        self.roles.or(self.join.as_ref().map(|join| join.token.roles))
    }
}

/// The address at which peers reach the listener, as far as it can be known before the listener is
/// open.
///
/// `towards` is the `HOST:PORT` of a peer that has to reach it.
pub(crate) fn advertised_address(config: &ClusterConfig, towards: Option<&str>) -> String {
    if let Some(address) = &config.advertise {
        return address.clone();
    }
    reachable_address(config.peer, towards).to_string()
}

/// The name or address under which other machines reach the tasks of this node, whether it listens
/// for peers or not.
pub fn task_host(config: &ClusterConfig, towards: Option<&str>) -> String {
    let address = advertised_address(config, towards);
    // A node that reaches its control node on this machine may have more than that one to meet.
    let is_local = address.parse::<SocketAddr>().is_ok_and(|own| own.ip().is_loopback());
    let address = if is_local { advertised_address(config, None) } else { address };
    host_port::host(&address).to_owned()
}

/// The listener's address as peers see it. If it listens on all interfaces, this is the local
/// address on the route to `towards`. No packet is sent to find out.
pub fn reachable_address(bound: SocketAddr, towards: Option<&str>) -> SocketAddr {
    if !bound.ip().is_unspecified() {
        return bound;
    }
    let local_ip_towards = |towards: &str| -> std::io::Result<IpAddr> {
        let socket = UdpSocket::bind(("0.0.0.0", 0))?;
        socket.connect(towards)?;
        Ok(socket.local_addr()?.ip())
    };
    // Without a known peer, take the default route.
    let ip = local_ip_towards(towards.unwrap_or("192.0.2.1:9"));
    let ip = ip.unwrap_or(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));
    SocketAddr::new(ip, bound.port())
}
