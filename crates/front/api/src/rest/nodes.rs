//! Nodes and the cluster, and the health of this node.

use std::convert::Infallible;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use futures::stream::unfold;
use http::header::CONTENT_TYPE;
use http::{Extensions, HeaderMap, StatusCode};
use json::{
    ChangeRequest, Cluster, ClusterAuthority, Down, Drain, GoingDown, Node, NodeDetail, Nodes,
    PlanDrain, Remove, Removed, Resume, Resumed, Version,
};
use proto::api::{self, GetNodeRequest};
use serde::Deserialize;
use utoipa::IntoParams;

use super::negotiate::{BYTES, choose};
use super::request::{Body, Params};
use super::state::Rest;
use super::warnings::warn;
use crate::auth::caller::Caller;
use crate::calls::cluster::health;
use crate::reply::problem::Problem;

/// List the nodes
#[utoipa::path(get, path = "/v1/nodes", tag = "nodes", operation_id = "list_nodes",
    responses((status = 200, description = "All nodes", body = Nodes)))]
pub(super) async fn list(State(rest): State<Rest>, caller: Caller) -> Result<Json<Nodes>, Problem> {
    let answer = rest.service.list_nodes(&caller).await?;
    Ok(Json(Nodes::from(&answer)))
}

/// Show a node
#[utoipa::path(get, path = "/v1/nodes/{node}", tag = "nodes", operation_id = "get_node",
    params(("node" = String, Path, description = "A node's id or name")),
    responses((status = 200, description = "The node", body = Node)))]
pub(super) async fn get(
    State(rest): State<Rest>,
    caller: Caller,
    Path(id): Path<String>,
) -> Result<Json<Node>, Problem> {
    Ok(Json(Node::from(&rest.service.get_node(&caller, GetNodeRequest { id }).await?)))
}

/// List the elements on a node
///
/// In the order of their placement, at most 100. For a node that is being drained, they are what it
/// is still waiting for.
#[utoipa::path(get, path = "/v1/nodes/{node}/elements", tag = "nodes",
    operation_id = "list_node_elements",
    params(("node" = String, Path, description = "A node's id or name")),
    responses((status = 200, description = "The node and its elements", body = NodeDetail)))]
pub(super) async fn elements(
    State(rest): State<Rest>,
    caller: Caller,
    Path(id): Path<String>,
) -> Result<Json<NodeDetail>, Problem> {
    Ok(Json(NodeDetail::from(&rest.service.get_node(&caller, GetNodeRequest { id }).await?)))
}

/// Drain a node
///
/// Nothing more is placed on it. Running tasks may continue for some time; then they are stopped
/// and wait for another node, which does not count as a failure. Requires the role operator.
#[utoipa::path(post, path = "/v1/nodes/{node}/drain", tag = "nodes", operation_id = "drain_node",
    params(("node" = String, Path, description = "A node's id or name")),
    request_body = Drain,
    responses((status = 200, description = "The node", body = Node)))]
pub(super) async fn drain(
    State(rest): State<Rest>,
    caller: Caller,
    Path(id): Path<String>,
    body: Body<Drain>,
) -> Result<Json<Node>, Problem> {
    let Drain { wait_ms, reason, actor } = body.validated()?;
    let request = api::DrainNodeRequest {
        id,
        wait_ms,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json(Node::from(&rest.service.drain_node(&caller, request).await?)))
}

/// Plan a drain of a node
///
/// Until it begins, the node takes only tasks that end before. It replaces a drain that is planned
/// already, and resuming the node cancels it. Requires the role operator.
#[utoipa::path(post, path = "/v1/nodes/{node}/plan-drain", tag = "nodes", operation_id = "plan_drain",
    params(("node" = String, Path, description = "A node's id or name")),
    request_body = PlanDrain,
    responses((status = 200, description = "The node", body = Node)))]
pub(super) async fn plan_drain(
    State(rest): State<Rest>,
    caller: Caller,
    Path(id): Path<String>,
    body: Body<PlanDrain>,
) -> Result<Json<Node>, Problem> {
    let PlanDrain { at, delay_ms, wait_ms, reason, actor } = body.validated()?;
    let request = api::PlanDrainRequest {
        id,
        at_ms: at.map_or(0, |at| at.0),
        delay_ms: delay_ms.unwrap_or_default(),
        wait_ms,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json(Node::from(&rest.service.plan_drain(&caller, request).await?)))
}

/// Drain one GPU of a node
///
/// No further task gets it, and those that have it continue. Requires the role operator.
#[utoipa::path(post, path = "/v1/nodes/{node}/gpus/{gpu}/drain", tag = "nodes", operation_id = "drain_gpu",
    params(("node" = String, Path, description = "A node's id or name"),
        ("gpu" = u32, Path, description = "The number of the GPU")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The node", body = Node)))]
pub(super) async fn drain_gpu(
    State(rest): State<Rest>,
    caller: Caller,
    Path(path): Path<(String, String)>,
    body: Body<ChangeRequest>,
) -> Result<Json<Node>, Problem> {
    let request = gpu_request(path, body.validated()?)?;
    Ok(Json(Node::from(&rest.service.drain_gpu(&caller, request).await?)))
}

/// Return a drained GPU to service
///
/// Requires the role operator.
#[utoipa::path(post, path = "/v1/nodes/{node}/gpus/{gpu}/resume", tag = "nodes", operation_id = "resume_gpu",
    params(("node" = String, Path, description = "A node's id or name"),
        ("gpu" = u32, Path, description = "The number of the GPU")),
    request_body = ChangeRequest,
    responses((status = 200, description = "The node", body = Node)))]
pub(super) async fn resume_gpu(
    State(rest): State<Rest>,
    caller: Caller,
    Path(path): Path<(String, String)>,
    body: Body<ChangeRequest>,
) -> Result<Json<Node>, Problem> {
    let request = api::DrainGpuRequest { resume: true, ..gpu_request(path, body.validated()?)? };
    Ok(Json(Node::from(&rest.service.drain_gpu(&caller, request).await?)))
}

fn gpu_request(
    path: (String, String),
    change: ChangeRequest,
) -> Result<api::DrainGpuRequest, Problem> {
    let (id, gpu) = path;
    let gpu = gpu.parse().map_err(|_| crate::reply::refusal::invalid("gpu: must be a number"))?;
    let (reason, actor) = change.into_parts();
    Ok(api::DrainGpuRequest { id, gpu, resume: false, reason, actor })
}

/// Add a processor or an ECS cluster as a node
///
/// It has to answer. Requires the role admin.
#[utoipa::path(post, path = "/v1/nodes", tag = "nodes", operation_id = "add_node",
    request_body = json::AddNode,
    responses((status = 201, description = "The node", body = Node),
        (status = 409, description = "Another node has that name", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn add(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<json::AddNode>,
) -> Result<(StatusCode, Json<Node>), Problem> {
    let node = rest.service.add_processor(&caller, body.validated()?.into()).await?;
    Ok((StatusCode::CREATED, Json(Node::from(&node))))
}

/// Return a node to service
///
/// It also cancels a planned drain. Tasks that are already being stopped will still be stopped. Requires the role operator.
#[utoipa::path(post, path = "/v1/nodes/{node}/resume", tag = "nodes", operation_id = "resume_node",
    params(("node" = String, Path, description = "A node's id or name")),
    request_body = Resume,
    responses((status = 200, description = "The node", body = Resumed),
        (status = 409, description = "A pool is ending its machine", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn resume(
    State(rest): State<Rest>,
    caller: Caller,
    Path(id): Path<String>,
    body: Body<Resume>,
) -> Result<Json<Resumed>, Problem> {
    let Resume { reason, actor } = body.validated()?;
    let request = api::ResumeNodeRequest {
        id,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json(Resumed::from(&rest.service.resume_node(&caller, request).await?)))
}

/// Remove a node
///
/// Without `force`, this is refused if the node is connected, if its lease has not expired, or if
/// something is placed on it. With `force`, a worker-only node is cut off, even if it is connected:
/// everything that it reports from then on is ignored. It is removed, and the request answered,
/// when its lease has expired. Other nodes are refused while they are connected. For a node that is
/// not connected, the caller confirms that its machine is off: elements that wait for its return
/// are then started elsewhere, too. Requires the role operator, or admin with `force`.
#[utoipa::path(post, path = "/v1/nodes/{node}/remove", tag = "nodes", operation_id = "remove_node",
    params(("node" = String, Path, description = "A node's id or name")),
    request_body = Remove,
    responses((status = 200, description = "The removed node", body = Removed),
        (status = 409, description = "Tasks may still be running on the node", body = super::Problem, content_type = "application/problem+json")))]
pub(super) async fn remove(
    State(rest): State<Rest>,
    caller: Caller,
    Path(id): Path<String>,
    body: Body<Remove>,
) -> Result<Json<Removed>, Problem> {
    let Remove { force, reason, actor } = body.validated()?;
    let request = api::RemoveNodeRequest {
        id,
        force,
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    Ok(Json(Removed::from(&rest.service.remove_node(&caller, request).await?)))
}

/// Shut down the responding node
///
/// Nothing more is placed on it, its tasks are stopped, and then it exits.
#[utoipa::path(post, path = "/v1/node/down", tag = "nodes", operation_id = "go_down",
    request_body = Down,
    responses((status = 202, description = "The node is shutting down", body = GoingDown)))]
pub(super) async fn down(
    State(rest): State<Rest>,
    caller: Caller,
    body: Body<Down>,
) -> Result<(StatusCode, Json<GoingDown>), Problem> {
    let Down { reason, actor } = body.validated()?;
    let request = proto::api::DownRequest {
        reason: reason.unwrap_or_default(),
        actor: actor.unwrap_or_default(),
    };
    let tasks_left = rest.service.shut_down(&caller, request).await?;
    Ok((StatusCode::ACCEPTED, Json(GoingDown { tasks_left })))
}

/// Show the cluster, as seen by the responding node
#[utoipa::path(get, path = "/v1/cluster", tag = "nodes", operation_id = "get_cluster",
    responses((status = 200, description = "The cluster", body = Cluster)))]
pub(super) async fn cluster(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<Cluster>, Problem> {
    let owner = caller.token.is_some().then(|| caller.owner.clone());
    Ok(Json(Cluster { owner, ..Cluster::from(&rest.service.get_server(&caller).await?) }))
}

/// What a snapshot includes.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(default)]
#[into_params(parameter_in = Query)]
pub(super) struct TakeSnapshot {
    /// Whether to include the uploads and artifacts that registered jobs and unfinished runs need.
    /// Without them, a header `windlass-warning` names those jobs and runs.
    #[param(default = false)]
    files: Option<bool>,
}

/// Take a snapshot of the cluster
///
/// A single file with everything that is needed to continue the cluster elsewhere, except for the
/// keys, history and output. `windlass cluster snapshot check FILE` verifies that it is complete.
#[utoipa::path(get, path = "/v1/cluster/snapshot", tag = "nodes", operation_id = "take_snapshot",
    params(TakeSnapshot),
    responses((status = 200, description = "The snapshot", body = inline(super::binary::Binary), content_type = "application/octet-stream")))]
pub(super) async fn snapshot(
    State(rest): State<Rest>,
    caller: Caller,
    headers: HeaderMap,
    extensions: Extensions,
    Params(TakeSnapshot { files }): Params<TakeSnapshot>,
) -> Result<Response, Problem> {
    let form = choose(&headers, &[BYTES])?;
    let request = api::TakeSnapshotRequest { files: files.unwrap_or(false) };
    let mut taking = rest.service.take_snapshot(&caller, request).await?;
    warn(&extensions, taking.warning.take());
    let pieces = unfold(taking, async |mut taking| {
        Some((Ok::<_, Infallible>(taking.next().await?), taking))
    });
    Ok(([(CONTENT_TYPE, form)], axum::body::Body::from_stream(pieces)).into_response())
}

/// Show the certificate authority of the cluster
///
/// Clients on other machines use its certificate to verify every node of the cluster.
#[utoipa::path(get, path = "/v1/cluster/ca", tag = "nodes", operation_id = "get_authority",
    responses((status = 200, description = "The certificate authority", body = ClusterAuthority)))]
pub(super) async fn authority(
    State(rest): State<Rest>,
    caller: Caller,
) -> Result<Json<ClusterAuthority>, Problem> {
    Ok(Json((&rest.service.get_authority(&caller).await?).into()))
}

/// Show the version of the responding node
#[utoipa::path(get, path = "/v1/version", tag = "nodes", operation_id = "get_version",
    responses((status = 200, description = "The version", body = Version)))]
pub(crate) async fn version() -> Json<Version> {
    Json(Version { version: env!("CARGO_PKG_VERSION").to_owned() })
}

/// Whether the process responds at all.
pub(crate) async fn healthz() -> &'static str {
    "ok\n"
}

/// Whether the node sees everything that was acknowledged and can answer requests.
pub(super) async fn readyz(State(rest): State<Rest>) -> Result<&'static str, Problem> {
    health::ready(&rest.service.handle).await?;
    Ok("ready\n")
}

/// Whether the node leads, for load balancers.
pub(super) async fn leaderz(State(rest): State<Rest>) -> Result<&'static str, Problem> {
    health::leads(&rest.service.handle).await?;
    Ok("leader\n")
}
