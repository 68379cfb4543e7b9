//! The index page at `/`, and the response for unknown paths.
//!
//! REST and gRPC share one listener, so an unknown path is answered in the caller's protocol: with
//! a gRPC status for gRPC, otherwise with a problem document.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::StatusCode;

use crate::connection::protocol::is_grpc;
use crate::reply::problem::Problem;

const WELCOME: &str = concat!(
    "Windlass ",
    env!("CARGO_PKG_VERSION"),
    "

REST      /v1, with JSON; /v1/openapi.json describes every route
gRPC      windlass.v1.Windlass, with health and reflection
metrics   /metrics, for Prometheus
health    /healthz, /readyz, /leaderz
dashboard /ui/; `windlass ui` prints a link that logs you in
manual    `windlass help rest`, or docs/reference of the source

Every request needs the header `authorization: Bearer TOKEN`.
"
);

const WHERE: &str = "REST is under `/v1`, and `/v1/openapi.json` describes all routes; gRPC is `windlass.v1.Windlass`, with reflection; `windlass help rest` explains both";

/// The index page.
pub(super) async fn welcome() -> &'static str {
    WELCOME
}

/// The response for an unknown path.
pub(super) async fn no_route(request: Request) -> Problem {
    no_such_route(request.uri().path())
}

fn no_such_route(path: &str) -> Problem {
    let detail = format!("there is no route `{path}`");
    let problem = Problem::new(StatusCode::NOT_FOUND, "no-route", "there is no such route", detail);
    problem.hint(WHERE)
}

/// Passes gRPC requests on to the services, which report unknown methods themselves; any other
/// request has reached an unknown path.
pub(crate) async fn only_grpc(request: Request, next: Next) -> Response {
    if is_grpc(request.headers()) {
        next.run(request).await
    } else {
        no_such_route(request.uri().path()).into_response()
    }
}
