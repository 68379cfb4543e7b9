//! The call that moves elements to another node.

use model::{Purpose, Role};
use node_services::Refused;
use proto::api::{MoveElementsRequest, MoveElementsResponse};

use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn move_elements(
        &self,
        caller: &Caller,
        request: MoveElementsRequest,
    ) -> Result<MoveElementsResponse, Refused> {
        let MoveElementsRequest { id, to, reason, actor } = request;
        let caller = &caller.acting_as(&actor);
        caller.require_role(Role::Submitter, "move a task")?;
        let cause = caller.cause(&actor, reason)?;
        let id = self
            .locate_own(caller, &id, Purpose::Control, "move a task of another user's run")
            .await?;
        let to = Some(to.as_str()).filter(|to| !to.is_empty());
        let other_owners = self.other_owners(caller, &id).await?;
        let moved = self.handle_for(caller).run_control().move_elements(&id, to, cause).await?;
        Ok(MoveElementsResponse { other_owners, ..moved })
    }
}
