//! The methods whose page may have to shrink, so that every client accepts it.

use prost::Message;
use proto::api::*;
use tonic::{Request, Status};

use super::paging::{page, page_beside};
use super::transport::{Grpc, refused, unpack};

impl Grpc {
    pub(super) async fn list_runs(
        &self,
        request: Request<ListRunsRequest>,
    ) -> Result<ListRunsResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask =
            |limit| self.service.list_runs(&caller, ListRunsRequest { limit, ..request.clone() });
        page(request.limit, |answer| answer.runs.len(), ask).await.map_err(refused)
    }

    pub(super) async fn get_run(
        &self,
        request: Request<GetRunRequest>,
    ) -> Result<GetRunResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| self.service.get_run(&caller, GetRunRequest { limit, ..request.clone() });
        let rest = |answer: &GetRunResponse| {
            answer.encoded_len() - answer.elements.iter().map(Message::encoded_len).sum::<usize>()
        };
        page_beside(request.limit, |answer| answer.elements.len(), rest, ask).await.map_err(refused)
    }

    pub(super) async fn list_elements(
        &self,
        request: Request<ListElementsRequest>,
    ) -> Result<ListElementsResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| {
            self.service.list_elements(&caller, ListElementsRequest { limit, ..request.clone() })
        };
        page(request.limit, |answer| answer.elements.len(), ask).await.map_err(refused)
    }

    pub(super) async fn find_elements(
        &self,
        request: Request<FindElementsRequest>,
    ) -> Result<ListElementsResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| {
            self.service.find_elements(&caller, FindElementsRequest { limit, ..request.clone() })
        };
        page(request.limit, |answer| answer.elements.len(), ask).await.map_err(refused)
    }

    pub(super) async fn audit(
        &self,
        request: Request<AuditRequest>,
    ) -> Result<AuditResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| self.service.audit(&caller, AuditRequest { limit, ..request.clone() });
        page(request.limit, |answer| answer.changes.len(), ask).await.map_err(refused)
    }

    pub(super) async fn list_jobs(
        &self,
        request: Request<ListJobsRequest>,
    ) -> Result<ListJobsResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask =
            |limit| self.service.list_jobs(&caller, ListJobsRequest { limit, ..request.clone() });
        page(request.limit, |answer| answer.jobs.len(), ask).await.map_err(refused)
    }

    pub(super) async fn list_schedules(
        &self,
        request: Request<ListSchedulesRequest>,
    ) -> Result<ListSchedulesResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask = |limit| {
            self.service.list_schedules(&caller, ListSchedulesRequest { limit, ..request.clone() })
        };
        page(request.limit, |answer| answer.schedules.len(), ask).await.map_err(refused)
    }

    pub(super) async fn list_ticks(
        &self,
        request: Request<ListTicksRequest>,
    ) -> Result<ListTicksResponse, Status> {
        let (caller, request) = unpack(request)?;
        let ask =
            |limit| self.service.list_ticks(&caller, ListTicksRequest { limit, ..request.clone() });
        page(request.limit, |answer| answer.ticks.len(), ask).await.map_err(refused)
    }
}
