//! The listener of the keyspace. Like that of the API, it is bound before the node starts.

use std::net::{SocketAddr, TcpListener};

use background::AbortOnDrop;
use client::failure::{Failure, chain};
use keyspace::Keyspace;
use node::{Node, NodeHandle};

use crate::tls::{Tls, TlsMode};
use crate::token::load_or_create;

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// Where and how the keyspace is served.
pub struct KeyspaceConfig {
    /// Where it listens.
    pub addr: SocketAddr,
    /// Whether it uses TLS.
    pub tls: TlsMode,
    /// How long ended elements keep their keys.
    pub keep_ms: u64,
}

/// A bound address, and the keys that will be served there.
pub(crate) struct KeyspaceListener {
    listener: TcpListener,
    addr: SocketAddr,
    mode: TlsMode,
    keyspace: Keyspace,
}

/// The server. It only reads, so it is simply ended on drop.
pub(crate) struct KeyspaceServer {
    /// Where clients reach it.
    pub(crate) url: String,
    _task: AbortOnDrop,
    _tls: Option<Tls>,
}

impl KeyspaceListener {
    /// Binds the address, and has the node feed the keyspace.
    pub(crate) fn at(config: KeyspaceConfig, node: &mut node::Config) -> Result<Self, Failure> {
        let KeyspaceConfig { addr, tls: mode, keep_ms } = config;
        let failure = |error: std::io::Error| {
            Failure::new(format!("cannot serve the keyspace at {addr}: {error}"))
                .hint("choose another address with `--keyspace ADDR`")
        };
        let listener = TcpListener::bind(addr).map_err(failure)?;
        let addr = listener.local_addr().map_err(failure)?;
        let (keyspace, feed) = Keyspace::start(keep_ms).map_err(failure)?;
        node.feed = Some(feed);
        Ok(KeyspaceListener { listener, addr, mode, keyspace })
    }

    /// Starts serving.
    pub(crate) fn open(
        self,
        node: &Node,
        advertised: Option<String>,
    ) -> Result<KeyspaceServer, Failure> {
        let KeyspaceListener { listener, addr, mode, keyspace } = self;
        let NodeHandle::Control(handle) = node.part() else { return Err(needs_control_node()) };
        let token = api::TokenCheck::new(&load_or_create(&node.info().data_dir)?);
        let tls = Tls::begin(mode, addr.ip(), advertised, node, &[])?;
        let certificate = tls.as_ref().map(|tls| tls.certificate.clone());
        let speaks_tls = tls.is_some();
        let own_handle = handle.clone();
        let routes = |is_token| {
            keyspace.routes(own_handle, keyspace::Listener { addr, speaks_tls, is_token })
        };
        let serving = api::serve_etcd(listener, handle, token, certificate, routes);
        let task = background::Lasting.spawn("keyspace listener", async move {
            if let Err(error) = serving.await {
                tracing::error!(target: LOG_TARGET, error = chain(&error), "the keyspace can no longer be reached");
            }
        });
        let url = format!("{}://{addr}", if speaks_tls { "https" } else { "http" });
        Ok(KeyspaceServer { url, _task: AbortOnDrop(task), _tls: tls })
    }
}

/// The error on a node without the state.
pub fn needs_control_node() -> Failure {
    Failure::usage("`--keyspace` needs a control node: a worker does not have the state")
        .hint("use the flag on a control node")
}
