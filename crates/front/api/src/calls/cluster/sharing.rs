//! The calls for shares, quotas and usage.

use model::{Role, RunId};
use node_services::Refused;
use proto::api::*;
use proto::record::SetShares;

use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn list_shares(&self, caller: &Caller) -> Result<Shares, Refused> {
        caller.require_role(Role::Viewer, "list shares")?;
        self.handle.sharing().shares().await
    }

    pub(crate) async fn set_shares(
        &self,
        caller: &Caller,
        request: SetSharesRequest,
    ) -> Result<Shares, Refused> {
        let SetSharesRequest {
            fair_share,
            half_life_ms,
            min_run_time_ms,
            guesses,
            weights,
            reason,
            actor,
        } = request;
        caller.require_role(Role::Operator, "set shares")?;
        let set = SetShares {
            fair_share,
            half_life_ms,
            min_run_time_ms,
            guesses,
            weights,
            ..SetShares::default()
        };
        self.handle_for(caller).sharing().set_shares(set, caller.cause(&actor, reason)?).await
    }

    pub(crate) async fn list_quotas(&self, caller: &Caller) -> Result<Quotas, Refused> {
        caller.require_role(Role::Viewer, "list quotas")?;
        self.handle.sharing().quotas().await
    }

    pub(crate) async fn set_quota(
        &self,
        caller: &Caller,
        request: SetQuotaRequest,
    ) -> Result<Quotas, Refused> {
        let SetQuotaRequest { owner, quota, reset, reason, actor } = request;
        caller.require_role(Role::Operator, "set a quota")?;
        let quota = quota.unwrap_or_default().into();
        let cause = caller.cause(&actor, reason)?;
        self.handle_for(caller).sharing().set_quota(owner, quota, reset, cause).await
    }

    pub(crate) async fn get_usage(
        &self,
        caller: &Caller,
        request: GetUsageRequest,
    ) -> Result<UsageReport, Refused> {
        caller.require_role(Role::Viewer, "look at the usage")?;
        let mut report = self.handle.sharing().usage(request, &caller.observer()).await?;
        if caller.narrowing.hides_any() {
            report.storage.retain(|row| row.owner == caller.owner);
        }
        Ok(report)
    }

    pub(crate) async fn get_workload(
        &self,
        caller: &Caller,
        request: GetWorkloadRequest,
    ) -> Result<Workload, Refused> {
        caller.require_role(Role::Viewer, "read the history")?;
        self.handle.sharing().workload(request.since_ms, RunId(request.from_run)).await
    }
}
