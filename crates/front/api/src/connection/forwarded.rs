//! Requests that worker-only nodes have forwarded to this one.
//!
//! The other node has checked Host and Origin, because only it knows its names; the token is
//! checked here. That a node of the cluster forwards a request gives the caller no rights, unless
//! a rule lets that node vouch for its users.

use std::net::SocketAddr;

use axum::Router;
use axum::response::Response;
use http::{Extensions, HeaderMap, HeaderName, HeaderValue};
use model::NodeId;
use node_services::api_proxy::{ApiHandler, ResponseFuture};
use tonic::body::Body;
use tower::ServiceExt;

/// The caller's address, as reported by the forwarding node.
const CALLER_ADDRESS: HeaderName = HeaderName::from_static("windlass-from");

/// The user at the socket of the forwarding node. Older workers pass this on from any caller, but only with a token.
const USER: HeaderName = HeaderName::from_static("windlass-user");

/// Marks the response to a request with a valid token, for the forwarding node alone.
const AUTHENTICATED: HeaderName = HeaderName::from_static("windlass-known");

/// The node that forwarded a request.
#[derive(Clone, Copy, Debug)]
struct ForwardedBy(NodeId);

/// Sets the caller's address before its request is forwarded; a value that the caller sent is
/// removed.
pub(crate) fn set_caller_address(headers: &mut HeaderMap, from: Option<SocketAddr>) {
    headers.remove(CALLER_ADDRESS);
    if let Some(from) = from.and_then(|from| HeaderValue::try_from(from.to_string()).ok()) {
        headers.insert(CALLER_ADDRESS, from);
    }
}

/// Names the user that this node vouches for; a name that the caller sent is removed.
pub(crate) fn set_user(headers: &mut HeaderMap, name: Option<&str>) {
    headers.remove(USER);
    headers
        .extend(name.and_then(|name| Some((USER, HeaderValue::from_bytes(name.as_bytes()).ok()?))));
}

/// The node that has forwarded a request, and the user that it vouches for.
pub(crate) fn user<'a>(
    extensions: &Extensions,
    headers: &'a HeaderMap,
) -> Option<(NodeId, &'a str)> {
    let ForwardedBy(node) = extensions.get()?;
    Some((*node, std::str::from_utf8(headers.get(USER)?.as_bytes()).ok()?))
}

/// The caller's address of a forwarded request; `None` for a direct one.
pub(crate) fn address(extensions: &Extensions, headers: &HeaderMap) -> Option<String> {
    let ForwardedBy(node) = extensions.get::<ForwardedBy>()?;
    let from = headers.get(CALLER_ADDRESS).and_then(|from| from.to_str().ok());
    let from = from.and_then(|from| from.parse::<SocketAddr>().ok());
    let from = from.map(|from| format!("{from} "));
    Some(format!("{}through node {node}", from.unwrap_or_default()))
}

/// Tells the forwarding node that the token is valid.
pub(crate) fn mark_authenticated(was_forwarded: bool, answer: &mut Response) {
    if was_forwarded {
        answer.headers_mut().insert(AUTHENTICATED, HeaderValue::from_static("true"));
    }
}

/// Whether a request was forwarded.
pub(crate) fn is_forwarded(extensions: &Extensions) -> bool {
    extensions.get::<ForwardedBy>().is_some()
}

/// Removes the mark for a valid token from a response, and returns whether it was there.
pub(crate) fn take_authenticated(headers: &mut HeaderMap) -> bool {
    headers.remove(AUTHENTICATED).is_some()
}

/// Handles forwarded requests with these routes, which have their own authentication.
pub(crate) struct RouterHandler(pub(crate) Router);

impl ApiHandler for RouterHandler {
    fn answer(&self, from: NodeId, request: http::Request<Body>) -> ResponseFuture<'_> {
        let mut request = request.map(axum::body::Body::new);
        request.extensions_mut().insert(ForwardedBy(from));
        let routes = self.0.clone();
        Box::pin(async move {
            match routes.oneshot(request).await {
                Ok(answer) => answer.map(Body::new),
                Err(never) => match never {},
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_callers_own_address_header_is_replaced() {
        let mut headers = HeaderMap::new();
        headers.append(CALLER_ADDRESS, HeaderValue::from_static("10.9.9.9:1"));
        headers.append(CALLER_ADDRESS, HeaderValue::from_static("somebody"));
        set_caller_address(&mut headers, Some("127.0.0.1:5".parse().unwrap()));
        assert_eq!(headers.get_all(CALLER_ADDRESS).iter().collect::<Vec<_>>(), ["127.0.0.1:5"]);
        let mut extensions = Extensions::new();
        assert_eq!(address(&extensions, &headers), None, "for a direct request");
        extensions.insert(ForwardedBy(NodeId::from_bytes(&[0; 16]).unwrap()));
        let node = "through node 00000000-0000-0000-0000-000000000000";
        assert_eq!(address(&extensions, &headers), Some(format!("127.0.0.1:5 {node}")));
        headers.insert(CALLER_ADDRESS, HeaderValue::from_static("x"));
        assert_eq!(address(&extensions, &headers).as_deref(), Some(node));
        set_caller_address(&mut headers, None);
        assert!(headers.is_empty());
    }
}
