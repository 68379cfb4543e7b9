//! The calls that send a signal to elements, and that requeue them.

use node_services::Refused;
use proto::api::{
    RequeueElementsRequest, RequeueElementsResponse, SignalElementsRequest, SignalElementsResponse,
};

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::reply::refusal::invalid;

impl Service {
    pub(crate) async fn signal_elements(
        &self,
        caller: &Caller,
        request: SignalElementsRequest,
    ) -> Result<SignalElementsResponse, Refused> {
        let SignalElementsRequest { id, signal, to, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        let to = proto::job::SignalTarget::try_from(to)
            .map_err(|_| invalid("to: must be one of ALL, MAIN, STEPS"))?;
        let id = self.own(caller, &id, "signal").await?;
        let cause = caller.cause(&actor, reason)?;
        let other_owners = self.other_owners(caller, std::slice::from_ref(&id)).await?;
        let (run, signaled) =
            self.handle_for(caller).run_control().signal(&id, signal, to.into(), cause).await?;
        Ok(SignalElementsResponse { run: run.0, signaled, other_owners })
    }

    pub(crate) async fn requeue_elements(
        &self,
        caller: &Caller,
        request: RequeueElementsRequest,
    ) -> Result<RequeueElementsResponse, Refused> {
        let RequeueElementsRequest { id, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        let id = self.own(caller, &id, "requeue").await?;
        let cause = caller.cause(&actor, reason)?;
        let other_owners = self.other_owners(caller, std::slice::from_ref(&id)).await?;
        let (run, requeued) = self.handle_for(caller).run_control().requeue(&id, cause).await?;
        Ok(RequeueElementsResponse { run: run.0, requeued, other_owners })
    }

    /// The id to go on with, if the caller may change that run.
    async fn own(&self, caller: &Caller, id: &str, verb: &str) -> Result<String, Refused> {
        caller.require_submitter_or_slurm_job(&format!("{verb} a task"))?;
        self.locate_own(caller, id, &format!("{verb} a task of another user's run")).await
    }
}
