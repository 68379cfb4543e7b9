//! The routes of REST and their middleware.

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::extract::Request;
use axum::middleware::{Next, from_fn, map_response};
use axum::response::Response;
use axum::routing::{MethodRouter, any, get, post};
use http::header::X_CONTENT_TYPE_OPTIONS;
use http::{HeaderValue, StatusCode};
use model::Role;

use super::state::Rest;
use super::{
    access, alerts, audit, elements, events, fallback, files, graph, hold, hooks, job_file, jobs,
    lists, locks, logins, members, moves, negotiate, nodes, openapi, output, pools, port, runs,
    schedules, scripts, secrets, security, sharing, signals, submit, summary, triggers, warnings,
};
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

/// The routes that respond with JSON.
fn json_routes() -> impl Iterator<Item = (&'static str, MethodRouter<Rest>)> {
    routes_of_work().into_iter().chain(routes_of_the_cluster()).chain(summaries())
}

fn routes_of_work() -> Vec<(&'static str, MethodRouter<Rest>)> {
    vec![
        ("/v1/runs", get(runs::list).post(submit::submit)),
        ("/v1/runs/purge", post(submit::purge)),
        ("/v1/runs/{id}", get(runs::get)),
        ("/v1/elements", get(elements::find)),
        ("/v1/runs/{id}/elements", get(elements::list)),
        ("/v1/runs/{id}/tasks", get(elements::tasks)),
        ("/v1/runs/{id}/tasks/{task}/elements/{index}", get(elements::get)),
        ("/v1/runs/{id}/graph", get(graph::get)),
        ("/v1/runs/{id}/artifacts", get(files::list)),
        ("/v1/runs/{id}/approve", post(graph::approve)),
        ("/v1/runs/{id}/cancel", post(submit::cancel)),
        ("/v1/runs/{id}/move", post(moves::move_elements)),
        ("/v1/runs/{id}/signal", post(signals::signal)),
        ("/v1/runs/{id}/requeue", post(signals::requeue)),
        ("/v1/runs/{id}/hold", post(hold::hold)),
        ("/v1/runs/{id}/release", post(hold::release)),
        ("/v1/runs/{id}/priority", post(hold::set_priority)),
        ("/v1/runs/{id}/timeout", post(hold::set_timeout)),
        ("/v1/runs/{id}/rerun", post(submit::rerun)),
        ("/v1/runs/{id}/wait", get(runs::wait)),
        ("/v1/runs/{id}/why", get(events::why)),
        ("/v1/plan", post(job_file::plan)),
        ("/v1/jobs", get(jobs::list).post(jobs::apply)),
        ("/v1/jobs/{job}", get(jobs::get)),
        ("/v1/jobs/{job}/runs", post(jobs::start)),
        ("/v1/jobs/{job}/remove", post(jobs::remove)),
        ("/v1/schedules", get(schedules::list)),
        ("/v1/schedules/{schedule}", get(schedules::get)),
        ("/v1/schedules/{schedule}/ticks", get(schedules::ticks)),
        ("/v1/schedules/{schedule}/pause", post(schedules::pause)),
        ("/v1/schedules/{schedule}/resume", post(schedules::resume)),
        ("/v1/schedules/{schedule}/run", post(schedules::run)),
        ("/v1/schedules/{schedule}/backfill", post(schedules::backfill)),
        ("/v1/schedules/{schedule}/states", get(schedules::states)),
        ("/v1/schedules/{schedule}/mark", post(schedules::mark)),
        ("/v1/triggers", get(triggers::list)),
        ("/v1/triggers/{job}", get(triggers::get)),
        ("/v1/triggers/{job}/pause", post(triggers::pause)),
        ("/v1/triggers/{job}/resume", post(triggers::resume)),
        ("/v1/triggers/{job}/forget", post(triggers::forget)),
        ("/v1/alerts", get(alerts::list)),
        ("/v1/alerts/test", post(alerts::test)),
        ("/v1/receivers", get(alerts::settings)),
        ("/v1/receivers/{receiver}", post(alerts::set_receiver)),
        ("/v1/receivers/{receiver}/remove", post(alerts::remove_receiver)),
        ("/v1/mail-server", post(alerts::set_mail_server)),
        ("/v1/secrets", get(secrets::list)),
        ("/v1/secrets/{secret}", post(secrets::set)),
        ("/v1/secrets/{secret}/remove", post(secrets::remove)),
        ("/v1/locks", get(locks::list)),
        ("/v1/locks/{lock}", post(locks::set)),
        ("/v1/lists", post(lists::upload)),
        ("/v1/files", post(files::upload).layer(DefaultBodyLimit::max(files::FORM_BYTES_MAX))),
    ]
}

fn summaries() -> Vec<(&'static str, MethodRouter<Rest>)> {
    vec![
        ("/v1/runs/{id}/tasks/{task}/map", get(summary::run::map)),
        ("/v1/runs/{id}/timeline", get(summary::run::timeline)),
        ("/v1/runs/{id}/reruns", get(summary::run::reruns)),
        ("/v1/runs/{id}/output/end", get(summary::run::output_end)),
        ("/v1/origins", get(summary::run::origins)),
        ("/v1/overview", get(summary::cluster::overview)),
        ("/v1/queue", get(summary::cluster::queue)),
        ("/v1/search", get(summary::cluster::search)),
        ("/v1/usage/series", get(summary::cluster::usage)),
        ("/v1/grid", get(summary::job::grid)),
        ("/v1/latest-runs", get(summary::job::latest)),
        ("/v1/changed-files", get(summary::job::changed_files)),
        ("/v1/preview", get(summary::preview::get)),
    ]
}

fn routes_of_the_cluster() -> Vec<(&'static str, MethodRouter<Rest>)> {
    vec![
        ("/v1/nodes", get(nodes::list).post(nodes::add)),
        ("/v1/nodes/{node}", get(nodes::get)),
        ("/v1/nodes/{node}/elements", get(nodes::elements)),
        ("/v1/nodes/{node}/drain", post(nodes::drain)),
        ("/v1/nodes/{node}/resume", post(nodes::resume)),
        ("/v1/nodes/{node}/remove", post(nodes::remove)),
        ("/v1/pools", get(pools::list).post(pools::add)),
        ("/v1/pools/{pool}/remove", post(pools::remove)),
        ("/v1/shares", get(sharing::shares).post(sharing::set_shares)),
        ("/v1/quotas", get(sharing::quotas).post(sharing::set_quota)),
        ("/v1/usage", get(sharing::usage)),
        (DOWN, post(nodes::down)),
        ("/v1/tokens", get(security::list).post(security::create)),
        ("/v1/tokens/{token}/revoke", post(security::revoke)),
        ("/v1/tokens/{token}/rotate", post(security::rotate)),
        ("/v1/access", get(access::get)),
        ("/v1/access/rules", post(access::change_rule)),
        ("/v1/access/provider", post(access::set_provider)),
        ("/v1/sign-on", get(logins::sign_on)),
        ("/v1/sign-on/begin", post(logins::begin)),
        ("/v1/sign-on/finish", post(logins::finish)),
        ("/v1/logout", post(logins::log_out)),
        ("/v1/whoami", get(access::whoami)),
        ("/v1/tickets", post(logins::create_ticket)),
        (crate::auth::logins::PATH, post(logins::create)),
        ("/v1/audit", get(audit::list)),
        ("/v1/cluster", get(nodes::cluster)),
        ("/v1/cluster/members", get(members::list)),
        ("/v1/cluster/diagnosis", get(members::diagnose)),
        ("/v1/cluster/join-tokens", post(members::create_token)),
        ("/v1/cluster/outlast", get(members::outlast).post(members::set_outlast)),
        ("/v1/cluster/confirm-off", post(members::confirm_off)),
        ("/v1/cluster/reset-time", post(members::reset_time)),
        ("/v1/cluster/verify", post(members::verify)),
        ("/v1/cluster/ca", get(nodes::authority)),
        ("/v1/version", get(nodes::version)),
        ("/v1/openapi.json", get(openapi::serve)),
    ]
}

/// The routes with other response formats.
fn other_routes() -> [(&'static str, MethodRouter<Rest>); 8] {
    [
        ("/v1/runs/{id}/output", get(output::read)),
        ("/v1/runs/{id}/artifacts/file", get(files::download)),
        ("/v1/runs/{id}/forward", post(port::forward)),
        ("/v1/runs/{id}/events", get(events::watch_run)),
        ("/v1/events", get(events::watch_events)),
        ("/v1/changes", get(summary::changes::watch)),
        ("/v1/audit/events", get(audit::follow)),
        ("/v1/cluster/snapshot", get(nodes::snapshot)),
    ]
}

/// All routes.
pub(crate) fn router(service: Arc<Service>) -> Router {
    let rest = Rest { service };
    let add = |router: Router<Rest>, (path, method)| router.route(path, method);
    let json_routes = json_routes().fold(Router::new(), add);
    let json_routes =
        json_routes.method_not_allowed_fallback(method_not_allowed).layer(from_fn(negotiate::json));
    let other_routes = other_routes().into_iter().chain(scripts::routes()).fold(Router::new(), add);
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
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_description_has_exactly_the_existing_routes() {
        let routes: BTreeSet<_> =
            json_routes().chain(other_routes()).map(|(path, _)| path).collect();
        let described = super::super::openapi();
        let described: BTreeSet<_> = described.paths.paths.keys().map(String::as_str).collect();
        assert_eq!(routes, described);
    }
}
