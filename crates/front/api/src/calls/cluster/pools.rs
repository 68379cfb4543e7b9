//! The calls for pools.

use model::Role;
use node_services::Refused;
use proto::api::{AddPoolRequest, ListPoolsResponse, PoolStatus, RemovePoolRequest};
use proto::job::pool::Provider;

use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn add_pool(
        &self,
        caller: &Caller,
        request: AddPoolRequest,
    ) -> Result<PoolStatus, Refused> {
        let AddPoolRequest { pool, replace, reason, actor } = request;
        // Its machines cost money, and are trusted with the tasks of all users.
        caller.require_role(Role::Admin, "add a pool")?;
        let handle = self.handle_for(caller);
        let cause = caller.cause(&actor, reason)?;
        handle.pools().add(pool.unwrap_or_default(), replace, cause).await
    }

    pub(crate) async fn list_pools(&self, caller: &Caller) -> Result<ListPoolsResponse, Refused> {
        caller.require_role(Role::Viewer, "list pools")?;
        let mut pools = self.handle.pools().list().await?;
        if caller.role < Role::Admin {
            for pool in pools.iter_mut().filter_map(|status| status.pool.as_mut()) {
                pool.setup.clear();
                if let Some(Provider::Program(program)) = &mut pool.provider {
                    program.options.clear();
                }
            }
        }
        Ok(ListPoolsResponse { pools })
    }

    pub(crate) async fn remove_pool(
        &self,
        caller: &Caller,
        request: RemovePoolRequest,
    ) -> Result<PoolStatus, Refused> {
        let RemovePoolRequest { name, force, reason, actor } = request;
        caller.require_role(Role::Admin, "remove a pool")?;
        let handle = self.handle_for(caller);
        let cause = caller.cause(&actor, reason)?;
        handle.pools().remove(&name, force, cause).await
    }
}
