//! What a worker-only node answers itself, to callers with its own token.

use axum::extract::{Request, State};
use axum::middleware::from_fn;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::{Method, StatusCode, Uri};
use json::{Down, GoingDown};
use model::Hinted;
use node_services::doctor::examine_worker;
use node_services::{Refused, WorkerHandle};
use proto::api::{
    DiagnoseRequest, Diagnosis, DownEvent, DownRequest, GetServerRequest, GetServerResponse,
};
use tonic::server::Grpc;
use tonic_prost::ProstCodec;

use crate::auth::caller::Caller;
use crate::connection::protocol::is_grpc;
use crate::grpc::shutdown_progress::shutdown_progress;
use crate::reply::problem::Problem;
use crate::reply::refusal;
use crate::reply::response::refused;
use crate::reply::streams::stream_response;
use crate::rest::{self, RestBody};

const GET_SERVER: &str = "/windlass.v1.Windlass/GetServer";
const DIAGNOSE: &str = "/windlass.v1.Windlass/Diagnose";
const DOWN: &str = "/windlass.v1.Windlass/Down";

/// Why a request with another token must not be forwarded; `None` if it may be.
pub(super) fn refuse_forwarding(method: &Method, uri: &Uri) -> Option<Refused> {
    let path = uri.path();
    let why = match () {
        // Forwarded, it would shut down a control node instead.
        () if path == DOWN || path == rest::DOWN => Hinted::new(
            "a worker-only node can be shut down with its own token only",
            "on its machine give `--token-file DATA_DIR/token`; from elsewhere `windlass node drain` empties it",
        ),
        () if rest::is_node_local(path) => Hinted::new(
            "a worker-only node reports about itself only with its own token",
            "give `--token-file DATA_DIR/token`, or ask a control node, which has metrics of all nodes",
        ),
        () if method == Method::CONNECT || !path.starts_with('/') => {
            "the request has no valid path".into()
        }
        () => return None,
    };
    Some(Refused::forbidden(why))
}

pub(super) fn router(handle: WorkerHandle) -> Router {
    Router::new()
        .route(GET_SERVER, post(get_server))
        .route(DIAGNOSE, post(diagnose))
        .route(DOWN, post(down))
        .route(rest::DOWN, post(rest_down))
        .route("/v1/version", get(rest::version))
        .route("/healthz", get(rest::healthz))
        .route("/readyz", get(readyz))
        .route(
            "/leaderz",
            get(async || Problem::from(crate::calls::cluster::health::does_not_lead())),
        )
        .fallback(refuse_cluster_call)
        .layer(from_fn(rest::add_warning_headers))
        .with_state(handle)
}

async fn get_server(State(handle): State<WorkerHandle>, request: Request) -> Response {
    let codec = ProstCodec::<GetServerResponse, GetServerRequest>::default();
    let service = tower::service_fn(move |_: tonic::Request<GetServerRequest>| {
        std::future::ready(Ok::<_, tonic::Status>(tonic::Response::new(server(&handle))))
    });
    Grpc::new(codec).unary(service, request).await.map(axum::body::Body::new)
}

/// A worker does not know how many tasks are queued, nor who votes.
fn server(handle: &WorkerHandle) -> GetServerResponse {
    let info = handle.info();
    GetServerResponse {
        version: info.version.clone(),
        cluster_id: info.cluster.to_string(),
        incarnation: u32::from(info.incarnation),
        node_id: info.node.to_string(),
        node_name: info.name.clone(),
        pid: std::process::id(),
        tasks_running: handle.running(),
        level: info.level,
        ..GetServerResponse::default()
    }
}

async fn diagnose(State(handle): State<WorkerHandle>, request: Request) -> Response {
    let condition = handle.condition();
    let diagnosis = examine_worker(handle.info(), handle.is_registered(), &condition).await;
    let codec = ProstCodec::<Diagnosis, DiagnoseRequest>::default();
    let service = tower::service_fn(move |request: tonic::Request<DiagnoseRequest>| {
        let mut diagnosis = diagnosis.clone();
        if !request.get_ref().details {
            diagnosis.remove_details();
        }
        std::future::ready(Ok::<_, tonic::Status>(tonic::Response::new(diagnosis)))
    });
    Grpc::new(codec).unary(service, request).await.map(axum::body::Body::new)
}

async fn down(State(handle): State<WorkerHandle>, request: Request) -> Response {
    let codec = ProstCodec::<DownEvent, DownRequest>::default();
    let service = tower::service_fn(move |request: tonic::Request<DownRequest>| {
        let DownRequest { reason, actor } = request.into_inner();
        let started = shut_down(&handle, reason, &actor);
        let handle = handle.clone();
        std::future::ready(match started {
            Err(refusal) => Err(refusal::status(&refusal)),
            Ok(running) => Ok(stream_response(move |responses| {
                let stopped = handle.clone();
                let stopped = async move { stopped.stopped().await };
                shutdown_progress(move || handle.running(), stopped, running, responses)
            })),
        })
    });
    Grpc::new(codec).server_streaming(service, request).await.map(axum::body::Body::new)
}

async fn rest_down(
    State(handle): State<WorkerHandle>,
    body: RestBody<Down>,
) -> Result<(StatusCode, Json<GoingDown>), Problem> {
    let Down { reason, actor } = body.validated()?;
    let reason = reason.unwrap_or_default();
    let actor = actor.unwrap_or_default();
    let tasks_left = shut_down(&handle, reason, &actor)?;
    Ok((StatusCode::ACCEPTED, Json(GoingDown { tasks_left })))
}

/// Tells the node to shut down; returns how many tasks are still running.
fn shut_down(handle: &WorkerHandle, reason: String, actor: &str) -> Result<u64, Refused> {
    let cause = Caller::from_data_directory().cause(actor, reason)?;
    // Count before shutting down, because short tasks may end right away.
    let running = handle.running();
    handle.down(&cause)?;
    Ok(running)
}

/// Whether the node can be given tasks.
async fn readyz(State(handle): State<WorkerHandle>) -> Result<&'static str, Problem> {
    if handle.is_registered() {
        Ok("ready\n")
    } else {
        Err(Refused::unavailable("no leader has registered this node").into())
    }
}

async fn refuse_cluster_call(request: Request) -> Response {
    let why = Hinted::new(
        "this node is only a worker, and its own token is valid only for local commands: `windlass down`, `windlass version`",
        "make a token for the cluster at a control node, `windlass token create NAME`, and give it with `--token-file FILE` or WINDLASS_TOKEN",
    );
    refused(&Refused::forbidden(why), is_grpc(request.headers())).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_about_the_node_are_not_forwarded() {
        let refuse_forwarding =
            |method, uri: &str| refuse_forwarding(&method, &uri.parse().unwrap()).is_some();
        for path in [DOWN, rest::DOWN, "/v1/node/down?x=1", "/metrics", "/readyz"] {
            assert!(refuse_forwarding(Method::POST, path), "{path}");
        }
        for none in ["127.0.0.1:7400", "*"] {
            assert!(
                refuse_forwarding(Method::CONNECT, none)
                    && refuse_forwarding(Method::OPTIONS, none),
                "{none}"
            );
        }
        for of_the_cluster in ["/v1/runs", GET_SERVER, "/windlass.v1.Windlass/Run"] {
            assert!(!refuse_forwarding(Method::POST, of_the_cluster), "{of_the_cluster}");
        }
    }
}
