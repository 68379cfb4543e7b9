//! The routes of REST and their middleware.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn, map_response};
use axum::response::Response;
use axum::routing::{any, get, post};
use http::header::X_CONTENT_TYPE_OPTIONS;
use http::{HeaderValue, StatusCode};
use model::Role;
use utoipa::Path as _;
use utoipa::openapi::HttpMethod;

use super::operations::{Operation, WithJson, WithOtherFormats};
use super::state::Rest;
use super::{fallback, hooks, negotiate, nodes, openapi, scripts, warnings};
use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::problem::Problem;

/// Paths about the node itself, in addition to [`DOWN`]: no other node can answer them.
const NODE_LOCAL: [&str; 5] = ["/v1/version", "/healthz", "/readyz", "/leaderz", "/metrics"];
/// The path that shuts the node down; sent to another node it would stop that one.
pub(crate) const DOWN: &str = "/v1/node/down";

/// Whether a request with this path is meant for this node only.
pub(crate) fn is_node_local(path: &str) -> bool {
    path == DOWN || NODE_LOCAL.contains(&path)
}

fn router_of(operations: Vec<Operation>) -> Router<Rest> {
    let mut router = Router::new();
    for Operation { methods, path, handler } in operations {
        let route = if methods == [HttpMethod::Get] { get(handler) } else { post(handler) };
        router = router.route(&path, route);
    }
    router
}

/// All routes.
pub(crate) fn router(service: Arc<Service>) -> Router {
    let rest = Rest { service, tick_requests: Arc::default() };
    let json_routes = router_of(WithJson::operations())
        .route(&openapi::__path_serve::path(), get(openapi::serve))
        .method_not_allowed_fallback(method_not_allowed)
        .layer(from_fn(negotiate::json));
    let mut other_routes = router_of(WithOtherFormats::operations());
    for (path, route) in scripts::routes() {
        other_routes = other_routes.route(path, route);
    }
    let other_routes = other_routes.method_not_allowed_fallback(method_not_allowed);

    json_routes
        .merge(other_routes)
        .layer(from_fn(warnings::add_headers))
        .layer(from_fn(refuse_members))
        .route("/v1", any(fallback::no_route))
        .route("/v1/{*rest}", any(fallback::no_route))
        .layer(map_response(nosniff))
        .merge(unversioned_routes())
        .with_state(rest)
}

/// The routes outside of `/v1`, for people, for monitoring and for the senders of webhooks.
fn unversioned_routes() -> Router<Rest> {
    Router::new()
        .route("/", get(fallback::welcome))
        .route("/hooks/{*job}", post(hooks::deliver))
        .route("/healthz", get(nodes::healthz))
        .route("/readyz", get(nodes::readyz))
        .route("/leaderz", get(nodes::leaderz))
        .method_not_allowed_fallback(method_not_allowed)
}

/// Every other token may see what a viewer sees, so routes that only read need no check of their own.
async fn refuse_members(request: Request, next: Next) -> Result<Response, Problem> {
    if let Ok(caller) = Caller::from_extensions(request.extensions())
        && caller.is_member
    {
        caller.require_role(Role::Viewer, "use REST")?;
    }
    Ok(next.run(request).await)
}

async fn method_not_allowed(request: Request) -> Problem {
    let method = request.method();
    let path = request.uri().path();
    let detail = format!(
        "`{path}` does not support {method}; the `Allow` header lists the supported methods"
    );
    let status = StatusCode::METHOD_NOT_ALLOWED;
    Problem::new(status, "method-not-allowed", "the route does not support this method", detail)
}

/// A browser must never interpret a task's output as a web page.
async fn nosniff(mut response: Response) -> Response {
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_operation_is_a_get_or_a_post() {
        for operation in WithJson::operations().iter().chain(&WithOtherFormats::operations()) {
            let is_routed = matches!(operation.methods[..], [HttpMethod::Get | HttpMethod::Post]);
            assert!(is_routed, "{}", operation.path);
        }
    }
}
