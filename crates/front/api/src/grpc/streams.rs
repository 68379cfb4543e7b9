//! The methods with a stream, except those of the service `Exec`.

use model::{Purpose, Role};
use proto::api::*;
use tonic::{Request, Response, Status, Streaming};

use super::follow::{run, wait};
use super::shutdown_progress::shutdown_progress;
use super::transport::{Grpc, refused, unpack};
use crate::calls::access::audit;
use crate::calls::transfer::output;
use crate::calls::transfer::tail::Preceding;
use crate::calls::transfer::upload::upload;
use crate::calls::{checked_ids, watch};
use crate::reply::streams::{ResponseStream, stream_response};

/// The most ids that one call waits for.
const AWAITED_IDS_MAX: usize = 100;

impl Grpc {
    pub(super) async fn run(
        &self,
        request: Request<SubmitRequest>,
    ) -> Result<Response<ResponseStream<RunEvent>>, Status> {
        let (caller, request) = unpack(request)?;
        let awaiting = crate::auth::caller::Caller { awaits_run: true, ..caller.clone() };
        let submitted = self.service.submit(&awaiting, request).await;
        let submitted = submitted.map_err(refused)?;
        // With the idempotency key of another submission, this may be any run of the caller's owner.
        if caller.narrowing.is_only_jobs {
            self.service
                .locate_output(&caller, &submitted.run.to_string())
                .await
                .map_err(refused)?;
        }
        let handle = self.service.handle.clone();
        Ok(stream_response(|responses| run(handle, caller, submitted, responses)))
    }

    pub(super) async fn wait(
        &self,
        request: Request<WaitRequest>,
    ) -> Result<Response<ResponseStream<WaitEvent>>, Status> {
        let (caller, request) = unpack(request)?;
        caller.require_role(Role::Viewer, "wait for a run").map_err(refused)?;
        let mut ids = checked_ids(request.ids, AWAITED_IDS_MAX).map_err(refused)?;
        for id in &mut ids {
            let located = self.service.locate_for(&caller, id, Purpose::Depend).await;
            (_, *id) = located.map_err(refused)?;
        }
        let handle = self.service.handle.clone();
        Ok(stream_response(|responses| wait(handle, caller, ids, responses)))
    }

    pub(super) async fn logs(
        &self,
        request: Request<LogsRequest>,
    ) -> Result<Response<ResponseStream<OutputChunk>>, Status> {
        let (caller, request) = unpack(request)?;
        let LogsRequest { id, follow, streams, since_ms, tail, grep } = request;
        let id = self.service.locate_output(&caller, &id).await.map_err(refused)?;
        let streams = output::streams(streams).map_err(refused)?;
        let grep = node_services::Pattern::parse(&grep).map_err(refused)?;

        let mut request =
            node_services::LogsRequest { follow, streams, grep, ..Default::default() };
        let handle = &self.service.handle;
        let mut preceding = Preceding::default();
        if let Some(lines) = tail {
            let found = Preceding::find(handle, &id, &request, since_ms, lines).await;
            preceding = found.map_err(refused)?;
            request.start = preceding.start();
        }

        let logs = handle.runs().logs(&id, request).await.map_err(refused)?;
        Ok(stream_response(|responses| {
            output::forward(logs, since_ms, preceding, responses, |chunk| chunk)
        }))
    }

    pub(super) async fn events(
        &self,
        request: Request<EventsRequest>,
    ) -> Result<Response<ResponseStream<EventBatch>>, Status> {
        let (caller, request) = unpack(request)?;
        let events = self.service.events(&caller, &request).await;
        let events = events.map_err(refused)?;
        Ok(stream_response(|responses| watch::forward(events, request.follow, responses)))
    }

    pub(super) async fn follow_audit(
        &self,
        request: Request<FollowAuditRequest>,
    ) -> Result<Response<ResponseStream<ChangeBatch>>, Status> {
        let (caller, request) = unpack(request)?;
        let changes = self.service.follow_audit(&caller, &request).await;
        let changes = changes.map_err(refused)?;
        Ok(stream_response(|responses| audit::forward(changes, request.follow, responses)))
    }

    pub(super) async fn list_slurm_jobs(
        &self,
        request: Request<ListSlurmJobsRequest>,
    ) -> Result<Response<ResponseStream<SlurmJobs>>, Status> {
        let turns = request.extensions().get().cloned();
        let turns = turns.ok_or_else(|| Status::internal("the call was not admitted as a read"))?;
        let (caller, request) = unpack(request)?;
        self.service.list_slurm_jobs(&caller, request, turns).await.map_err(refused)
    }

    pub(super) async fn down(
        &self,
        request: Request<DownRequest>,
    ) -> Result<Response<ResponseStream<DownEvent>>, Status> {
        let (caller, request) = unpack(request)?;
        let running = self.service.shut_down(&caller, request).await.map_err(refused)?;
        let handle = self.service.handle.clone();
        Ok(stream_response(move |responses| {
            let stopped = handle.clone();
            let stopped = async move { stopped.stopped().await };
            shutdown_progress(move || handle.running(), stopped, running, responses)
        }))
    }

    pub(super) async fn take_snapshot(
        &self,
        request: Request<TakeSnapshotRequest>,
    ) -> Result<Response<ResponseStream<SnapshotPiece>>, Status> {
        let (caller, request) = unpack(request)?;
        let taking = self.service.take_snapshot(&caller, request).await;
        let mut taking = taking.map_err(refused)?;
        Ok(stream_response(|responses| async move {
            while let Some(data) = taking.next().await {
                let warning = taking.warning.take().unwrap_or_default();
                responses.send(SnapshotPiece { data, warning }).await?;
            }
            Ok(())
        }))
    }

    pub(super) async fn upload(
        &self,
        request: Request<Streaming<UploadRequest>>,
    ) -> Result<UploadResponse, Status> {
        let (caller, pieces) = unpack(request)?;
        caller.require_submitter_or_task("upload a list").map_err(refused)?;
        upload(&self.service.handle, pieces).await
    }
}
