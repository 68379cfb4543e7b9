//! Hints that a client can send with any request: to accept a slightly stale response, or to be
//! redirected to the leader instead of being forwarded.
//!
//! ```text
//!  windlass-stale: true      answered from this node's state; `windlass-age-ms` is its maximum age
//!  windlass-redirect: true   REST only: 307, or 302 for GET, to the leader's API if it is reachable
//! ```
//!
//! A node can be configured to redirect clients that do not ask for it; `false` then asks for a
//! response. A request about the node itself must never be redirected: `down` would stop the wrong
//! node.

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::header::LOCATION;
use http::{HeaderName, HeaderValue, Method, StatusCode, Uri};
use node_services::Handle;
use tower::ServiceExt;

use crate::auth::caller::Caller;
use crate::auth::credential::Credential;
use crate::connection::protocol::is_grpc;
use crate::rest::is_node_local;

const STALE: HeaderName = HeaderName::from_static("windlass-stale");
const AGE: HeaderName = HeaderName::from_static("windlass-age-ms");
const REDIRECT: HeaderName = HeaderName::from_static("windlass-redirect");

/// What the middleware needs.
#[derive(Clone)]
pub(crate) struct Hints {
    pub(crate) handle: Handle,
    /// The same routes, answered without asking the leader.
    pub(crate) stale: Router,
    /// Whether to redirect requests without a hint.
    pub(crate) redirects: bool,
}

/// Handles a request according to its hints.
pub(crate) async fn apply(State(hints): State<Hints>, request: Request, next: Next) -> Response {
    if wants_redirect(&request, hints.redirects) {
        let leader = hints.handle.cluster().leader_api_address();
        if let Some((status, location)) =
            leader.and_then(|api| redirect(&api, request.method(), request.uri()))
        {
            return (status, [(LOCATION, location)]).into_response();
        }
    }
    if !is_set(&request, &STALE) {
        return next.run(request).await;
    }
    let age_ms = hints.handle.state().age().as_millis() as u64;
    let mut response = match hints.stale.oneshot(request).await {
        Ok(response) => response.map(Body::new),
        Err(never) => match never {},
    };
    response.headers_mut().insert(AGE, HeaderValue::from(age_ms));
    response
}

/// Whether to redirect a request to the leader; `by_default` applies if the request has no hint.
fn wants_redirect(request: &Request, by_default: bool) -> bool {
    let path = request.uri().path();
    let may_be = path.starts_with("/v1/") && !is_node_local(path);
    let wanted = match request.headers().get(&REDIRECT) {
        Some(value) => value == "true",
        // A client that accepts stale responses wants this node, and a data directory's token is
        // valid at no other.
        None => by_default && !is_set(request, &STALE) && has_made_token(request),
    };
    may_be && wanted && !is_grpc(request.headers())
}

fn has_made_token(request: &Request) -> bool {
    let is_valid_elsewhere = |caller: &Caller| {
        caller.token.is_some() && !matches!(caller.credential, Credential::User { .. })
    };
    request.extensions().get().is_some_and(is_valid_elsewhere)
}

fn is_set(request: &Request, hint: &HeaderName) -> bool {
    request.headers().get(hint).is_some_and(|value| value == "true")
}

/// The status and the location of a redirect to the leader. An API that others can reach always
/// uses TLS.
fn redirect(api: &str, method: &Method, uri: &Uri) -> Option<(StatusCode, HeaderValue)> {
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let location = HeaderValue::try_from(format!("https://{api}{path}")).ok()?;
    let status = match *method {
        Method::GET | Method::HEAD => StatusCode::FOUND,
        _ => StatusCode::TEMPORARY_REDIRECT,
    };
    Some((status, location))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_follow_hints_and_the_default() {
        let check = |path: &str, headers: &[(&'static str, &'static str)], by_itself, anyway| {
            let mut request = Request::get(path);
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            let mut request = request.body(Body::empty()).unwrap();
            assert!(
                !wants_redirect(&request, true) || by_itself,
                "{path}: the directory token is never redirected by default"
            );
            let made = Caller { token: Some("id".to_owned()), ..Caller::default() };
            request.extensions_mut().insert(made);
            assert_eq!(wants_redirect(&request, false), by_itself, "{path} {headers:?}");
            assert_eq!(wants_redirect(&request, true), anyway, "{path} {headers:?}");
        };
        check("/v1/runs", &[], false, true);
        check("/v1/runs", &[("windlass-redirect", "true")], true, true);
        check("/v1/runs", &[("windlass-redirect", "false")], false, false);
        check("/v1/runs", &[("windlass-stale", "true")], false, false);
        check("/v1/runs", &[("content-type", "application/grpc")], false, false);
        for own in ["/v1/node/down", "/v1/version", "/metrics", "/healthz", "/readyz", "/"] {
            check(own, &[("windlass-redirect", "true")], false, false);
        }
    }

    #[test]
    fn a_redirect_leads_to_the_same_path_at_the_leader() {
        let uri: Uri = "/v1/runs?limit=3".parse().unwrap();
        let found = |method| redirect("alpha.lan:7400", &method, &uri).unwrap();
        let location = HeaderValue::from_static("https://alpha.lan:7400/v1/runs?limit=3");
        assert_eq!(found(Method::GET), (StatusCode::FOUND, location.clone()));
        assert_eq!(found(Method::POST), (StatusCode::TEMPORARY_REDIRECT, location));
        assert!(redirect("alpha\n:7400", &Method::GET, &uri).is_none());
    }
}
