//! The server: gRPC with health and reflection, and REST, on one listener.

mod hints;
mod liveness;
mod pages;
mod scrape;
mod text_format;

use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic_health::pb::health_server::HealthServer;

use crate::admission::{self, Admission};
use crate::auth::token::TokenCheck;
use crate::auth::{self, Authenticator, HostNames, TokenStore};
use crate::calls::Service;
use crate::calls::cluster::health::HealthService;
use crate::connection::forwarded::RouterHandler;
use crate::connection::listener;
use crate::connection::table::{ConnectionTable, connections_max};
use crate::metrics::{self, ConnectionMetrics, RequestMetrics};
use crate::tls::{OptionalTls, SharedCertificate};
use crate::{grpc, rest};
use hints::Hints;

/// Concurrent connections to the keyspace.
const KEYSPACE_CONNECTIONS_MAX: usize = 1024;
/// Connections that wait to be accepted. The kernel lowers it to `net.core.somaxconn`.
const BACKLOG: i32 = 20_000;
/// Concurrent calls on one connection. Strangers can open as many, so it stays far below the limits of owners.
const STREAMS_MAX: u32 = 256;
/// How often remote clients are pinged, and how long they have to respond.
const PING_INTERVAL: Duration = Duration::from_secs(30);
const PONG_TIMEOUT: Duration = Duration::from_secs(20);
/// How long running calls may continue after the node was told to stop.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// Why the server failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The listener cannot be used.
    #[error("cannot serve on the listener")]
    Listener(#[source] std::io::Error),
    /// The reflection service cannot be built from the descriptors, which is a bug of this build.
    #[error("cannot describe the interface")]
    Descriptors(#[source] tonic_reflection::server::Error),
    /// Without TLS others could read the traffic.
    #[error("refusing to serve at {0} without TLS: the traffic could be read by others")]
    Exposed(SocketAddr),
    /// TLS cannot be set up, which is a bug of this build.
    #[error("cannot speak TLS")]
    Tls(#[source] rustls::Error),
    /// Serving failed.
    #[error("serving failed")]
    Transport(#[source] tonic::transport::Error),
}

/// The configuration of a node's API server.
#[derive(Debug)]
pub struct ServerConfig {
    /// The token of the node's data directory.
    pub token: TokenCheck,
    /// The certificate for TLS; without one, plain HTTP is served, and only on loopback.
    pub certificate: Option<SharedCertificate>,
    /// Whether REST redirects clients to the leader instead of forwarding their requests.
    pub redirects: bool,
    /// The sockets at which users of this machine call without a token.
    pub sockets: Vec<UnixListener>,
    /// Where a reverse proxy serves the node.
    pub public_url: Option<String>,
    /// Is told when the routes are built. Calls that arrive earlier have to wait.
    pub prepared: oneshot::Sender<()>,
}

/// Serves a control node: on its listener, and for requests that other nodes forward.
pub(crate) async fn serve(
    listener: TcpListener,
    service: Arc<Service>,
    config: ServerConfig,
    tokens: Arc<dyn TokenStore>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<(), Error> {
    let ServerConfig { token, certificate: tls, redirects, sockets, public_url, prepared } = config;
    let listening = listener.local_addr().map_err(Error::Listener)?;
    let handle = service.handle.clone();
    let requests = Arc::new(RequestMetrics::new(handle.metrics()));
    let connections = ConnectionTable::new(connections_max(), requests.connections.clone());
    let admission = Arc::new(Admission::new(connections_max(), &requests.admission));
    let forwarded_auth =
        Arc::new(Authenticator::for_forwarded(tokens.clone()).with_logins(service.logins.clone()));
    let forwarded =
        routes(service.clone(), forwarded_auth, admission.clone(), requests.clone(), None, false)
            .await?;
    handle.set_api_handler(Arc::new(RouterHandler(forwarded)));
    let names = HostNames::of(listening, tls.clone()).with_public_url(public_url.as_deref());
    let auth = Authenticator::new(names.clone(), token, tokens);
    let auth = Arc::new(auth.with_logins(service.logins.clone()));
    let routes = routes(service, auth, admission, requests, tls, redirects).await?;
    let _ = prepared.send(());
    listen(listener, sockets, routes, names, connections, shutdown).await
}

/// Serves calls of etcd's API, and nothing else.
pub(crate) fn serve_etcd(
    listener: TcpListener,
    routes: Routes,
    auth: Arc<Authenticator>,
    tls: Option<SharedCertificate>,
) -> BoxFuture<'static, Result<(), Error>> {
    let authenticate = axum::middleware::from_fn_with_state(auth, auth::etcd::authenticate);
    let routes = routes.into_axum_router().layer(authenticate);
    Box::pin(accept(
        listener,
        Vec::new(),
        routes,
        tls,
        ConnectionTable::new(KEYSPACE_CONNECTIONS_MAX, ConnectionMetrics::default()),
        std::future::pending().boxed(),
    ))
}

/// Serves these routes and the dashboard, until `shutdown` completes and running calls have had a moment to finish.
pub(crate) async fn listen(
    listener: TcpListener,
    sockets: Vec<UnixListener>,
    routes: Router,
    names: HostNames,
    connections: Arc<ConnectionTable>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<(), Error> {
    let tls = names.certificate.clone();
    let names = Arc::new(names);
    let routes = routes
        .layer(axum::middleware::from_fn_with_state(names.clone(), liveness::serve))
        .layer(axum::middleware::from_fn_with_state(names, pages::serve));
    accept(listener, sockets, routes, tls, connections, shutdown.boxed()).await
}

async fn accept(
    listener: TcpListener,
    sockets: Vec<UnixListener>,
    routes: Router,
    tls: Option<SharedCertificate>,
    connections: Arc<ConnectionTable>,
    shutdown: BoxFuture<'static, ()>,
) -> Result<(), Error> {
    // The standard library listens with a queue of 128, which a burst of clients overflows.
    rustix::net::listen(&listener, BACKLOG).map_err(|error| Error::Listener(error.into()))?;
    listener.set_nonblocking(true).map_err(Error::Listener)?;
    let listener = tokio::net::TcpListener::from_std(listener).map_err(Error::Listener)?;
    let listening = listener.local_addr().map_err(Error::Listener)?;
    let optional_tls = optional_tls(listening, tls.as_ref())?;

    let local = sockets
        .into_iter()
        .map(|socket| listener::local_connections(socket, connections.clone()).map(Box::pin));
    let local =
        futures::stream::select_all(local.collect::<Result<Vec<_>, _>>().map_err(Error::Listener)?);
    let incoming =
        futures::stream::select(listener::connections(listener, optional_tls, connections), local);

    // Clients that drop off the network do not close their connections.
    let ping = tls.is_some().then_some(PING_INTERVAL);
    let shutdown = shutdown.shared();
    let serving = Server::builder()
        .accept_http1(true)
        .max_concurrent_streams(STREAMS_MAX)
        .http2_keepalive_interval(ping)
        .http2_keepalive_timeout(Some(PONG_TIMEOUT))
        .add_routes(routes.into())
        .serve_with_incoming_shutdown(incoming, shutdown.clone());

    // A client that follows logs would delay a graceful shutdown forever.
    let grace_period = async {
        shutdown.await;
        tokio::time::sleep(SHUTDOWN_GRACE).await;
    };
    tokio::select! {
        served = serving => served.map_err(Error::Transport),
        () = grace_period => Ok(()),
    }
}

/// Allows plain text on loopback only, whatever the configuration says.
fn optional_tls(
    listening: SocketAddr,
    tls: Option<&SharedCertificate>,
) -> Result<OptionalTls, Error> {
    match tls {
        Some(certificate) => OptionalTls::with(certificate).map_err(Error::Tls),
        None if listening.ip().is_loopback() => Ok(OptionalTls::none()),
        None => Err(Error::Exposed(listening)),
    }
}

async fn routes(
    service: Arc<Service>,
    auth: Arc<Authenticator>,
    admission: Arc<Admission>,
    requests: Arc<RequestMetrics>,
    tls: Option<SharedCertificate>,
    redirects: bool,
) -> Result<Router, Error> {
    // A second set of routes serves the requests that accept stale data.
    let handle = service.handle.clone();
    let stale = Arc::new(service.stale());
    let stale = Routes::default()
        .into_axum_router()
        .merge(grpc::router(Arc::clone(&stale)))
        .layer(axum::middleware::from_fn(rest::only_grpc))
        .merge(rest::router(stale));
    let hints = Hints { handle, stale, redirects };

    let health = HealthServer::new(HealthService(service.handle.clone()));
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let standard = Routes::new(health)
        .add_service(reflection().build_v1().map_err(Error::Descriptors)?)
        // For `grpcio-reflection` of Python and other older tools.
        .add_service(reflection().build_v1alpha().map_err(Error::Descriptors)?);

    let router = standard
        .into_axum_router()
        .merge(grpc::router(Arc::clone(&service)))
        .layer(axum::middleware::from_fn(rest::only_grpc))
        .merge(scrape::router(Arc::clone(&service), tls))
        .merge(rest::router(service))
        .layer(axum::middleware::from_fn_with_state(hints, hints::apply))
        .layer(axum::middleware::from_fn_with_state(admission, admission::admit))
        .layer(axum::middleware::from_fn_with_state(auth, auth::authenticate))
        .layer(axum::middleware::from_fn_with_state(requests, metrics::measure));
    Ok(router)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_is_allowed_only_on_loopback() {
        let at = |text: &str, tls| optional_tls(text.parse().unwrap(), tls);
        let certificate = SharedCertificate::new(crate::tls::of(&["alpha.example"]));
        for loopback in ["127.0.0.1:7400", "127.0.0.9:1", "[::1]:7400"] {
            assert!(
                at(loopback, None).is_ok() && at(loopback, Some(&certificate)).is_ok(),
                "{loopback}"
            );
        }
        for beyond in ["0.0.0.0:7400", "[::]:7400", "10.0.0.5:7400", "[::ffff:127.0.0.1]:7400"] {
            let refused = at(beyond, None).err();
            assert!(matches!(refused, Some(Error::Exposed(_))), "{beyond}");
            assert!(at(beyond, Some(&certificate)).is_ok(), "{beyond}");
        }
    }
}
