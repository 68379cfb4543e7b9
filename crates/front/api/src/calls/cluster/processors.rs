//! The call that adds a processor.

use model::Role;
use node_services::Refused;
use proto::api::{AddProcessorRequest, GetNodeRequest, NodeStatus};
use proto::job::Label;

use crate::auth::caller::Caller;
use crate::calls::Service;

impl Service {
    pub(crate) async fn add_processor(
        &self,
        caller: &Caller,
        request: AddProcessorRequest,
    ) -> Result<NodeStatus, Refused> {
        let AddProcessorRequest { name, processor, labels, reason, actor } = request;
        // Like a node that joins, it is trusted with the tasks of all users.
        caller.require_role(Role::Admin, "add a node")?;
        let mut labels: Vec<_> =
            labels.into_iter().map(|(key, value)| Label { key, value }).collect();
        labels.sort_by(|a, b| a.key.cmp(&b.key));
        let handle = self.handle_for(caller);
        let cause = caller.cause(&actor, reason)?;
        let id =
            handle.processors().add(name, processor.unwrap_or_default(), labels, cause).await?;
        self.get_node(caller, GetNodeRequest { id: id.to_string() }).await
    }
}
