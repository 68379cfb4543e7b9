//! Compatibility with a node of an older version.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse;
use axum::routing::post;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use http_body_util::{BodyExt, Full};
use journal::raft::Transport;
use peer::simulated::{Connecting, Network, Stream};
use peer::{Dialer, JournalTransport, Roles, journal_number};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{TIMEOUT, World, node};

/// Plain TCP.
struct Plain;

impl Network for Plain {
    fn connect(&self, address: &str) -> Connecting {
        let address = address.to_owned();
        Box::pin(async move { Ok(Box::new(TcpStream::connect(address).await?) as Stream) })
    }
}

/// A gRPC response with a single field, whose value is `done`.
async fn done() -> impl IntoResponse {
    let status = HeaderMap::from_iter([("grpc-status".parse().unwrap(), HeaderValue::from(0))]);
    let body = Full::new(Bytes::from_static(b"\0\0\0\0\x06\x0a\x04done"));
    let body = body.with_trailers(std::future::ready(Some(Ok(status))));
    ([("content-type", "application/grpc")], Body::new(body))
}

#[tokio::test]
async fn falls_back_to_one_call_per_message() {
    let unknown = || async { [("content-type", "application/grpc"), ("grpc-status", "12")] };
    let router = Router::new().route("/windlass.peer.v1.Peer/Raft", post(done)).fallback(unknown);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let serving = tokio::spawn(axum::serve(listener, router).into_future());

    let dialer = Dialer::over(Arc::new(Plain), World::new().credentials(2, Roles::BOTH));
    dialer.set_address(node(1), &address);
    let carrier = JournalTransport::new(dialer);
    for _ in 0..2 {
        let answer = carrier.call(journal_number(node(1)), "vote for me".into(), TIMEOUT).await;
        assert_eq!(answer.unwrap(), "done");
    }
    serving.abort();
}
