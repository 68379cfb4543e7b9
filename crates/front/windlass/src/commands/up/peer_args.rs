//! Flags for the node's role in the cluster and its connections to other nodes.

use std::net::SocketAddr;
use std::time::Duration;

use model::{Roles, text};
use node::{ClusterConfig, Join};

use crate::failure::Failure;

/// The default address for connections from other nodes.
const PEER: &str = "0.0.0.0:7401";

#[derive(clap::Args, Debug)]
pub(super) struct PeerArgs {
    /// Listen for nodes at ADDR (default: 0.0.0.0:7401)
    ///
    /// Without this flag, the node listens only after the first join token has been created, and a worker-only node never does.
    #[arg(long, value_name = "ADDR")]
    peer: Option<String>,
    /// Address at which other nodes reach this one (default: detected)
    #[arg(long, value_name = "HOST:PORT", hide_short_help = true)]
    advertise: Option<String>,
    /// Roles: `control,worker`, `control` or `worker`
    ///
    /// Default: both, or those that the join token allows.
    #[arg(long, value_name = "ROLES", value_parser = roles)]
    roles: Option<Roles>,
    /// Replace a voter that has been away for TIME
    #[arg(long, value_name = "TIME", hide = true, value_parser = text::parse_duration_ms)]
    voter_away: Option<u64>,
    /// Validity of the certificates of nodes
    #[arg(long, value_name = "TIME", hide = true, value_parser = text::parse_duration_ms)]
    certificate_life: Option<u64>,
}

impl PeerArgs {
    pub(super) fn cluster_config(&self, join: Option<Join>) -> Result<ClusterConfig, Failure> {
        let address = self.peer.as_deref().unwrap_or(PEER);
        let peer: SocketAddr = address.parse().map_err(|_| {
            Failure::usage(format!("cannot listen for other nodes at `{address}`"))
                .hint("write an address of this machine and a port, such as `10.0.0.5:7401`")
        })?;
        if let Some(address) = &self.advertise
            && host_port::split(address).is_none_or(|(_, port)| port == 0)
        {
            return Err(Failure::usage(format!("`{address}` is not an address for other nodes"))
                .hint("write a name or an address and a port, such as `alpha.lan:7401`"));
        }
        let away_ms = self.voter_away.unwrap_or(node::VOTER_AWAY_MS);
        let life = self.certificate_life.map(Duration::from_millis);
        Ok(ClusterConfig {
            roles: self.roles,
            peer,
            peer_address_given: self.peer.is_some(),
            advertise: self.advertise.clone(),
            join,
            voter_timeout: Duration::from_millis(away_ms),
            certificate_life: life.unwrap_or(node::CERTIFICATE_LIFE),
        })
    }
}

pub(in crate::commands) fn roles(text: &str) -> Result<Roles, String> {
    text.parse().map_err(|()| "expected `control,worker`, `control` or `worker`".to_owned())
}
