//! The API listener: its address, its TLS configuration, and the token and address it publishes.
//!
//! The address is bound before the node starts, so that an error is reported before anything is written to disk.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::path::Path;

use client::failure::{Failure, chain};
use model::StartFault;
use node::{ApiCertificate, ClusterConfig, LocalApi, Node, NodeHandle};
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinHandle};

use crate::tls::{Tls, TlsMode};
use crate::token::{PublishedToken, load_or_create};

/// The module for `--log`.
const LOG_TARGET: &str = concat!("windlass::", module_path!());

/// A bound address and the TLS mode for it.
pub(crate) struct ApiListener {
    listener: TcpListener,
    pub(crate) addr: SocketAddr,
    mode: TlsMode,
    sockets: Vec<UnixListener>,
    /// Published at once if the node has served before.
    published_tokens: Vec<PublishedToken>,
}

impl ApiListener {
    /// Binds the address and its Unix sockets, and publishes the token if there is one already.
    pub(crate) fn at(
        api: SocketAddr,
        mode: TlsMode,
        data_dir: &Path,
    ) -> Result<ApiListener, Failure> {
        let listener = bind_port(api, data_dir)?;
        let addr = listener.local_addr().map_err(|error| Failure::new(error.to_string()))?;

        // Publish the token early, so that clients calling during the start wait instead of lacking a token.
        let token = client::token::read(&data_dir.join("token")).ok();
        let published_tokens = token.map_or_else(Vec::new, |token| publish(&local(addr), &token));
        let sockets = local(addr).iter().filter_map(|addr| bind_socket(addr)).collect();
        Ok(ApiListener { listener, addr, mode, sockets, published_tokens })
    }

    /// How tasks on this machine reach the API.
    pub(crate) fn local_api(&self) -> LocalApi {
        let certificate = match &self.mode {
            TlsMode::Plain => None,
            TlsMode::IssuedCertificate { .. } => Some(ApiCertificate::Issued),
            TlsMode::CertificateFiles { certificate: path, .. } => {
                Some(ApiCertificate::File(std::path::absolute(path).unwrap_or(path.clone())))
            }
        };
        LocalApi { address: local(self.addr).pop().unwrap_or_default(), certificate }
    }

    /// The API address announced to the cluster; empty if only loopback is served.
    pub(crate) fn advertised_address(&self, cluster_config: &ClusterConfig) -> String {
        let port = self.addr.port();
        let host = match &self.mode {
            _ if self.addr.ip().is_loopback() => return String::new(),
            TlsMode::IssuedCertificate { extra_names, .. } => {
                extra_names.first().map(|name| name.to_str().into_owned())
            }
            _ => None,
        };
        match host.or_else(|| advertised_host(cluster_config)) {
            Some(host) => host_port::join(&host, port),
            None if self.addr.ip().is_unspecified() && joins_on_loopback(cluster_config) => {
                SocketAddr::from((Ipv4Addr::LOCALHOST, port)).to_string()
            }
            // The node replaces an unspecified address.
            None => self.addr.to_string(),
        }
    }
}

/// Whether the node joins a cluster on its own machine, and only members there can call it.
fn joins_on_loopback(cluster_config: &ClusterConfig) -> bool {
    cluster_config.join.is_some() && cluster_config.peer.ip().is_loopback()
}

/// The host under which other nodes reach this one.
pub(crate) fn advertised_host(cluster_config: &ClusterConfig) -> Option<String> {
    Some(host_port::host(cluster_config.advertise.as_deref()?).to_owned())
}

/// The API server, running in a task.
pub(crate) struct ApiServer {
    prepared: oneshot::Receiver<()>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), api::Error>>,
    /// For clients of the same user; removed on drop.
    published_tokens: Vec<PublishedToken>,
    tls: Option<Tls>,
}

impl ApiServer {
    /// Starts serving.
    pub(crate) fn open(
        node: &Node,
        api_listener: ApiListener,
        advertised: Option<String>,
        redirects: bool,
        public_url: Option<String>,
    ) -> Result<ApiServer, Failure> {
        let token = load_or_create(&node.info().data_dir)?;
        let (stop, stopped) = oneshot::channel::<()>();
        let stopped = async {
            let _ = stopped.await;
        };

        let ApiListener { listener, addr, mode, sockets, mut published_tokens } = api_listener;
        let local = local(addr);
        let tls = Tls::begin(mode, addr.ip(), advertised, node, &local)?;
        let certificate = tls.as_ref().map(|tls| tls.certificate.clone());
        let (prepared_tx, prepared) = oneshot::channel();
        let config = api::ServerConfig {
            token: api::TokenCheck::new(&token),
            certificate,
            redirects,
            public_url,
            sockets,
            prepared: prepared_tx,
        };

        let task = match node.part() {
            NodeHandle::Control(handle) => background::Lasting
                .spawn("API", api::serve(listener, handle, config, Box::pin(stopped))),
            NodeHandle::Worker(handle) => background::Lasting
                .spawn("API", api::serve_worker(listener, handle, config, Box::pin(stopped))),
        };

        if published_tokens.is_empty() {
            published_tokens = publish(&local, &token);
        }
        Ok(ApiServer { prepared, stop, task, published_tokens, tls })
    }

    /// Waits until the server has built its routes, or has failed. On a busy machine, that can take longer than a
    /// client waits for its first answer. Call it only once.
    pub(crate) async fn until_prepared(&mut self) {
        let _ = (&mut self.prepared).await;
    }

    /// Whether the API uses TLS.
    pub(crate) fn speaks_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Resolves when the API can no longer be reached; returns why.
    pub(crate) async fn failed(&mut self) -> Failure {
        serve_failure((&mut self.task).await)
    }

    /// Stops serving after calls in progress have ended, which has a time limit of its own.
    pub(crate) async fn close(mut self) {
        drop((self.published_tokens, self.tls));
        let _ = self.stop.send(());
        if !self.task.is_finished() {
            let _ = (&mut self.task).await;
        }
    }
}

/// Any user can take the name first. Clients notice that, and the node serves its port all the same.
fn bind_socket(addr: &str) -> Option<UnixListener> {
    let bound = client::socket::address(addr).and_then(|name| UnixListener::bind_addr(&name));
    let warn = |error: &io::Error| {
        tracing::warn!(target: LOG_TARGET, %error, "cannot listen at the socket @windlass/{addr}, so users of this machine need tokens; `ss -xlp` shows who has it");
    };
    bound.inspect_err(warn).ok()
}

/// Publishes the token for clients calling these addresses. A service may have no home directory; its clients then have
/// to name the token file.
fn publish(addrs: &[String], token: &str) -> Vec<PublishedToken> {
    let publish = |addr: &String| {
        let left = PublishedToken::publish(addr, token);
        left.inspect_err(|failure| tracing::warn!(target: LOG_TARGET, "{}", failure.message)).ok()
    };
    addrs.iter().filter_map(publish).collect()
}

/// Binds the address. If it is in use, a node with the same data directory may be the cause.
fn bind_port(api: SocketAddr, data_dir: &Path) -> Result<TcpListener, Failure> {
    let is_in_use = |error: &io::Error| error.kind() == io::ErrorKind::AddrInUse;
    let mut bound = TcpListener::bind(api);
    if bound.as_ref().is_err_and(is_in_use) {
        if let Some(pid) = node::lock_holder(data_dir) {
            let path = data_dir.to_owned();
            return Err(Failure::from_error(&node::StartError::InUse { path, pid }));
        }
        // A node of this directory may have held the address until it was killed a moment ago.
        bound = TcpListener::bind(api);
    }

    bound.map_err(|error| {
        let failure = if is_in_use(&error) {
            let hint = "`ss -ltnp` shows which program; to start beside it, use any free port: `--api 127.0.0.1:0`";
            Failure::new(format!("cannot listen at {api}: another program uses this address"))
                .hint(hint)
        } else {
            Failure::new(format!("cannot listen at {api}: {error}"))
                .hint("choose another address with `--api ADDR`")
        };
        node::failed_start::note(data_dir, StartFault::Address, &failure.text());
        failure
    })
}

/// The addresses at which clients on this machine reach the listener.
fn local(listen_addr: SocketAddr) -> Vec<String> {
    let mut addrs = vec![listen_addr];
    if listen_addr.ip().is_unspecified() {
        addrs.push((Ipv4Addr::LOCALHOST, listen_addr.port()).into());
        if listen_addr.is_ipv6() {
            addrs.push((Ipv6Addr::LOCALHOST, listen_addr.port()).into());
        }
    }
    addrs.iter().map(SocketAddr::to_string).collect()
}

fn serve_failure(served: Result<Result<(), api::Error>, JoinError>) -> Failure {
    let why = match served {
        Ok(Ok(())) => "the listener was closed".to_owned(),
        Ok(Err(error)) => chain(&error),
        Err(error) => chain(&error),
    };
    Failure::new(format!("the node can no longer be reached: {why}"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustix::fs::{FlockOperation, flock};

    use super::*;

    #[test]
    fn binding_waits_for_the_address_of_a_killed_node() {
        let dir = tempfile::tempdir().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        // Simulates a starting node that holds both the address and the lock; no process has this pid.
        let path = dir.path().join("lock");
        std::fs::write(&path, u32::MAX.to_string()).unwrap();
        let lock = std::fs::File::open(path).unwrap();
        flock(&lock, FlockOperation::LockExclusive).unwrap();
        let (sender, receiver) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let bound = ApiListener::at(addr, TlsMode::Plain, dir.path());
            sender.send(bound.map(|bound| bound.addr).map_err(|failure| failure.message)).unwrap();
        });
        assert!(receiver.recv_timeout(Duration::from_millis(600)).is_err());
        drop((listener, lock));
        assert_eq!(receiver.recv().unwrap(), Ok(addr));
    }
}
