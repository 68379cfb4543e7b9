//! Health checks: `/readyz` and `/leaderz` for REST, and `grpc.health.v1` for gRPC.

use std::time::Duration;

use node_services::{Handle, Refused};
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::reply::streams::{ResponseSender, ResponseStream, stream_response};

/// How long the node may take to find out whether it is ready.
const READY_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the status is polled for a watching client.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The known services; the empty name is the whole server.
const SERVICES: [&str; 3] = ["", "windlass.v1.Windlass", "windlass.v1.Jobs"];

/// Whether the node sees everything that was acknowledged and can answer requests.
pub(crate) async fn ready(handle: &Handle) -> Result<(), Refused> {
    // A full etcd still confirms reads.
    if let Some(outage) = handle.cluster().outage() {
        return Err(Refused::unavailable(outage));
    }
    let late = || Refused::unavailable("the journal does not respond");
    let view = tokio::time::timeout(READY_TIMEOUT, handle.state().view()).await;
    view.map_err(|_| late())?.map(drop)
}

/// Whether the node leads. One that was cut off may not know yet that it does not, so the others are asked.
pub(crate) async fn leads(handle: &Handle) -> Result<(), Refused> {
    if handle.cluster().leads() {
        ready(handle).await?;
    }

    // A new leader may have answered the readiness check, so look again.
    if handle.cluster().leads() { Ok(()) } else { Err(does_not_lead()) }
}

pub(crate) fn does_not_lead() -> Refused {
    Refused::unavailable("this node is not the leader")
}

/// The gRPC health service of one node.
pub(crate) struct HealthService(pub(crate) Handle);

#[tonic::async_trait]
impl Health for HealthService {
    type WatchStream = ResponseStream<HealthCheckResponse>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let HealthCheckRequest { service } = request.into_inner();
        if SERVICES.contains(&service.as_str()) {
            Ok(Response::new(to_response(status(&self.0).await)))
        } else {
            Err(Status::not_found(format!("there is no service `{service}`")))
        }
    }

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let is_known = SERVICES.contains(&request.into_inner().service.as_str());
        let handle = self.0.clone();
        Ok(stream_response(move |responses| watch(handle, is_known, responses)))
    }
}

/// Sends the current status, and again whenever it changes.
async fn watch(
    handle: Handle,
    is_known: bool,
    responses: ResponseSender<HealthCheckResponse>,
) -> Result<(), Status> {
    if !is_known {
        // The protocol wants the stream to stay open: the service may exist after an upgrade.
        responses.send(to_response(ServingStatus::ServiceUnknown)).await?;
        return std::future::pending().await;
    }
    let mut last = None;
    let mut interval = tokio::time::interval(POLL_INTERVAL);
    loop {
        interval.tick().await;
        let now = status(&handle).await;
        if last.replace(now) != Some(now) {
            responses.send(to_response(now)).await?;
        }
    }
}

async fn status(handle: &Handle) -> ServingStatus {
    match ready(handle).await {
        Ok(()) => ServingStatus::Serving,
        Err(_) => ServingStatus::NotServing,
    }
}

fn to_response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}
