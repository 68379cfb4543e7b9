//! The calls for pools.

use model::Role;
use node_services::Refused;
use proto::api::pools_server::Pools;
use proto::api::{
    AddPoolRequest, ListPoolsRequest, ListPoolsResponse, PoolStatus, RemovePoolRequest,
};
use proto::job::pool::Provider;
use tonic::{Request, Response, Status};

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::calls::unary::{respond, unpack};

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

#[tonic::async_trait]
impl Pools for Service {
    async fn add_pool(
        &self,
        request: Request<AddPoolRequest>,
    ) -> Result<Response<PoolStatus>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::add_pool(self, &caller, request).await)
    }

    async fn list_pools(
        &self,
        request: Request<ListPoolsRequest>,
    ) -> Result<Response<ListPoolsResponse>, Status> {
        let (caller, _) = unpack(request)?;
        respond(Service::list_pools(self, &caller).await)
    }

    async fn remove_pool(
        &self,
        request: Request<RemovePoolRequest>,
    ) -> Result<Response<PoolStatus>, Status> {
        let (caller, request) = unpack(request)?;
        respond(Service::remove_pool(self, &caller, request).await)
    }
}
