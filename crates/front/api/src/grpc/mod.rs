//! Implements the gRPC service `windlass.v1.Windlass` with calls of the node's handle.

mod follow;
pub(crate) mod shutdown_progress;

use model::{Purpose, Role};
use prost::Message;
use proto::api::windlass_server::Windlass;
use proto::api::*;
use tonic::{Request, Response, Status, Streaming};

use crate::auth::caller::Caller;
use crate::calls::access::audit;
use crate::calls::paging::{page, page_beside};
use crate::calls::transfer::output;
use crate::calls::transfer::tail::LineSkipper;
use crate::calls::transfer::upload::upload;
use crate::calls::unary::{respond, unpack};
use crate::calls::watch;
use crate::calls::{Service, checked_ids};
use crate::grpc::follow::{run, wait};
use crate::grpc::shutdown_progress::shutdown_progress;
use crate::reply::refusal::status;
use crate::reply::streams::{ResponseStream, stream_response};

#[tonic::async_trait]
impl Windlass for Service {
    type RunStream = ResponseStream<RunEvent>;
    type WaitStream = ResponseStream<WaitEvent>;
    type LogsStream = ResponseStream<OutputChunk>;
    type DownStream = ResponseStream<DownEvent>;
    type EventsStream = ResponseStream<EventBatch>;
    type FollowAuditStream = ResponseStream<ChangeBatch>;
    type ListSlurmJobsStream = ResponseStream<SlurmJobs>;
    type TakeSnapshotStream = ResponseStream<SnapshotPiece>;

    async fn submit(
        &self,
        request: Request<SubmitRequest>,
    ) -> Result<Response<SubmitResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::submit(self, &caller, request).await)
    }

    async fn run(
        &self,
        request: Request<SubmitRequest>,
    ) -> Result<Response<Self::RunStream>, Status> {
        let (caller, request) = unpack(request)?;
        let submitted = Service::submit(self, &caller, request).await;
        let submitted = submitted.map_err(|refused| status(&refused))?;
        // With the idempotency key of another submission, this may be any run of the caller's owner.
        if caller.narrowing.is_only_jobs {
            self.locate_output(&caller, &submitted.run.to_string())
                .await
                .map_err(|refused| status(&refused))?;
        }
        let handle = self.handle.clone();
        Ok(stream_response(|responses| run(handle, caller, submitted, responses)))
    }

    async fn upload(
        &self,
        request: Request<Streaming<UploadRequest>>,
    ) -> Result<Response<UploadResponse>, Status> {
        let (caller, pieces) = unpack(request)?;
        caller.require_submitter_or_task("upload a list").map_err(|refused| status(&refused))?;
        Ok(Response::new(upload(&self.handle, pieces).await?))
    }

    async fn rerun(
        &self,
        request: Request<RerunRequest>,
    ) -> Result<Response<SubmitResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::rerun(self, &caller, request).await)
    }

    async fn purge(
        &self,
        request: Request<PurgeRequest>,
    ) -> Result<Response<PurgeResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::purge(self, &caller, request).await)
    }

    async fn list_runs(
        &self,
        request: Request<ListRunsRequest>,
    ) -> Result<Response<ListRunsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        let ask =
            |limit| Service::list_runs(self, &caller, ListRunsRequest { limit, ..request.clone() });
        respond(page(request.limit, |answer| answer.runs.len(), ask).await)
    }

    async fn get_run(
        &self,
        request: Request<GetRunRequest>,
    ) -> Result<Response<GetRunResponse>, Status> {
        let (caller, request) = unpack(request)?;
        let ask =
            |limit| Service::get_run(self, &caller, GetRunRequest { limit, ..request.clone() });
        let rest = |answer: &GetRunResponse| {
            answer.encoded_len() - answer.elements.iter().map(Message::encoded_len).sum::<usize>()
        };
        respond(page_beside(request.limit, |answer| answer.elements.len(), rest, ask).await)
    }

    async fn wait(
        &self,
        request: Request<WaitRequest>,
    ) -> Result<Response<Self::WaitStream>, Status> {
        let (caller, request) = unpack(request)?;
        require_role(&caller, Role::Viewer, "wait for a run")?;
        let mut ids = checked_ids(request.ids).map_err(|refused| status(&refused))?;
        for id in &mut ids {
            let located = self.locate_for(&caller, id, Purpose::Depend).await;
            (_, *id) = located.map_err(|refused| status(&refused))?;
        }
        let handle = self.handle.clone();
        Ok(stream_response(|responses| wait(handle, caller, ids, responses)))
    }

    async fn cancel(
        &self,
        request: Request<CancelRequest>,
    ) -> Result<Response<CancelResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::cancel(self, &caller, request).await)
    }

    async fn get_graph(
        &self,
        request: Request<GetGraphRequest>,
    ) -> Result<Response<GetGraphResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::get_graph(self, &caller, request).await)
    }

    async fn approve(
        &self,
        request: Request<ApproveRequest>,
    ) -> Result<Response<ApproveResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::approve(self, &caller, request).await)
    }

    async fn move_elements(
        &self,
        request: Request<MoveElementsRequest>,
    ) -> Result<Response<MoveElementsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::move_elements(self, &caller, request).await)
    }

    async fn signal_elements(
        &self,
        request: Request<SignalElementsRequest>,
    ) -> Result<Response<SignalElementsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::signal_elements(self, &caller, request).await)
    }

    async fn requeue_elements(
        &self,
        request: Request<RequeueElementsRequest>,
    ) -> Result<Response<RequeueElementsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::requeue_elements(self, &caller, request).await)
    }

    async fn list_slurm_jobs(
        &self,
        request: Request<ListSlurmJobsRequest>,
    ) -> Result<Response<Self::ListSlurmJobsStream>, Status> {
        let turns = request.extensions().get().cloned();
        let turns = turns.ok_or_else(|| Status::internal("the call was not admitted as a read"))?;
        let (caller, request) = unpack(request)?;
        Service::list_slurm_jobs(self, &caller, request, turns)
            .await
            .map_err(|refused| status(&refused))
    }

    async fn hold_runs(
        &self,
        request: Request<HoldRunsRequest>,
    ) -> Result<Response<HoldRunsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::hold_runs(self, &caller, request).await)
    }

    async fn release_runs(
        &self,
        request: Request<ReleaseRunsRequest>,
    ) -> Result<Response<ReleaseRunsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::release_runs(self, &caller, request).await)
    }

    async fn set_priority(
        &self,
        request: Request<SetPriorityRequest>,
    ) -> Result<Response<SetPriorityResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::set_priority(self, &caller, request).await)
    }

    async fn set_timeout(
        &self,
        request: Request<SetTimeoutRequest>,
    ) -> Result<Response<SetTimeoutResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::set_timeout(self, &caller, request).await)
    }

    async fn logs(
        &self,
        request: Request<LogsRequest>,
    ) -> Result<Response<Self::LogsStream>, Status> {
        let (caller, request) = unpack(request)?;
        let LogsRequest { id, follow, streams, since_ms, tail, grep } = request;
        let id = self.locate_output(&caller, &id).await.map_err(|refused| status(&refused))?;
        let streams = output::streams(streams).map_err(|refused| status(&refused))?;
        let grep = node_services::Pattern::parse(&grep).map_err(|refused| status(&refused))?;

        let request = node_services::LogsRequest { follow, streams, grep: grep.clone() };
        let logs =
            self.handle.runs().logs(&id, request).await.map_err(|refused| status(&refused))?;

        // To find where the tail begins, the lines so far are counted in a separate pass.
        let past = if tail.is_some() {
            let request = node_services::LogsRequest { follow: false, streams, grep };
            Some(self.handle.runs().logs(&id, request).await.map_err(|refused| status(&refused))?)
        } else {
            None
        };

        Ok(stream_response(|responses| async move {
            let skipper = match past.zip(tail) {
                Some((past, lines)) => output::skip_to_last(past, since_ms, lines).await?,
                None => LineSkipper::default(),
            };
            output::forward(logs, since_ms, skipper, responses, |chunk| chunk).await
        }))
    }

    async fn list_elements(
        &self,
        request: Request<ListElementsRequest>,
    ) -> Result<Response<ListElementsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| {
            Service::list_elements(self, &caller, ListElementsRequest { limit, ..request.clone() })
        };
        respond(page(request.limit, |answer| answer.elements.len(), ask).await)
    }

    async fn find_elements(
        &self,
        request: Request<FindElementsRequest>,
    ) -> Result<Response<ListElementsResponse>, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| {
            Service::find_elements(self, &caller, FindElementsRequest { limit, ..request.clone() })
        };
        respond(page(request.limit, |answer| answer.elements.len(), ask).await)
    }

    async fn why(&self, request: Request<WhyRequest>) -> Result<Response<WhyResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::why(self, &caller, request).await)
    }

    async fn events(
        &self,
        request: Request<EventsRequest>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        let (caller, request) = unpack(request)?;
        let events = Service::events(self, &caller, &request).await;
        let events = events.map_err(|refused| status(&refused))?;
        Ok(stream_response(|responses| watch::forward(events, request.follow, responses)))
    }

    async fn follow_audit(
        &self,
        request: Request<FollowAuditRequest>,
    ) -> Result<Response<Self::FollowAuditStream>, Status> {
        let (caller, request) = unpack(request)?;
        let changes = Service::follow_audit(self, &caller, &request).await;
        let changes = changes.map_err(|refused| status(&refused))?;
        Ok(stream_response(|responses| audit::forward(changes, request.follow, responses)))
    }

    async fn get_node(
        &self,
        request: Request<GetNodeRequest>,
    ) -> Result<Response<NodeStatus>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::get_node(self, &caller, request).await)
    }

    async fn drain_node(
        &self,
        request: Request<DrainNodeRequest>,
    ) -> Result<Response<NodeStatus>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::drain_node(self, &caller, request).await)
    }

    async fn resume_node(
        &self,
        request: Request<ResumeNodeRequest>,
    ) -> Result<Response<ResumeNodeResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::resume_node(self, &caller, request).await)
    }

    async fn remove_node(
        &self,
        request: Request<RemoveNodeRequest>,
    ) -> Result<Response<RemoveNodeResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::remove_node(self, &caller, request).await)
    }

    async fn list_nodes(
        &self,
        request: Request<ListNodesRequest>,
    ) -> Result<Response<ListNodesResponse>, Status> {
        let (caller, _) = unpack(request)?;
        respond(Service::list_nodes(self, &caller).await)
    }

    async fn get_server(
        &self,
        request: Request<GetServerRequest>,
    ) -> Result<Response<GetServerResponse>, Status> {
        let (caller, _) = unpack(request)?;
        respond(Service::get_server(self, &caller).await)
    }

    async fn get_authority(
        &self,
        request: Request<GetAuthorityRequest>,
    ) -> Result<Response<GetAuthorityResponse>, Status> {
        let (caller, _) = unpack(request)?;
        respond(Service::get_authority(self, &caller))
    }

    async fn down(
        &self,
        request: Request<DownRequest>,
    ) -> Result<Response<Self::DownStream>, Status> {
        let (caller, request) = unpack(request)?;
        let running = self.shut_down(&caller, request).await.map_err(|refused| status(&refused))?;
        let handle = self.handle.clone();
        Ok(stream_response(move |responses| {
            let stopped = handle.clone();
            let stopped = async move { stopped.stopped().await };
            shutdown_progress(move || handle.running(), stopped, running, responses)
        }))
    }

    async fn take_snapshot(
        &self,
        request: Request<TakeSnapshotRequest>,
    ) -> Result<Response<Self::TakeSnapshotStream>, Status> {
        let (caller, request) = unpack(request)?;
        let taking = Service::take_snapshot(self, &caller, request).await;
        let mut taking = taking.map_err(|refused| status(&refused))?;
        Ok(stream_response(|responses| async move {
            while let Some(data) = taking.next().await {
                let warning = taking.warning.take().unwrap_or_default();
                responses.send(SnapshotPiece { data, warning }).await?;
            }
            Ok(())
        }))
    }

    async fn get_cluster(
        &self,
        request: Request<GetClusterRequest>,
    ) -> Result<Response<GetClusterResponse>, Status> {
        let (caller, _) = unpack(request)?;
        respond(Service::get_cluster(self, &caller).await)
    }

    async fn diagnose(
        &self,
        request: Request<DiagnoseRequest>,
    ) -> Result<Response<Diagnosis>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::diagnose(self, &caller, request).await)
    }

    async fn verify_cluster(
        &self,
        request: Request<VerifyClusterRequest>,
    ) -> Result<Response<VerifyClusterResponse>, Status> {
        respond(Service::verify_cluster(self, &unpack(request)?.0).await)
    }

    async fn get_outlast(
        &self,
        request: Request<GetOutlastRequest>,
    ) -> Result<Response<Outlast>, Status> {
        respond(Service::get_outlast(self, &unpack(request)?.0).await)
    }

    async fn set_outlast(
        &self,
        request: Request<SetOutlastRequest>,
    ) -> Result<Response<Outlast>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::set_outlast(self, &caller, request).await)
    }

    async fn confirm_off(
        &self,
        request: Request<ConfirmOffRequest>,
    ) -> Result<Response<ConfirmOffResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::confirm_off(self, &caller, request).await)
    }

    async fn reset_time(
        &self,
        request: Request<ResetTimeRequest>,
    ) -> Result<Response<ResetTimeResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::reset_time(self, &caller, request).await)
    }

    async fn create_join_token(
        &self,
        request: Request<CreateJoinTokenRequest>,
    ) -> Result<Response<CreateJoinTokenResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::create_join_token(self, &caller, request).await)
    }

    async fn create_token(
        &self,
        request: Request<CreateTokenRequest>,
    ) -> Result<Response<CreateTokenResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::create_token(self, &caller, request).await)
    }

    async fn list_tokens(
        &self,
        request: Request<ListTokensRequest>,
    ) -> Result<Response<ListTokensResponse>, Status> {
        let (caller, _) = unpack(request)?;
        respond(Service::list_tokens(self, &caller).await)
    }

    async fn audit(
        &self,
        request: Request<AuditRequest>,
    ) -> Result<Response<AuditResponse>, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| Service::audit(self, &caller, AuditRequest { limit, ..request.clone() });
        respond(page(request.limit, |answer| answer.changes.len(), ask).await)
    }

    async fn rotate_token(
        &self,
        request: Request<RotateTokenRequest>,
    ) -> Result<Response<CreateTokenResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::rotate_token(self, &caller, request).await)
    }

    async fn revoke_token(
        &self,
        request: Request<RevokeTokenRequest>,
    ) -> Result<Response<RevokeTokenResponse>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::revoke_token(self, &caller, request).await)
    }
}

fn require_role(caller: &Caller, role: Role, what: &str) -> Result<(), Status> {
    caller.require_role(role, what).map_err(|refused| status(&refused))
}
