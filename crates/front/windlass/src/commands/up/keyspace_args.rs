//! The flags of the keyspace.

use std::net::SocketAddr;

use model::text;

use crate::failure::Failure;

/// How long ended elements keep their keys by default.
const KEEP_MS_DEFAULT: u64 = 600_000;

#[derive(clap::Args, Debug)]
pub(super) struct KeyspaceArgs {
    /// Serve tasks and nodes as keys for `etcdctl` at ADDR, read only
    ///
    /// A token is the password. Except on loopback, clients have to use TLS, as for the API.
    #[arg(long, value_name = "ADDR", value_parser = addr, hide_short_help = true)]
    pub(super) keyspace: Option<SocketAddr>,
    /// Keep the keys of ended tasks for TIME (default: 10m)
    #[arg(long, value_name = "TIME", value_parser = text::parse_duration_ms, hide_short_help = true)]
    keyspace_keep: Option<u64>,
}

impl KeyspaceArgs {
    pub(super) fn keep_ms(&self) -> Result<u64, Failure> {
        match (self.keyspace, self.keyspace_keep) {
            (None, Some(_)) => Err(Failure::usage("`--keyspace-keep` needs `--keyspace`")),
            (_, keep_ms) => Ok(keep_ms.unwrap_or(KEEP_MS_DEFAULT)),
        }
    }
}

fn addr(text: &str) -> Result<SocketAddr, String> {
    let expected = "an address of this machine with a port, such as `127.0.0.1:2379`";
    text.parse().map_err(|_| expected.to_owned())
}
