//! The calls for graphs: showing one, and approving a task.

use model::{Role, Sight, TaskPosition, TaskState};
use node_services::Refused;
use node_services::query::{Outline, RunGraph, sight_of};
use proto::api::*;

use crate::auth::caller::Caller;
use crate::calls::Service;
use crate::calls::convert;

impl Service {
    pub(crate) async fn get_graph(
        &self,
        caller: &Caller,
        request: GetGraphRequest,
    ) -> Result<GetGraphResponse, Refused> {
        caller.require_role(Role::Viewer, "look at a run")?;
        let observer = caller.observer();
        let (_, id) = self.locate(caller, &request.id).await?;
        let runs = self
            .handle
            .runs()
            .graph(&id)
            .await?
            .into_iter()
            .map(|run| (sight_of(&observer, &run.spec), run));
        let seen = runs
            .filter(|(sight, _)| *sight > Sight::Nothing)
            .map(|(sight, run)| graph(run.seen(sight)));
        Ok(GetGraphResponse { runs: seen.collect() })
    }
}

fn graph(graph: RunGraph) -> GraphOfRun {
    let RunGraph { summary, spec, counts, awaiting_approval, children } = graph;
    let task = |((task, counts), position): ((&model::TaskSpec, _), TaskPosition)| GraphTask {
        status: Some(convert::task(task, counts)),
        state: TaskState::overall(counts.keys().copied()).to_string(),
        graph: task.graph.get().map(Into::into),
        awaits_approval: awaiting_approval.binary_search(&position).is_ok(),
    };
    GraphOfRun {
        run: Some(summary),
        graph: spec.graph.get().map(Into::into),
        tasks: spec.tasks.iter().zip(&counts).zip(0..).map(task).collect(),
        children,
    }
}
