//! The only routes for a caller who is narrowed to some jobs. Any other one refuses them, also one that is added later.

use axum::extract::{MatchedPath, Request};
use http::Method;
use node_services::Refused;

use super::caller::Caller;

const GRPC: [&str; 21] = [
    "Windlass/Submit",
    "Windlass/Run",
    "Windlass/Cancel",
    "Windlass/ListRuns",
    "Windlass/GetRun",
    "Windlass/GetGraph",
    "Windlass/ListElements",
    "Windlass/Wait",
    "Windlass/Logs",
    "Windlass/Why",
    "Windlass/Events",
    "Windlass/GetServer",
    // For the addresses of the other nodes.
    "Windlass/GetCluster",
    "Jobs/ListJobs",
    "Jobs/GetJob",
    "Files/ListArtifacts",
    "Files/ReadArtifacts",
    "Logins/CreateTicket",
    "Logins/Logout",
    "Access/WhoAmI",
    // For the steps of a job of `sbatch`. No such token has the right to `exec` itself.
    "Exec/Exec",
];

const GET: [&str; 31] = [
    "/v1/runs",
    "/v1/runs/{id}",
    "/v1/runs/{id}/actions",
    "/v1/runs/{id}/elements",
    "/v1/runs/{id}/tasks",
    "/v1/runs/{id}/tasks/{task}/elements/{index}",
    "/v1/runs/{id}/tasks/{task}/map",
    "/v1/runs/{id}/graph",
    "/v1/runs/{id}/timeline",
    "/v1/runs/{id}/reruns",
    "/v1/runs/{id}/results",
    "/v1/runs/{id}/artifacts",
    "/v1/runs/{id}/artifacts/file",
    "/v1/runs/{id}/wait",
    "/v1/runs/{id}/why",
    "/v1/runs/{id}/output",
    "/v1/runs/{id}/output/end",
    "/v1/runs/{id}/events",
    "/v1/events",
    "/v1/changes",
    "/v1/origins",
    "/v1/jobs",
    "/v1/jobs/{job}",
    "/v1/grid",
    "/v1/latest-runs",
    "/v1/cluster",
    "/v1/cluster/members",
    "/v1/version",
    "/v1/whoami",
    "/v1/openapi.json",
    "/healthz",
];

const POST: [&str; 5] =
    ["/v1/jobs/{job}/runs", "/v1/runs/{id}/cancel", "/v1/tickets", "/v1/logins", "/v1/logout"];

/// Denies such a caller all other routes.
pub(super) fn check(caller: &Caller, request: &Request) -> Result<(), Refused> {
    if !caller.narrowing.is_only_jobs {
        return Ok(());
    }
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let is_listed = match request.uri().path().strip_prefix("/windlass.v1.") {
        Some(call) => GRPC.contains(&call),
        None if request.method() == Method::POST => POST.contains(&route),
        None => GET.contains(&route),
    };
    if is_listed { Ok(()) } else { Err(caller.only_its_jobs()) }
}
