//! The calls that delete runs, and that keep them for good.
//!
//! Only operators may purge, even their own runs: `usage` is computed from history, so a purge
//! erases what an owner has used.

use model::Role;
use node_services::Refused;
use node_services::query::{Need, Purged};
use proto::api::*;

use super::filter;
use super::many::{Changed, Ids, Located, Right};
use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn purge(
        &self,
        caller: &Caller,
        request: PurgeRequest,
    ) -> Result<PurgeResponse, Refused> {
        let PurgeRequest { filter, dry_run, reason, actor } = request;
        caller.require_role(Role::Operator, "purge runs")?;
        let filter = filter.unwrap_or_default();
        let what = filter::describe(&filter);
        let cause = caller.cause(&actor, reason)?;
        // Without a cause, the purge only counts the runs.
        let cause = (!dry_run).then_some(cause);
        let filter = filter::runs_of_one_namespace(filter)?;
        let handle = self.handle_for(caller);
        handle.purges().check_name(&filter, &caller.acting_as(&actor).observer()).await?;
        Ok(response(handle.purges().purge(filter, what, cause).await?))
    }

    pub(crate) async fn purge_runs(
        &self,
        caller: &Caller,
        request: PurgeRunsRequest,
    ) -> Result<PurgeResponse, Refused> {
        let PurgeRunsRequest { runs, dry_run, reason, actor } = request;
        caller.require_role(Role::Operator, "purge runs")?;
        let cause = caller.cause(&actor, reason)?;
        let cause = (!dry_run).then_some(cause);
        Ok(response(self.handle_for(caller).purges().purge_runs(&runs, cause).await?))
    }

    pub(crate) async fn keep_runs(
        &self,
        caller: &Caller,
        request: KeepRunsRequest,
    ) -> Result<KeepRunsResponse, Refused> {
        let KeepRunsRequest { ids, undo, reason, actor, keep_going } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_role(Role::Submitter, "keep a run")?;
        let cause = &caller.cause(&actor, reason)?;
        let selection = self.select(caller, Ids::list(ids, keep_going), Right::Keep).await?;

        let control = selection.run_control();
        let keep =
            |Located { id, .. }| async move { Ok(control.keep(&id, undo, cause.clone()).await?.0) };
        let Changed { done, refused, other_owners } = selection.change_each(keep).await?;
        Ok(KeepRunsResponse { runs: done, is_kept: !undo, other_owners, refused })
    }
}

fn response(purged: Purged) -> PurgeResponse {
    let Purged { runs, elements, bytes, kept, spared } = purged;
    let spared = spared.into_iter().map(|(run, need)| SparedRun {
        run: run.0,
        reason: need.name().to_owned(),
        rerun: if let Need::Rerun(rerun) = need { rerun.0 } else { 0 },
        text: need.to_string(),
    });
    PurgeResponse { runs, elements, bytes, kept, spared: spared.collect() }
}
