//! The node under load, which is on this machine.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Error, Result};
use client::failure::Failure;
use client::{Client, Rpc};

/// Selects the node.
#[derive(clap::Args, Debug)]
pub(crate) struct Target {
    /// Connect to the node at ADDR, which must serve without TLS
    #[arg(short = 'N', long, value_name = "ADDR", env = "WINDLASS_NODE")]
    #[arg(default_value = "127.0.0.1:7400")]
    pub(crate) node: SocketAddr,
    /// Read the token from FILE
    ///
    /// Default: the token in WINDLASS_TOKEN, or else the one that `windlass up` has saved.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl Target {
    /// Connects to the node. Every call opens another connection.
    pub(crate) async fn connect(&self) -> Result<Rpc> {
        Ok(Client::connect(&self.for_client()).await.map_err(error)?.rpc)
    }

    /// The token for the node.
    pub(crate) fn token(&self) -> Result<String> {
        self.for_client().token().map_err(error)
    }

    fn for_client(&self) -> client::Target {
        client::Target {
            node: self.node.to_string(),
            ca: None,
            token_file: self.token_file.clone(),
            socket_owner: None,
            user: None,
            stale: false,
            notify: |text| eprintln!("{text}"),
        }
    }
}

fn error(failure: Failure) -> Error {
    Error::msg(failure.message)
}
