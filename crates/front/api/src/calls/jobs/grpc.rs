//! Implements the gRPC service `windlass.v1.Jobs`.

use proto::api::jobs_server::Jobs;
use proto::api::*;
use proto::record::control_triggers::Verb;
use tonic::{Request, Response, Status};

use crate::calls::Service;
use crate::calls::paging::page;
use crate::calls::unary::{respond, unpack};

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Jobs for Service {
    async fn apply_jobs(&self, request: Request<ApplyJobsRequest>) -> Answer<ApplyJobsResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::apply_jobs(self, &caller, request).await)
    }

    async fn list_jobs(&self, request: Request<ListJobsRequest>) -> Answer<ListJobsResponse> {
        let (caller, request) = unpack(request)?;
        let ask =
            |limit| Service::list_jobs(self, &caller, ListJobsRequest { limit, ..request.clone() });
        respond(page(request.limit, |answer| answer.jobs.len(), ask).await)
    }

    async fn get_job(&self, request: Request<GetJobRequest>) -> Answer<GetJobResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::get_job(self, &caller, request).await)
    }

    async fn remove_job(&self, request: Request<RemoveJobRequest>) -> Answer<RemoveJobResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::remove_job(self, &caller, request).await)
    }

    async fn list_schedules(
        &self,
        request: Request<ListSchedulesRequest>,
    ) -> Answer<ListSchedulesResponse> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| {
            Service::list_schedules(
                self,
                &caller,
                ListSchedulesRequest { limit, ..request.clone() },
            )
        };
        respond(page(request.limit, |answer| answer.schedules.len(), ask).await)
    }

    async fn list_ticks(&self, request: Request<ListTicksRequest>) -> Answer<ListTicksResponse> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| {
            Service::list_ticks(self, &caller, ListTicksRequest { limit, ..request.clone() })
        };
        respond(page(request.limit, |answer| answer.ticks.len(), ask).await)
    }

    async fn list_tick_states(
        &self,
        request: Request<ListTickStatesRequest>,
    ) -> Answer<ListTickStatesResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::list_tick_states(self, &caller, request).await)
    }

    async fn mark_ticks(&self, request: Request<MarkTicksRequest>) -> Answer<MarkTicksResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::mark_ticks(self, &caller, request).await)
    }

    async fn pause_schedule(
        &self,
        request: Request<PauseScheduleRequest>,
    ) -> Answer<PauseScheduleResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::pause_schedule(self, &caller, request, false).await)
    }

    async fn resume_schedule(
        &self,
        request: Request<PauseScheduleRequest>,
    ) -> Answer<PauseScheduleResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::pause_schedule(self, &caller, request, true).await)
    }

    async fn run_schedule(
        &self,
        request: Request<RunScheduleRequest>,
    ) -> Answer<RunScheduleResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::run_schedule(self, &caller, request).await)
    }

    async fn backfill_schedule(
        &self,
        request: Request<BackfillScheduleRequest>,
    ) -> Answer<BackfillScheduleResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::backfill_schedule(self, &caller, request).await)
    }

    async fn set_secret(&self, request: Request<SetSecretRequest>) -> Answer<SecretStatus> {
        let (caller, request) = unpack(request)?;
        respond(Service::set_secret(self, &caller, request).await)
    }

    async fn list_secrets(
        &self,
        request: Request<ListSecretsRequest>,
    ) -> Answer<ListSecretsResponse> {
        respond(Service::list_secrets(self, &unpack(request)?.0).await)
    }

    async fn remove_secret(&self, request: Request<RemoveSecretRequest>) -> Answer<SecretStatus> {
        let (caller, request) = unpack(request)?;
        respond(Service::remove_secret(self, &caller, request).await)
    }

    async fn set_lock(&self, request: Request<SetLockRequest>) -> Answer<LockStatus> {
        let (caller, request) = unpack(request)?;
        respond(Service::set_lock(self, &caller, request).await)
    }

    async fn list_locks(&self, request: Request<ListLocksRequest>) -> Answer<ListLocksResponse> {
        respond(Service::list_locks(self, &unpack(request)?.0).await)
    }

    async fn list_triggers(
        &self,
        request: Request<ListTriggersRequest>,
    ) -> Answer<ListTriggersResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::list_triggers(self, &caller, &request.job).await)
    }

    async fn pause_triggers(
        &self,
        request: Request<ChangeTriggersRequest>,
    ) -> Answer<TriggerStatus> {
        let (caller, request) = unpack(request)?;
        respond(self.change_triggers(&caller, request, Verb::Pause).await)
    }

    async fn resume_triggers(
        &self,
        request: Request<ChangeTriggersRequest>,
    ) -> Answer<TriggerStatus> {
        let (caller, request) = unpack(request)?;
        respond(self.change_triggers(&caller, request, Verb::Resume).await)
    }

    async fn forget_keys(&self, request: Request<ChangeTriggersRequest>) -> Answer<TriggerStatus> {
        let (caller, request) = unpack(request)?;
        respond(self.change_triggers(&caller, request, Verb::Forget).await)
    }

    async fn list_alerts(&self, request: Request<ListAlertsRequest>) -> Answer<ListAlertsResponse> {
        let (caller, request) = unpack(request)?;
        respond(Service::list_alerts(self, &caller, request).await)
    }

    async fn test_alert(&self, request: Request<TestAlertRequest>) -> Answer<AlertStatus> {
        let (caller, request) = unpack(request)?;
        respond(Service::test_alert(self, &caller, request).await)
    }

    async fn set_receiver(&self, request: Request<SetReceiverRequest>) -> Answer<AlertSettings> {
        let (caller, request) = unpack(request)?;
        respond(Service::set_receiver(self, &caller, request).await)
    }

    async fn set_mail_server(
        &self,
        request: Request<SetMailServerRequest>,
    ) -> Answer<AlertSettings> {
        let (caller, request) = unpack(request)?;
        respond(Service::set_mail_server(self, &caller, request).await)
    }

    async fn get_alert_settings(
        &self,
        request: Request<GetAlertSettingsRequest>,
    ) -> Answer<AlertSettings> {
        respond(self.alert_settings(&unpack(request)?.0).await)
    }
}
