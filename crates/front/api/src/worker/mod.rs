//! The API listener of a worker-only node. It has no state, so it answers only a few requests
//! itself.
//!
//! ```text
//!  the node's own token ──> handled here: version, health, `doctor` and `down`
//!  any other token ───────> forwarded to a control node, which verifies the token
//!  none, at the socket ───> forwarded with the name of the user
//! ```
//!
//! The node's own token must never be sent to a control node nor be valid there: access to a worker
//! is not access to the cluster. And a forwarded request must have passed the Host and Origin
//! checks here, because no other node can make them.

mod local;

use std::future::Future;
use std::net::TcpListener;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use http::header::{AUTHORIZATION, CONNECTION, HOST, TE, TRANSFER_ENCODING, UPGRADE};
use http::{HeaderMap, HeaderName, HeaderValue, Version};
use node_services::WorkerHandle;
use node_services::access::name_of;
use sha2::{Digest, Sha256};
use tonic::body::Body;

use crate::account::Account;
use crate::admission::Admission;
use crate::auth::token::TokenCheck;
use crate::auth::{self, HostNames};
use crate::connection::forwarded;
use crate::connection::listener::ConnectionInfo;
use crate::connection::protocol::is_grpc;
use crate::connection::table::{ConnectionTable, connections_max};
use crate::metrics::{AdmissionMetrics, ConnectionMetrics};
use crate::reply::response::refused;
use crate::server::{self, Error, ServerConfig};

/// Hop-by-hop headers, which belong to a single connection.
const HOP_BY_HOP: [HeaderName; 5] = [
    CONNECTION,
    TRANSFER_ENCODING,
    UPGRADE,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
];

/// The state of the middleware.
struct Frontend {
    names: HostNames,
    token: TokenCheck,
    handle: WorkerHandle,
    directory: users::Directory,
    /// Protects the connections of this node. The control node applies its own limits too.
    admission: Admission,
}

/// Serves until `shutdown` completes.
pub(crate) async fn serve(
    listener: TcpListener,
    handle: WorkerHandle,
    config: ServerConfig,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> Result<(), Error> {
    let ServerConfig { token, certificate, sockets, public_url, prepared, .. } = config;
    let listening = listener.local_addr().map_err(Error::Listener)?;
    let names = HostNames::of(listening, certificate).with_public_url(public_url.as_deref());
    let frontend = Frontend {
        names: names.clone(),
        token,
        handle: handle.clone(),
        directory: users::Directory::default(),
        admission: Admission::new(connections_max(), &AdmissionMetrics::default()),
    };
    let routes: Router =
        local::router(handle).layer(from_fn_with_state(Arc::new(frontend), authenticate));
    let connections = ConnectionTable::new(connections_max(), ConnectionMetrics::default());
    let _ = prepared.send(());
    server::listen(listener, sockets, routes, names, connections, shutdown).await
}

/// Denies requests that fail the checks, and forwards those that are not for this node.
async fn authenticate(
    State(frontend): State<Arc<Frontend>>,
    request: Request,
    next: Next,
) -> Response {
    let headers = request.headers();
    let peer = request.extensions().get::<ConnectionInfo>().cloned();
    if let Err(denied) = auth::check_host_and_origin(&frontend.names, request.uri(), headers) {
        return denied.response(headers);
    }
    if auth::is_public(request.uri()) {
        return frontend.forward_request(request, peer.as_ref(), None).await;
    }

    let uid = peer.as_ref().and_then(|peer| peer.uid);
    let has_node_token = match (auth::token_of(headers), uid) {
        (Ok(text), _) => frontend.token.admits(text),
        (Err(_), Some(uid)) if !headers.contains_key(AUTHORIZATION) => {
            let key = users::Key::Uid(uid);
            let grpc = is_grpc(headers);
            return match name_of(&frontend.directory, &key, &frontend.directory.find(&key).await) {
                Ok(user) => frontend.forward_request(request, peer.as_ref(), Some(&user)).await,
                Err(refusal) => refused(&refusal, grpc),
            };
        }
        (Err(denied), _) => return denied.response(headers),
    };
    if !has_node_token {
        return frontend.forward_request(request, peer.as_ref(), None).await;
    }

    if let Some(peer) = peer {
        peer.set_authenticated();
    }
    frontend.admission.serve(&Account::DataDirectory, request, |request| next.run(request)).await
}

impl Frontend {
    async fn forward_request(
        &self,
        request: Request,
        peer: Option<&ConnectionInfo>,
        user: Option<&str>,
    ) -> Response {
        // Only a control node knows the owner of a token.
        let account = match (user, auth::token_of(request.headers())) {
            (Some(user), _) => Account::Owner(user.into()),
            (None, Ok(text)) if !auth::is_public(request.uri()) => {
                Account::Token(hex::encode(Sha256::digest(text)).into())
            }
            (None, _) => Account::Anonymous,
        };
        self.admission
            .serve(&account, request, |request| self.forward_admitted(request, peer, user))
            .await
    }

    async fn forward_admitted(
        &self,
        request: Request,
        peer: Option<&ConnectionInfo>,
        user: Option<&str>,
    ) -> Response {
        let grpc = is_grpc(request.headers());
        if let Some(why) = local::refuse_forwarding(request.method(), request.uri()) {
            return refused(&why, grpc);
        }

        // The control node verifies the token, and may take as long as its response does.
        let _remote_check = peer.map(ConnectionInfo::begin_remote_check);
        let (mut parts, body) = request.into_parts();
        remove_hop_by_hop(&mut parts.headers);
        forwarded::set_caller_address(&mut parts.headers, peer.and_then(|peer| peer.addr));
        forwarded::set_user(&mut parts.headers, user);
        let request = http::Request::from_parts(parts, Body::new(body));
        let mut answer = match self.handle.forward_request(request).await {
            Ok(answer) => answer,
            Err(refusal) => return refused(&refusal, grpc),
        };

        let is_authenticated = forwarded::take_authenticated(answer.headers_mut());
        if is_authenticated && let Some(peer) = peer {
            peer.set_authenticated();
        }
        // The server sets the version for the client's connection.
        *answer.version_mut() = Version::default();
        answer.map(axum::body::Body::new)
    }
}

/// Removes headers that must not be forwarded.
fn remove_hop_by_hop(headers: &mut HeaderMap) {
    headers.remove(HOST);
    for name in &HOP_BY_HOP {
        headers.remove(name);
    }
    // The one value that HTTP/2 allows, and gRPC requires.
    if headers.remove(TE).is_some_and(|te| te.as_bytes().eq_ignore_ascii_case(b"trailers")) {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hop_by_hop_headers_are_removed() {
        let mut headers = HeaderMap::new();
        let all = [
            ("host", "127.0.0.1:7400"),
            ("connection", "keep-alive"),
            ("transfer-encoding", "chunked"),
            ("te", "Trailers"),
            ("authorization", "Bearer x"),
        ];
        for (name, value) in all {
            headers.append(name, HeaderValue::from_static(value));
        }
        remove_hop_by_hop(&mut headers);
        let left: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
        assert_eq!((left.len(), &headers["te"]), (2, &HeaderValue::from_static("trailers")));
        assert!(left.contains(&"authorization"), "{left:?}");
        headers.insert(TE, HeaderValue::from_static("gzip"));
        remove_hop_by_hop(&mut headers);
        assert!(!headers.contains_key(TE));
    }
}
