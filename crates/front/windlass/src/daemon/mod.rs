//! The process of a node: it puts the node together with its API, certificate, token, log and traces, and handles
//! signals.
//!
//! `up` and `join` turn their flags into a [`Config`] and call [`serve`]. This module must never use a command, or print
//! anything but the log.

mod serving;

mod api_listener;
pub(crate) mod dirs;
pub(crate) mod keyspace_listener;
pub(crate) mod logging;
pub(crate) mod names;
pub(crate) mod ready;
mod tls;
mod token;
pub(crate) mod traces;

use std::net::SocketAddr;
use std::path::PathBuf;

pub(crate) use serving::serve;
pub(crate) use tls::TlsMode;

/// What to start.
pub(crate) struct Config {
    /// The addresses of the API are filled in once it is bound.
    pub(crate) node: node::Config,
    /// Where the API listens.
    pub(crate) api: SocketAddr,
    pub(crate) tls: TlsMode,
    pub(crate) keyspace: Option<keyspace_listener::KeyspaceConfig>,
    /// Whether REST requests are redirected to the leader instead of being forwarded.
    pub(crate) redirect: bool,
    /// Where traces are sent.
    pub(crate) collector: Option<otlp::Endpoint>,
    pub(crate) ready_file: Option<PathBuf>,
}

/// How a node has ended that has not failed.
pub(crate) enum Ended {
    /// By Ctrl-C; this many tasks continue without it.
    Interrupted { tasks: u64 },
    /// By `windlass down` or another signal, or before it was ready.
    Stopped,
}
