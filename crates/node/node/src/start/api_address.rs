//! The address of a control node's API, which changes with that of its machine.

use std::net::SocketAddr;

use node_cluster::address;
use node_cluster::identity::NodeIdentity;
use tokio::sync::watch;

use crate::config::Config;

/// Where clients reach the API, as `HOST:PORT`.
pub(super) struct ApiAddress {
    /// For other machines; empty if they cannot.
    pub(super) announced: watch::Receiver<String>,
    /// For other machines, or else for this one.
    pub(super) best: watch::Receiver<String>,
}

impl ApiAddress {
    pub(super) async fn follow(config: &Config, this_node: &NodeIdentity) -> ApiAddress {
        let announced = match config.api_address.parse::<SocketAddr>() {
            Ok(bound) => address::follow(None, bound, &this_node.contacts).await,
            Err(_) => watch::channel(config.api_address.clone()).1,
        };
        let best = if config.api_address.is_empty() {
            watch::channel(config.local_api.address.clone()).1
        } else {
            announced.clone()
        };
        ApiAddress { announced, best }
    }
}
