//! The calls that hold runs, release them and change their settings.

use std::collections::BTreeSet;

use model::{JobGraph, ReasonCode, Role};
use node_services::Refused;
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn hold_runs(
        &self,
        caller: &Caller,
        request: HoldRunsRequest,
    ) -> Result<HoldRunsResponse, Refused> {
        let HoldRunsRequest { ids, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("hold a run")?;
        let cause = caller.cause(&actor, reason)?;
        let ids = self.locate_all_own(caller, ids, "hold another user's run").await?;
        let other_owners = self.other_owners(caller, &ids).await?;

        let handle = self.handle_for(caller);
        let mut held = Vec::new();
        for id in ids {
            held.push(handle.run_control().hold(&id, cause.clone()).await?);
        }
        Ok(HoldRunsResponse { held, other_owners })
    }

    pub(crate) async fn release_runs(
        &self,
        caller: &Caller,
        request: ReleaseRunsRequest,
    ) -> Result<ReleaseRunsResponse, Refused> {
        let ReleaseRunsRequest { ids, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("release a run")?;
        let cause = caller.cause(&actor, reason)?;
        let ids = self.locate_all_own(caller, ids, "release another user's run").await?;
        let other_owners = self.other_owners(caller, &ids).await?;

        let handle = self.handle_for(caller);
        let mut released = Vec::new();
        for id in ids {
            released.push(handle.run_control().release(&id, cause.clone()).await?);
        }
        Ok(ReleaseRunsResponse { released, other_owners })
    }

    pub(crate) async fn set_priority(
        &self,
        caller: &Caller,
        request: SetPriorityRequest,
    ) -> Result<SetPriorityResponse, Refused> {
        let SetPriorityRequest { ids, priority, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_role(Role::Submitter, "change the priority of a run")?;
        let cause = caller.cause(&actor, reason)?;
        let ids =
            self.locate_all_own(caller, ids, "change the priority of another user's run").await?;
        let other_owners = self.other_owners(caller, &ids).await?;

        let handle = self.handle_for(caller);
        let mut runs = Vec::new();
        for id in ids {
            runs.push(handle.run_control().set_priority(&id, priority, cause.clone()).await?.0);
        }
        Ok(SetPriorityResponse { runs, other_owners })
    }

    pub(crate) async fn set_timeout(
        &self,
        caller: &Caller,
        request: SetTimeoutRequest,
    ) -> Result<SetTimeoutResponse, Refused> {
        let SetTimeoutRequest { ids, timeout_ms, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("change the timeout of a run")?;
        let cause = caller.cause(&actor, reason)?;
        let ids =
            self.locate_all_own(caller, ids, "change the timeout of another user's run").await?;
        let other_owners = self.other_owners(caller, &ids).await?;

        let handle = self.handle_for(caller);
        let may_raise = caller.may_change_all();
        let mut runs = Vec::new();
        for id in ids {
            runs.push(
                handle
                    .run_control()
                    .set_timeout(&id, timeout_ms, may_raise, cause.clone())
                    .await?
                    .0,
            );
        }

        let mut warnings = Vec::new();
        for run in &runs {
            warnings.extend(self.old_timeout_warning(*run).await);
        }
        Ok(SetTimeoutResponse { runs, warnings, other_owners })
    }

    pub(crate) async fn set_array_limit(
        &self,
        caller: &Caller,
        request: SetArrayLimitRequest,
    ) -> Result<UpdatedRun, Refused> {
        let SetArrayLimitRequest { id, parallel_max, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("change the limit of an array")?;
        let cause = caller.cause(&actor, reason)?;
        let id = self.locate_own(caller, &id, "change the limit of another user's array").await?;
        let other_owners = self.other_owners(caller, std::slice::from_ref(&id)).await?;

        let handle = self.handle_for(caller);
        let run = handle.run_control().set_array_limit(&id, parallel_max, cause).await?;
        Ok(UpdatedRun { run: run.0, other_owners })
    }

    pub(crate) async fn set_after(
        &self,
        caller: &Caller,
        request: SetAfterRequest,
    ) -> Result<UpdatedRun, Refused> {
        let SetAfterRequest { id, after, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("change the dependencies of a run")?;
        let cause = caller.cause(&actor, reason)?;
        let id =
            self.locate_own(caller, &id, "change the dependencies of another user's run").await?;
        let other_owners = self.other_owners(caller, std::slice::from_ref(&id)).await?;

        let links = proto::job::JobGraph { after, ..Default::default() };
        let after = JobGraph::try_from(links).map_err(invalid)?.after;
        let run = self.handle_for(caller).run_control().set_after(&id, after, cause).await?;
        Ok(UpdatedRun { run: run.0, other_owners })
    }

    /// Returns a warning if `run`, whose timeout was just changed, has attempts on nodes that do not respond.
    /// The change is already committed, so a failure to find that out is ignored.
    async fn old_timeout_warning(&self, run: u64) -> Option<String> {
        let groups = self.handle.runs().why(&run.to_string()).await.ok()?;
        let reasons = groups.into_iter().flat_map(|group| group.reasons);
        let silent: BTreeSet<String> = reasons
            .filter(|reason| reason.code == ReasonCode::NodeSilent)
            .map(|reason| reason.node)
            .collect();

        let first = silent.first()?;
        let nodes = match silent.len() - 1 {
            0 => format!("node {first} does not respond; until it is back"),
            more => format!("node {first} and {more} more do not respond; until they are back"),
        };
        Some(format!(
            "{nodes}, the old timeout applies there, and may still end the tasks of run {run}"
        ))
    }
}
