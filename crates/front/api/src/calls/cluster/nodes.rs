//! The calls about nodes: their status, and draining, resuming and removing them.

use model::Role;
use node_services::{NodeDetail, Refused};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::calls::convert;

/// Elements of a node in one response.
const ELEMENTS_MAX: usize = 100;

/// The most orphaned jobs that the removal of a node names.
const ORPHANS_MAX: usize = 1_000;

impl Service {
    pub(crate) async fn list_nodes(&self, caller: &Caller) -> Result<ListNodesResponse, Refused> {
        let hearsay = self.handle.hearsay();
        let (nodes, age) = match self.all_nodes(caller).await {
            Ok(mut nodes) => {
                hearsay.add_to(&mut nodes);
                (nodes, None)
            }
            Err(no_leader @ Refused::Unavailable(_)) => {
                let (nodes, age) = hearsay.nodes_without_leader().ok_or(no_leader)?;
                (nodes, Some(age))
            }
            Err(refused) => return Err(refused),
        };
        Ok(ListNodesResponse {
            without_leader_ms: age.map(|age| age.as_millis() as u64),
            nodes: nodes.into_iter().map(|node| self.node_status(node)).collect(),
        })
    }

    pub(crate) async fn all_nodes(&self, caller: &Caller) -> Result<Vec<NodeStatus>, Refused> {
        caller.require_role(Role::Viewer, "list nodes")?;
        self.handle.nodes().list().await
    }

    pub(crate) async fn get_node(
        &self,
        caller: &Caller,
        request: GetNodeRequest,
    ) -> Result<NodeStatus, Refused> {
        caller.require_role(Role::Viewer, "look at a node")?;
        let NodeDetail { mut node, elements, reservation } =
            self.handle.nodes().get(&request.id, ELEMENTS_MAX).await?;
        self.handle.hearsay().add_to(std::slice::from_mut(&mut node));
        let elements = convert::elements_of_runs(caller, elements);
        Ok(NodeStatus { elements, reservation, ..self.node_status(node) })
    }

    pub(crate) async fn drain_node(
        &self,
        caller: &Caller,
        request: DrainNodeRequest,
    ) -> Result<NodeStatus, Refused> {
        let DrainNodeRequest { id, wait_ms, reason, actor } = request;
        caller.require_role(Role::Operator, "drain a node")?;
        let cause = caller.cause(&actor, reason)?;
        Ok(self
            .node_status(self.handle_for(caller).maintenance().drain(&id, wait_ms, cause).await?))
    }

    pub(crate) async fn plan_drain(
        &self,
        caller: &Caller,
        request: PlanDrainRequest,
    ) -> Result<NodeStatus, Refused> {
        caller.require_role(Role::Operator, "drain a node")?;
        let cause = caller.cause(&request.actor, request.reason.clone())?;
        let node = self.handle_for(caller).maintenance().plan_drain(&request, cause).await?;
        Ok(self.node_status(node))
    }

    pub(crate) async fn drain_gpu(
        &self,
        caller: &Caller,
        request: DrainGpuRequest,
    ) -> Result<NodeStatus, Refused> {
        caller.require_role(Role::Operator, "drain or resume a GPU")?;
        let cause = caller.cause(&request.actor, request.reason.clone())?;
        let node = self.handle_for(caller).maintenance().drain_gpu(&request, cause).await?;
        Ok(self.node_status(node))
    }

    pub(crate) async fn resume_node(
        &self,
        caller: &Caller,
        request: ResumeNodeRequest,
    ) -> Result<ResumeNodeResponse, Refused> {
        let ResumeNodeRequest { id, reason, actor } = request;
        caller.require_role(Role::Operator, "take a node back into work")?;
        let cause = caller.cause(&actor, reason)?;
        let resumed = self.handle_for(caller).maintenance().resume(&id, cause).await?;
        Ok(ResumeNodeResponse { node: resumed.node.map(|node| self.node_status(node)), ..resumed })
    }

    pub(crate) async fn remove_node(
        &self,
        caller: &Caller,
        request: RemoveNodeRequest,
    ) -> Result<RemoveNodeResponse, Refused> {
        let RemoveNodeRequest { id, force, reason, actor } = request;
        // With `force` the caller vouches that the machine is dead. If it is not, a task runs
        // twice.
        if force {
            caller.require_role(Role::Admin, "remove a node by force")?
        } else {
            caller.require_role(Role::Operator, "remove a node")?
        }
        let cause = caller.cause(&actor, reason)?;
        let (node, returned) =
            self.handle_for(caller).maintenance().remove(&id, force, cause).await?;

        let view = self.handle.state().applied_view();
        let orphaned = system::blocking::in_place(|| {
            node_services::query::stranded::orphaned_by(&view.state, node.node_id(), &node.name)
        });
        Ok(RemoveNodeResponse {
            node: Some(node),
            returned,
            orphaned_jobs: orphaned.iter().take(ORPHANS_MAX).map(ToString::to_string).collect(),
            orphaned_jobs_total: orphaned.len() as u64,
        })
    }

    /// The status of a node. Attempts that the node has not started for a long time count as
    /// waiting, even if it has room for them.
    fn node_status(&self, mut node: NodeStatus) -> NodeStatus {
        let view = self.handle.state().applied_view();
        let overdue = view.overdue(node.node_id(), system::now_ms()).min(node.running);
        node.running -= overdue;
        node.waiting += overdue;
        node
    }
}
