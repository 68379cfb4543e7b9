//! The call that cancels runs, or parts of them.

use model::{RunSelector, Selector};
use node_services::Refused;
use proto::api::{CancelRequest, CancelResponse, Canceled};

use super::many::{Changed, Ids, Located, Right};
use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn cancel(
        &self,
        caller: &Caller,
        request: CancelRequest,
    ) -> Result<CancelResponse, Refused> {
        let CancelRequest { ids, reason, actor, force, keep_going } = request;
        let caller = &caller.acting_as(&actor);
        if caller.narrowing.jobs.is_empty() {
            caller.require_submitter_or_task("cancel a run")?;
        }
        let cause = &caller.cause(&actor, reason)?;
        let selection = self.select(caller, Ids::list(ids, keep_going), Right::Cancel).await?;

        let control = selection.run_control();
        let cancel = |Located { given, id }| async move {
            let canceled = control.cancel(&id, cause.clone(), force).await?;
            let is_last = Selector::parse(&given).is_ok_and(|it| it.run == RunSelector::Last);
            Ok(Canceled { id: if is_last { id } else { given }, ..canceled })
        };
        let Changed { done, refused, other_owners } = selection.change_each(cancel).await?;
        Ok(CancelResponse { canceled: done, other_owners, refused })
    }
}
