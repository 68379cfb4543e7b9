//! Establishing connections to peers. After a failure there is a pause before the next attempt, so calls to an
//! unreachable node fail fast.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use backoff::Backoff;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Endpoint, Uri};
use tower::Service;

use crate::connection::{Caller, EndSignal, GuardedConnection};
use crate::credentials::Credentials;
use crate::limits::{CONNECTION_WINDOW, PINGS, STREAM_WINDOW};
use crate::simulated::{self, Network};
use crate::{CertificateInfo, Identity, verify};

/// How long a machine may take to accept a connection. Mostly this includes the handshake.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a failed connection attempt. It doubles each time, up to the maximum.
const RETRIES: Backoff = Backoff::ms(50, 1_000);
/// How often a connection looks whether this machine still has the address from which it was made.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The settings of connections to peers.
pub(crate) fn endpoint() -> Endpoint {
    // The name is not used: the certificate identifies the server.
    Endpoint::from_static("https://peer.windlass.invalid")
        .http2_keep_alive_interval(PINGS.interval)
        .keep_alive_timeout(PINGS.timeout)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
}

/// Finds out which member of the cluster listens at an address, or why none answers.
pub async fn identify(address: &str, credentials: &Arc<Credentials>) -> Result<Identity, String> {
    let config = verify::client(credentials, None).map_err(|error| verify::explain(&error))?;
    let tls = Tls { config, credentials: Some(credentials.clone()) };
    let Caller(certified) = connect_in_time(&tls, address, CONNECT_TIMEOUT).await?.from;
    let certified = certified.ok_or_else(|| format!("{address}: it has no certificate"))?;
    Ok(certified.identity)
}

async fn connect_in_time<C: Connect>(
    transport: &C,
    address: &str,
    timeout: Duration,
) -> Result<C::Stream, String> {
    let connected = tokio::time::timeout(timeout, transport.connect(address)).await;
    connected.map_err(|_| too_slow(address, timeout))?
}

fn too_slow(address: &str, timeout: Duration) -> String {
    format!("no connection to {address} within {timeout:?}")
}

/// Establishes connections.
pub(crate) trait Connect: Clone + Send + Sync + 'static {
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Connects to the address, or returns the reason for the failure.
    fn connect(&self, address: &str) -> impl Future<Output = Result<Self::Stream, String>> + Send;
}

/// Connects with TLS over TCP.
#[derive(Clone)]
pub(crate) struct Tls {
    pub(crate) config: Arc<ClientConfig>,
    /// The connection is closed when these no longer trust the peer. `None` for a machine that is joining.
    pub(crate) credentials: Option<Arc<Credentials>>,
}

impl Connect for Tls {
    type Stream = GuardedConnection<TlsStream<TcpStream>>;

    async fn connect(&self, address: &str) -> Result<Self::Stream, String> {
        let Tls { config, credentials } = self.clone();
        let describe = |error: io::Error| format!("{address}: {}", verify::describe(&error));
        // The kernel accepts even for a busy node, so a machine that does not is not worth a longer wait.
        let accepted = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
        let stream = accepted.map_err(|_| too_slow(address, CONNECT_TIMEOUT))?.map_err(describe)?;
        // Small messages must not be delayed.
        let _ = stream.set_nodelay(true);
        let own = stream.local_addr().map_err(describe)?.ip();
        let target = stream.peer_addr().map_err(describe)?.ip();
        let name = ServerName::try_from("peer.windlass.invalid").expect("the name is valid");
        let mut stream =
            TlsConnector::from(config).connect(name, stream).await.map_err(describe)?;

        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let certified = certificate.and_then(CertificateInfo::read);
        // A node stops when it is told that it was removed, so only control nodes are believed.
        let is_control = certified.is_some_and(|certified| certified.identity.roles.control);
        let refused = |error: io::Error| {
            let is_removed = is_control && verify::is_revoked(&error);
            if is_removed && let Some(credentials) = &credentials {
                credentials.set_removed();
            }
            describe(error)
        };

        // In TLS 1.3, the client's handshake completes before the server has checked the client's
        // certificate. The server sends data only after that check. So wait for its first byte, without
        // consuming it, before the connection counts as established. Until then, an alert could also come
        // from someone on the network path.
        if stream.fill_buf().await.map_err(refused)?.is_empty() {
            return Err(format!("{address}: the other side ended the connection"));
        }

        let end: EndSignal = match (credentials, certified) {
            (Some(credentials), Some(certified)) => {
                // A jump of this machine's clock must not cut the node off, which would end its tasks.
                let clock = credentials.clock().without_jumps();
                Box::pin(async move {
                    tokio::select! {
                        why = credentials.wait_until_refused(certified, clock) => why.to_string(),
                        () = wait_until_replaced(own, target) => {
                            format!("this machine no longer has the address {own}")
                        }
                    }
                })
            }
            _ => Box::pin(std::future::pending()),
        };
        Ok(GuardedConnection { stream, end, from: Caller(certified), _held: None })
    }
}

/// The kernel keeps a connection whose address is gone, and sends nothing on it. Pings would show that only after the
/// lease of this node has ended.
async fn wait_until_replaced(own: IpAddr, target: IpAddr) {
    // Such an address stays, and thousands of nodes on one machine would keep it busy with looking.
    if own.is_loopback() {
        return std::future::pending().await;
    }
    while !system::routes::is_replaced(own, target) {
        tokio::time::sleep(ADDRESS_CHECK_INTERVAL).await;
    }
}

impl Connect for Arc<dyn Network> {
    type Stream = simulated::Stream;

    async fn connect(&self, address: &str) -> Result<simulated::Stream, String> {
        let connected = Network::connect(&**self, address).await;
        connected.map_err(|error| format!("{address}: {error}"))
    }
}

/// Creates connections to one node.
pub(crate) struct Connector<C> {
    pub(crate) transport: C,
    pub(crate) address: Arc<Mutex<String>>,
    pub(crate) backoff: Arc<Mutex<NextTry>>,
    /// For a connection with its handshake.
    pub(crate) timeout: Duration,
}

/// When the next attempt may be made.
#[derive(Default)]
pub(crate) struct NextTry {
    not_before: Option<Instant>,
    failures: u32,
    why: String,
}

impl<C: Connect> Service<Uri> for Connector<C> {
    type Response = TokioIo<C::Stream>;
    type Error = io::Error;
    type Future = std::pin::Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let transport = self.transport.clone();
        let address = self.address.lock().expect("no holder of the lock panics").clone();
        let backoff = self.backoff.clone();
        let timeout = self.timeout;
        Box::pin(async move {
            let state = || backoff.lock().expect("no holder of the lock panics");
            if state().not_before.is_some_and(|at| Instant::now() < at) {
                return Err(not_connected(state().why.clone()));
            }
            let connected = connect_in_time(&transport, &address, timeout).await;
            let mut state = state();
            match connected {
                Ok(stream) => {
                    *state = NextTry::default();
                    Ok(TokioIo::new(stream))
                }
                Err(why) => {
                    let failures = state.failures.saturating_add(1);
                    let not_before = Some(Instant::now() + RETRIES.after(failures));
                    *state = NextTry { not_before, failures, why: why.clone() };
                    Err(not_connected(why))
                }
            }
        })
    }
}

/// The only error of this kind. It shows that nothing was sent.
fn not_connected(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, why)
}
