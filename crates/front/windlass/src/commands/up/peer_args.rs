//! Flags for the node's role in the cluster and its connections to other nodes.

use std::net::SocketAddr;
use std::time::Duration;

use model::{Roles, text};
use node::{ClusterConfig, Join};

use crate::failure::Failure;

/// The default address for connections from other nodes.
const PEER: &str = "0.0.0.0:7401";
/// Its port.
const PORT: u16 = 7401;
/// The most seeds: each is called every few seconds while the cluster is lost.
const SEEDS_MAX: usize = 16;

#[derive(clap::Args, Debug)]
pub(super) struct PeerArgs {
    /// Listen for nodes at ADDR (default: port 7401 of all addresses)
    ///
    /// `0.0.0.0:7401` is only IPv4, and `[::]:7401` is both IPv4 and IPv6.
    /// Without this flag, the node listens only after the first join token has been created, and a worker-only node never does.
    #[arg(long, value_name = "ADDR")]
    peer: Option<String>,
    /// Address at which other nodes reach this one (default: detected)
    #[arg(long, value_name = "HOST:PORT", hide_short_help = true)]
    advertise: Option<String>,
    /// Look for the cluster here if its addresses have changed; repeatable
    ///
    /// Any member that listens will do. The node also tries the address that was last given to `join`. A seed never makes a new node join.
    #[arg(long, value_name = "HOST[:PORT]", hide_short_help = true)]
    seed: Vec<String>,
    /// Renew a worker's certificate up to TIME after its expiry (default: 365d)
    ///
    /// After that, the worker needs a join token; with `0` it always does. Set it on every control node.
    #[arg(long, value_name = "TIME", hide_short_help = true, value_parser = grace_ms)]
    certificate_grace: Option<u64>,
    /// Roles: `control,worker`, `control` or `worker`
    ///
    /// Default: both, or those that the join token allows.
    #[arg(long, value_name = "ROLES", value_parser = roles)]
    roles: Option<Roles>,
    /// Replace a voter that has been unreachable for TIME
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

        if self.seed.len() > SEEDS_MAX {
            return Err(Failure::usage(format!("a node has at most {SEEDS_MAX} seeds"))
                .hint("one reachable member is enough to find the others"));
        }
        let seeds = self.seed.iter().map(|seed| member_address(seed)).collect::<Result<_, _>>()?;

        let grace = self.certificate_grace.map(Duration::from_millis);
        let away_ms = self.voter_away.unwrap_or(node::VOTER_AWAY_MS);
        let life = self.certificate_life.map(Duration::from_millis);
        Ok(ClusterConfig {
            roles: self.roles,
            peer,
            peer_address_given: self.peer.is_some(),
            advertise: self.advertise.clone(),
            join,
            seeds,
            certificate_grace: grace.unwrap_or(node::CERTIFICATE_GRACE),
            voter_timeout: Duration::from_millis(away_ms),
            certificate_life: life.unwrap_or(node::CERTIFICATE_LIFE),
        })
    }
}

pub(in crate::commands) fn roles(text: &str) -> Result<Roles, String> {
    text.parse().map_err(|()| "expected `control,worker`, `control` or `worker`".to_owned())
}

/// Turns `HOST[:PORT]` into `HOST:PORT`.
pub(in crate::commands) fn member_address(host: &str) -> Result<String, Failure> {
    let wrong = || {
        Failure::usage(format!("`{host}` is not the address of a node"))
            .hint("write a name or an address, and its port for nodes: `alpha.lan:7401`")
    };
    if host.contains(char::is_whitespace) {
        return Err(wrong());
    }

    let parts = host_port::parse(host)
        .or_else(|| host_port::split(host).map(|(name, port)| (name, Some(port))));
    let (name, port) = parts.ok_or_else(wrong)?;
    Ok(host_port::join(name, port.unwrap_or(PORT)))
}

fn grace_ms(text: &str) -> Result<u64, String> {
    let grace_ms = text::parse_duration_ms(text).map_err(|error| error.to_string())?;
    if Duration::from_millis(grace_ms) > node::CERTIFICATE_GRACE {
        return Err("expected at most `365d`".to_owned());
    }
    Ok(grace_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_optional() {
        let address = |host| member_address(host).ok();
        assert_eq!(address("alpha").as_deref(), Some("alpha:7401"));
        assert_eq!(address("10.0.0.5:7").as_deref(), Some("10.0.0.5:7"));
        assert_eq!(address("fe80::1").as_deref(), Some("[fe80::1]:7401"));
        for wrong in ["", "a b", ":7", "alpha:x"] {
            assert_eq!(address(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn the_grace_is_at_most_a_year() {
        assert_eq!(["0", "365d", "366d"].map(|text| grace_ms(text).is_ok()), [true, true, false]);
    }
}
