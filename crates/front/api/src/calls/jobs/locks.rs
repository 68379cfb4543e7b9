//! The calls for locks.

use model::Role;
use node_services::Refused;
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn set_lock(
        &self,
        caller: &Caller,
        request: SetLockRequest,
    ) -> Result<LockStatus, Refused> {
        let SetLockRequest { name, size, reason, actor } = request;
        // A lock belongs to nobody, and its size decides about the runs of all users.
        caller.require_role(Role::Operator, "set the size of a lock")?;
        self.handle_for(caller).locks().set(&name, size, caller.cause(&actor, reason)?).await
    }

    pub(crate) async fn list_locks(&self, caller: &Caller) -> Result<ListLocksResponse, Refused> {
        caller.require_role(Role::Viewer, "list locks")?;
        Ok(ListLocksResponse { locks: self.handle.locks().list().await? })
    }
}
