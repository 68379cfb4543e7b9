//! The calls that send a signal to elements, and that requeue them.

use node_services::Refused;
use proto::api::{
    RequeueElementsRequest, RequeueElementsResponse, RequeuedRun, SignalElementsRequest,
    SignalElementsResponse, SignaledRun,
};

use super::many::{Changed, Ids, Located, Right};
use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn signal_elements(
        &self,
        caller: &Caller,
        request: SignalElementsRequest,
    ) -> Result<SignalElementsResponse, Refused> {
        let SignalElementsRequest { id, ids, signal, to, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        let to = proto::job::SignalTarget::try_from(to)
            .map_err(|_| invalid("to: must be one of ALL, MAIN, STEPS"))?;
        caller.require_submitter_or_slurm_job("signal a task")?;
        let cause = &caller.cause(&actor, reason)?;
        let is_list = !ids.is_empty();
        let right = Right::Own("signal a task of another user's run");
        let selection = self.select(caller, Ids::one_or_list(id, ids)?, right).await?;

        let control = selection.run_control();
        let send = |Located { id, .. }| async move {
            let (run, signaled) = control.signal(&id, signal, to.into(), cause.clone()).await?;
            Ok(SignaledRun { run: run.0, signaled })
        };
        let Changed { done, refused, other_owners } = selection.change_each(send).await?;
        Ok(SignalElementsResponse {
            run: done.first().map_or(0, |first| first.run),
            signaled: done.iter().map(|one| one.signaled).sum(),
            runs: if is_list { done } else { Vec::new() },
            other_owners,
            refused,
        })
    }

    pub(crate) async fn requeue_elements(
        &self,
        caller: &Caller,
        request: RequeueElementsRequest,
    ) -> Result<RequeueElementsResponse, Refused> {
        let RequeueElementsRequest { id, ids, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_submitter_or_slurm_job("requeue a task")?;
        let cause = &caller.cause(&actor, reason)?;
        let is_list = !ids.is_empty();
        let right = Right::Own("requeue a task of another user's run");
        let selection = self.select(caller, Ids::one_or_list(id, ids)?, right).await?;

        let control = selection.run_control();
        let requeue = |Located { id, .. }| async move {
            let (run, requeued) = control.requeue(&id, cause.clone()).await?;
            Ok(RequeuedRun { run: run.0, requeued })
        };
        let Changed { done, refused, other_owners } = selection.change_each(requeue).await?;
        Ok(RequeueElementsResponse {
            run: done.first().map_or(0, |first| first.run),
            requeued: done.iter().map(|one| one.requeued).sum(),
            runs: if is_list { done } else { Vec::new() },
            other_owners,
            refused,
        })
    }
}
