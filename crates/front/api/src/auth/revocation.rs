//! Ends a call soon after its caller has lost the rights for it.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;
use http::HeaderMap;
use http_body::{Frame, SizeHint};
use node_services::Refused;

use super::caller::Caller;
use super::{Authenticator, Denied};
use crate::connection::protocol::is_grpc;
use crate::reply::refusal;
use crate::reply::response::refused;

/// How often the token of a running call is checked again.
const CHECK_INTERVAL_MS: u64 = 500;

/// Responds while the token is valid: a long call or stream ends soon after the token is revoked or
/// expires.
pub(super) async fn while_valid(
    auth: &Arc<Authenticator>,
    caller: Caller,
    request: Request,
    next: Next,
) -> Response {
    let headers = request.headers().clone();
    let grpc = is_grpc(&headers);
    // A person whose rights have changed may still have enough, so the client is told to retry.
    let retry = caller.person.is_some().then(|| Refused::unavailable("your rights have changed"));

    let response = tokio::select! {
        response = next.run(request) => response,
        () = revoked(auth.clone(), caller.clone()) => {
            return match retry {
                Some(retry) => refused(&retry, grpc),
                None => Denied::Token.response(&headers),
            };
        }
    };

    let status =
        grpc.then(|| retry.as_ref().map_or_else(|| Denied::Token.status(), refusal::status));
    let revoked = Box::pin(revoked(auth.clone(), caller));
    response.map(|body| Body::new(UntilRevoked { body, revoked, status, ended: false }))
}

/// Completes when the caller is no longer accepted.
async fn revoked(auth: Arc<Authenticator>, caller: Caller) {
    loop {
        // All calls check at the same moments, so that the node wakes once for them.
        let since_check_ms = system::now_ms() % CHECK_INTERVAL_MS;
        tokio::time::sleep(Duration::from_millis(CHECK_INTERVAL_MS - since_check_ms)).await;
        if !auth.still_accepts(&caller).await {
            return;
        }
    }
}

/// A response body that ends when the caller's token becomes invalid.
struct UntilRevoked {
    body: Body,
    revoked: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// What a gRPC caller is told then.
    status: Option<tonic::Status>,
    ended: bool,
}

impl HttpBody for UntilRevoked {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        if self.revoked.as_mut().poll(cx).is_ready() {
            self.ended = true;
            // A gRPC caller gets the reason in the trailers; any other learns it from its next
            // call.
            let mut trailers = HeaderMap::new();
            let has_status =
                self.status.as_ref().is_some_and(|status| status.add_header(&mut trailers).is_ok());
            return Poll::Ready(has_status.then(|| Ok(Frame::trailers(trailers))));
        }
        Pin::new(&mut self.body).poll_frame(cx)
    }

    /// A gRPC error has only headers, and clients in Go refuse it if an empty body follows.
    fn is_end_stream(&self) -> bool {
        self.ended || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
