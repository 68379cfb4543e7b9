//! The methods for working by hand, which stream in both directions.

use std::time::Duration;

use futures::StreamExt;
use node_services::ExecStreams;
use proto::api::exec_request::Kind;
use proto::api::*;
use proto::job::ExecOutput;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::transport::{Grpc, refused, unpack};
use crate::reply::streams::ResponseStream;

/// How long a client may take to say what it wants.
const START_TIMEOUT: Duration = Duration::from_secs(30);

impl Grpc {
    pub(super) async fn exec(
        &self,
        request: Request<Streaming<ExecRequest>>,
    ) -> Result<Response<ResponseStream<ExecOutput>>, Status> {
        let (caller, mut requests) = unpack(request)?;
        let Some(Kind::Start(start)) = first(&mut requests).await?.kind else {
            return Err(not_begun());
        };
        let ExecStreams { input, output } =
            self.service.start_exec(&caller, start).await.map_err(refused)?;
        background::Isolated.spawn("exec input", async move {
            let pass = async {
                while let Some(Ok(ExecRequest { kind: Some(Kind::Input(message)) })) =
                    requests.next().await
                {
                    let _ = input.send(message).await;
                }
            };
            // A client that has sent everything still waits for the output.
            tokio::select! {
                () = pass => input.closed().await,
                () = input.closed() => {}
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(output).map(Ok))))
    }

    pub(super) async fn forward(
        &self,
        request: Request<Streaming<ForwardRequest>>,
    ) -> Result<Response<ResponseStream<ForwardResponse>>, Status> {
        let (caller, mut requests) = unpack(request)?;
        let Some(forward_request::Kind::Start(start)) = first(&mut requests).await?.kind else {
            return Err(not_begun());
        };
        self.service.forward_port(&caller, start, requests).await.map_err(refused)
    }

    pub(super) async fn run_at_terminal(
        &self,
        request: Request<Streaming<TerminalRequest>>,
    ) -> Result<Response<ResponseStream<TerminalEvent>>, Status> {
        let is_forwarded = crate::connection::forwarded::is_forwarded(request.extensions());
        let (caller, mut requests) = unpack(request)?;
        let Some(terminal_request::Kind::Start(start)) = first(&mut requests).await?.kind else {
            return Err(not_begun());
        };
        self.service.at_terminal(&caller, start, is_forwarded, requests).await.map_err(refused)
    }
}

async fn first<T>(requests: &mut Streaming<T>) -> Result<T, Status> {
    let first = tokio::time::timeout(START_TIMEOUT, requests.next()).await;
    first.ok().flatten().unwrap_or_else(|| Err(not_begun()))
}

fn not_begun() -> Status {
    Status::invalid_argument("the first message must be `start`")
}
