//! A fake node that answers `Run`, `Wait` and `Logs` with scripted events and then stays silent, until the test
//! disconnects it.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::pin::Pin;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use proto::api::windlass_server::{Windlass, WindlassServer};
use proto::api::*;
use tokio::runtime::Runtime;
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

type Events<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The responses.
#[derive(Clone, Default)]
pub(crate) struct Script {
    pub(crate) run: Vec<RunEvent>,
    pub(crate) wait: Vec<WaitEvent>,
    pub(crate) logs: Vec<OutputChunk>,
    pub(crate) snapshot: Vec<SnapshotPiece>,
    /// How many calls of `Run` are first rejected as overloaded.
    pub(crate) refuse: usize,
    /// Close the stream after the last event instead of staying silent.
    pub(crate) close: bool,
}

/// All requests received, across restarts of the server.
#[derive(Default)]
pub(crate) struct RecordedCalls {
    pub(crate) runs: Vec<SubmitRequest>,
    pub(crate) cancels: Vec<CancelRequest>,
    pub(crate) waits: Vec<WaitRequest>,
    /// Notified of each request.
    pub(crate) notify: Option<Sender<()>>,
}

impl RecordedCalls {
    fn notify_test(&self) {
        // The receiver may already be dropped.
        let _ = self.notify.as_ref().map(|notify| notify.send(()));
    }
}

/// A running server. Dropping it breaks every connection.
pub(crate) struct ScriptedServer {
    runtime: Option<Runtime>,
    pub(crate) addr: SocketAddr,
}

impl ScriptedServer {
    /// Serves at `addr`; port 0 selects a free port.
    pub(crate) fn begin(
        addr: SocketAddr,
        script: Script,
        recorded: &Arc<Mutex<RecordedCalls>>,
    ) -> ScriptedServer {
        let listener = bind(addr);
        let addr = listener.local_addr().unwrap();
        listener.set_nonblocking(true).unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let service = WindlassServer::new(Scripted { script, recorded: Arc::clone(recorded) });
        runtime.spawn(async move {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
            tonic::transport::Server::builder()
                .add_service(service)
                .serve_with_incoming(incoming)
                .await
                .unwrap();
        });
        ScriptedServer { runtime: Some(runtime), addr }
    }
}

/// The previous listener may still be open in a child process that another test is spawning, until that executes its
/// program.
fn bind(addr: SocketAddr) -> TcpListener {
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        match TcpListener::bind(addr) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < deadline => {
                std::thread::yield_now();
            }
            bound => return bound.unwrap(),
        }
    }
}

impl Drop for ScriptedServer {
    fn drop(&mut self) {
        drop(self.runtime.take());
    }
}

struct Scripted {
    script: Script,
    recorded: Arc<Mutex<RecordedCalls>>,
}

impl Scripted {
    fn play<T: Send + 'static>(&self, events: Vec<T>) -> Result<Response<Events<T>>, Status> {
        let responses = tokio_stream::iter(events.into_iter().map(Ok));
        Ok(Response::new(if self.script.close {
            Box::pin(responses)
        } else {
            Box::pin(responses.chain(tokio_stream::pending()))
        }))
    }
}

fn unexpected_call<T>() -> Result<Response<T>, Status> {
    Err(Status::unimplemented("the script has no such answer"))
}

#[tonic::async_trait]
impl Windlass for Scripted {
    type RunStream = Events<RunEvent>;
    type WaitStream = Events<WaitEvent>;
    type LogsStream = Events<OutputChunk>;
    type DownStream = Events<DownEvent>;
    type EventsStream = Events<EventBatch>;
    type FollowAuditStream = Events<ChangeBatch>;
    type ListSlurmJobsStream = Events<proto::api::SlurmJobs>;
    type TakeSnapshotStream = Events<SnapshotPiece>;

    async fn run(
        &self,
        request: Request<SubmitRequest>,
    ) -> Result<Response<Self::RunStream>, Status> {
        let mut recorded = self.recorded.lock().unwrap();
        recorded.runs.push(request.into_inner());
        recorded.notify_test();
        if recorded.runs.len() <= self.script.refuse {
            let mut status = Status::resource_exhausted("too many jobs wait; try again in 1 s");
            status.metadata_mut().insert("retry-after", "0".parse().unwrap());
            return Err(status);
        }
        drop(recorded);
        self.play(self.script.run.clone())
    }

    async fn wait(
        &self,
        request: Request<WaitRequest>,
    ) -> Result<Response<Self::WaitStream>, Status> {
        let mut recorded = self.recorded.lock().unwrap();
        recorded.waits.push(request.into_inner());
        recorded.notify_test();
        drop(recorded);
        self.play(self.script.wait.clone())
    }

    async fn logs(&self, _: Request<LogsRequest>) -> Result<Response<Self::LogsStream>, Status> {
        self.play(self.script.logs.clone())
    }

    async fn cancel(
        &self,
        request: Request<CancelRequest>,
    ) -> Result<Response<CancelResponse>, Status> {
        self.recorded.lock().unwrap().cancels.push(request.into_inner());
        Ok(Response::new(CancelResponse::default()))
    }

    async fn get_graph(
        &self,
        _: Request<proto::api::GetGraphRequest>,
    ) -> Result<Response<proto::api::GetGraphResponse>, Status> {
        Ok(Response::new(proto::api::GetGraphResponse::default()))
    }

    async fn approve(
        &self,
        _: Request<proto::api::ApproveRequest>,
    ) -> Result<Response<proto::api::ApproveResponse>, Status> {
        unexpected_call()
    }

    async fn signal_elements(
        &self,
        _: Request<proto::api::SignalElementsRequest>,
    ) -> Result<Response<proto::api::SignalElementsResponse>, Status> {
        unexpected_call()
    }

    async fn requeue_elements(
        &self,
        _: Request<proto::api::RequeueElementsRequest>,
    ) -> Result<Response<proto::api::RequeueElementsResponse>, Status> {
        unexpected_call()
    }

    async fn list_slurm_jobs(
        &self,
        _: Request<proto::api::ListSlurmJobsRequest>,
    ) -> Result<Response<Events<proto::api::SlurmJobs>>, Status> {
        unexpected_call()
    }

    async fn move_elements(
        &self,
        _: Request<proto::api::MoveElementsRequest>,
    ) -> Result<Response<proto::api::MoveElementsResponse>, Status> {
        unexpected_call()
    }

    async fn hold_runs(
        &self,
        _: Request<HoldRunsRequest>,
    ) -> Result<Response<HoldRunsResponse>, Status> {
        unexpected_call()
    }

    async fn release_runs(
        &self,
        _: Request<ReleaseRunsRequest>,
    ) -> Result<Response<ReleaseRunsResponse>, Status> {
        unexpected_call()
    }

    async fn set_priority(
        &self,
        _: Request<SetPriorityRequest>,
    ) -> Result<Response<SetPriorityResponse>, Status> {
        unexpected_call()
    }

    async fn set_timeout(
        &self,
        _: Request<SetTimeoutRequest>,
    ) -> Result<Response<SetTimeoutResponse>, Status> {
        unexpected_call()
    }

    async fn submit(&self, _: Request<SubmitRequest>) -> Result<Response<SubmitResponse>, Status> {
        unexpected_call()
    }

    async fn upload(
        &self,
        _: Request<Streaming<UploadRequest>>,
    ) -> Result<Response<UploadResponse>, Status> {
        unexpected_call()
    }

    async fn rerun(&self, _: Request<RerunRequest>) -> Result<Response<SubmitResponse>, Status> {
        unexpected_call()
    }

    async fn purge(&self, _: Request<PurgeRequest>) -> Result<Response<PurgeResponse>, Status> {
        unexpected_call()
    }

    async fn list_runs(
        &self,
        _: Request<ListRunsRequest>,
    ) -> Result<Response<ListRunsResponse>, Status> {
        unexpected_call()
    }

    async fn get_run(&self, _: Request<GetRunRequest>) -> Result<Response<GetRunResponse>, Status> {
        let run = RunSummary { run: 7, ..Default::default() };
        Ok(Response::new(GetRunResponse { run: Some(run), ..Default::default() }))
    }

    async fn list_nodes(
        &self,
        _: Request<ListNodesRequest>,
    ) -> Result<Response<ListNodesResponse>, Status> {
        unexpected_call()
    }

    async fn get_node(&self, _: Request<GetNodeRequest>) -> Result<Response<NodeStatus>, Status> {
        unexpected_call()
    }

    async fn drain_node(
        &self,
        _: Request<DrainNodeRequest>,
    ) -> Result<Response<NodeStatus>, Status> {
        unexpected_call()
    }

    async fn resume_node(
        &self,
        _: Request<ResumeNodeRequest>,
    ) -> Result<Response<ResumeNodeResponse>, Status> {
        unexpected_call()
    }

    async fn remove_node(
        &self,
        _: Request<RemoveNodeRequest>,
    ) -> Result<Response<RemoveNodeResponse>, Status> {
        unexpected_call()
    }

    async fn list_elements(
        &self,
        _: Request<ListElementsRequest>,
    ) -> Result<Response<ListElementsResponse>, Status> {
        unexpected_call()
    }

    async fn find_elements(
        &self,
        _: Request<proto::api::FindElementsRequest>,
    ) -> Result<Response<ListElementsResponse>, Status> {
        unexpected_call()
    }

    async fn why(&self, _: Request<WhyRequest>) -> Result<Response<WhyResponse>, Status> {
        unexpected_call()
    }

    async fn follow_audit(
        &self,
        _: Request<FollowAuditRequest>,
    ) -> Result<Response<Self::FollowAuditStream>, Status> {
        unexpected_call()
    }

    async fn take_snapshot(
        &self,
        _: Request<TakeSnapshotRequest>,
    ) -> Result<Response<Self::TakeSnapshotStream>, Status> {
        self.play(self.script.snapshot.clone())
    }

    async fn events(
        &self,
        _: Request<EventsRequest>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        unexpected_call()
    }

    async fn create_token(
        &self,
        _: Request<CreateTokenRequest>,
    ) -> Result<Response<CreateTokenResponse>, Status> {
        unexpected_call()
    }

    async fn get_outlast(
        &self,
        _: Request<GetOutlastRequest>,
    ) -> Result<Response<Outlast>, Status> {
        unexpected_call()
    }

    async fn set_outlast(
        &self,
        _: Request<SetOutlastRequest>,
    ) -> Result<Response<Outlast>, Status> {
        unexpected_call()
    }

    async fn confirm_off(
        &self,
        _: Request<ConfirmOffRequest>,
    ) -> Result<Response<ConfirmOffResponse>, Status> {
        unexpected_call()
    }

    async fn reset_time(
        &self,
        _: Request<ResetTimeRequest>,
    ) -> Result<Response<ResetTimeResponse>, Status> {
        unexpected_call()
    }

    async fn diagnose(&self, _: Request<DiagnoseRequest>) -> Result<Response<Diagnosis>, Status> {
        unexpected_call()
    }

    async fn verify_cluster(
        &self,
        _: Request<VerifyClusterRequest>,
    ) -> Result<Response<VerifyClusterResponse>, Status> {
        unexpected_call()
    }

    async fn get_cluster(
        &self,
        _: Request<GetClusterRequest>,
    ) -> Result<Response<GetClusterResponse>, Status> {
        unexpected_call()
    }

    async fn create_join_token(
        &self,
        _: Request<CreateJoinTokenRequest>,
    ) -> Result<Response<CreateJoinTokenResponse>, Status> {
        unexpected_call()
    }

    async fn list_tokens(
        &self,
        _: Request<ListTokensRequest>,
    ) -> Result<Response<ListTokensResponse>, Status> {
        unexpected_call()
    }

    async fn rotate_token(
        &self,
        _: Request<RotateTokenRequest>,
    ) -> Result<Response<CreateTokenResponse>, Status> {
        unexpected_call()
    }

    async fn revoke_token(
        &self,
        _: Request<RevokeTokenRequest>,
    ) -> Result<Response<RevokeTokenResponse>, Status> {
        unexpected_call()
    }

    async fn audit(&self, _: Request<AuditRequest>) -> Result<Response<AuditResponse>, Status> {
        unexpected_call()
    }

    async fn get_server(
        &self,
        _: Request<GetServerRequest>,
    ) -> Result<Response<GetServerResponse>, Status> {
        unexpected_call()
    }

    async fn get_authority(
        &self,
        _: Request<GetAuthorityRequest>,
    ) -> Result<Response<GetAuthorityResponse>, Status> {
        unexpected_call()
    }

    async fn down(&self, _: Request<DownRequest>) -> Result<Response<Self::DownStream>, Status> {
        unexpected_call()
    }
}
