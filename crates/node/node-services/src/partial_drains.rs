//! Drains that leave their node in service for now: a planned one, and that of one GPU.

use std::collections::BTreeSet;

use model::{Cause, Hinted, NodeId, Refused};
use node_cluster::commit::{check_lengths, unexpected};
use proto::api::{DrainGpuRequest, NodeStatus, PlanDrainRequest};
use proto::record::command::Kind;
use proto::record::{DrainGpu, PlanDrain};
use query::View;
use state_machine::Answer;

use crate::maintenance::{Maintenance, WAIT_MAX, check_wait};
use crate::nodes::find;

impl Maintenance<'_> {
    /// Plans a drain for `at_ms`, or for `delay_ms` from now if that is 0.
    pub async fn plan_drain(
        &self,
        request: &PlanDrainRequest,
        because: Cause,
    ) -> Result<NodeStatus, Refused> {
        check_lengths(&because)?;
        check_wait(request.wait_ms)?;
        let view = self.state.view().await?;
        let node = find_worker(&view, &request.id)?.id;

        let now_ms = system::now_ms();
        let at_ms = match (request.at_ms, request.delay_ms) {
            (0, delay_ms) => now_ms.saturating_add(delay_ms),
            (at_ms, 0) => at_ms,
            _ => return Err(Refused::invalid("delay_ms: cannot be given together with a time")),
        };
        if at_ms <= now_ms || u128::from(at_ms - now_ms) > WAIT_MAX.as_millis() {
            return Err(Refused::Invalid(Hinted::new(
                "the drain has to begin in the future, and within a year",
                "a time without a zone is in UTC; to drain the node now, give no time",
            )));
        }

        let plan = PlanDrain {
            node_id: node.to_bytes(),
            at_ms,
            wait_ms: request.wait_ms,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.commit_change(Kind::PlanDrain(plan), node).await
    }

    /// Drains one GPU of a node, or returns it to service.
    pub async fn drain_gpu(
        &self,
        request: &DrainGpuRequest,
        because: Cause,
    ) -> Result<NodeStatus, Refused> {
        check_lengths(&because)?;
        let view = self.state.view().await?;
        let node = find_worker(&view, &request.id)?;

        // A GPU that is missing may come back, and should then stay out.
        let numbers = node.reported_gpus().usable_for(0).chain(node.missing_gpus.iter());
        let drained = node.drained_gpus.keys().copied();
        let numbers = BTreeSet::from_iter(numbers.map(|at| at as u32).chain(drained));
        if !numbers.contains(&request.gpu) {
            let numbers = Vec::from_iter(numbers.iter().map(u32::to_string));
            let has = if numbers.is_empty() { "none".to_owned() } else { numbers.join(", ") };
            let (name, gpu) = (&node.name, request.gpu);
            return Err(Refused::invalid(format!("node `{name}` has no GPU {gpu}; it has {has}")));
        }

        let drain = DrainGpu {
            node_id: node.id.to_bytes(),
            gpu: request.gpu,
            resumes: request.resume,
            because: Some(because.into()),
            from: self.committer.source(),
        };
        self.commit_change(Kind::DrainGpu(drain), node.id).await
    }

    async fn commit_change(&self, command: Kind, node: NodeId) -> Result<NodeStatus, Refused> {
        match self.committer.commit(command).await? {
            Answer::Done => self.node_status(node).await,
            other => Err(unexpected(other)),
        }
    }
}

fn find_worker<'a>(view: &'a View, id: &str) -> Result<&'a state_machine::Node, Refused> {
    let found = find(query::nodes(view), id)?;
    let node = view.state.node(found.node_id());
    node.ok_or_else(|| Refused::invalid(format!("node `{}` runs no tasks", found.name)))
}
