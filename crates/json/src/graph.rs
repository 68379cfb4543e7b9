//! The graph of a run, and approvals.

use std::collections::BTreeMap;

use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::dependencies::{After, Rule};
use crate::format::text;
use crate::run::{Child, Parent, Run, counts};

/// A run and the runs below it.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Graph {
    /// The run, and then its descendants, level by level: at most 1,000.
    pub runs: Vec<GraphOfRun>,
}

/// The graph of one run.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct GraphOfRun {
    /// A summary of the run.
    pub run: Run,
    /// The attempt that has submitted it; `null` if it is not a child.
    pub parent: Option<Parent>,
    /// The runs that it waits for.
    pub after: Vec<After>,
    /// Its tasks, in the order of its job.
    pub tasks: Vec<GraphTask>,
    /// The runs that its tasks have submitted.
    pub children: Vec<Child>,
}

/// A task with its state and its dependencies.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct GraphTask {
    /// Its name.
    pub name: String,
    /// The state of its elements together.
    #[schema(example = "waiting")]
    pub state: String,
    /// The number of its elements; 1 for a task with `each` until it has its items.
    pub elements: u64,
    /// The number of elements in each state; only states that occur.
    pub counts: BTreeMap<String, u64>,
    /// The names of its parents.
    pub needs: Vec<String>,
    /// Those of them whose elements it needs one by one.
    pub element_wise: Vec<String>,
    /// How its parents must have ended.
    pub rule: Rule,
    /// Its condition; `null` for none.
    #[serde(rename = "if")]
    pub condition: Option<String>,
    /// The task whose list gives it its items; `null` for none.
    pub each: Option<String>,
    /// Whether the run may succeed although it fails.
    pub allow_failure: bool,
    /// Whether it runs after all other tasks.
    pub finally: bool,
    /// Whether it waits for nothing but a person.
    pub awaits_approval: bool,
}

impl From<&api::GetGraphResponse> for Graph {
    fn from(answer: &api::GetGraphResponse) -> Graph {
        let of_run = |of: &api::GraphOfRun| {
            let graph = of.graph.clone().and_then(|graph| model::JobGraph::try_from(graph).ok());
            GraphOfRun {
                run: Run::from(&of.run.clone().unwrap_or_default()),
                parent: Parent::of(of.graph.as_ref()),
                after: graph.iter().flat_map(|graph| &graph.after).map(After::from).collect(),
                tasks: of.tasks.iter().map(GraphTask::from).collect(),
                children: of.children.iter().map(Child::from).collect(),
            }
        };
        Graph { runs: answer.runs.iter().map(of_run).collect() }
    }
}

impl From<&api::GraphTask> for GraphTask {
    fn from(task: &api::GraphTask) -> GraphTask {
        let status = task.status.clone().unwrap_or_default();
        let graph = task.graph.clone().and_then(|graph| model::TaskGraph::try_from(graph).ok());
        let graph = graph.unwrap_or_default();
        let element_wise = graph.parents().filter(|(_, is_element_wise)| *is_element_wise);
        GraphTask {
            name: status.name,
            state: task.state.clone(),
            elements: status.elements,
            counts: counts(&status.counts),
            needs: graph.parents().map(|(name, _)| name.to_owned()).collect(),
            element_wise: element_wise.map(|(name, _)| name.to_owned()).collect(),
            rule: graph.rule.into(),
            condition: text(&graph.condition),
            each: graph.each.map(|each| each.task),
            allow_failure: graph.allow_failure,
            finally: graph.is_finally,
            awaits_approval: task.awaits_approval,
        }
    }
}

/// Which task to approve. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Approve {
    /// The name of the task. It may be left out if only one waits for an approval.
    pub task: Option<String>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// The task that was approved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Approved {
    /// The number of its run.
    pub run: u64,
    /// Its name.
    pub task: String,
}

impl From<&api::ApproveResponse> for Approved {
    fn from(answer: &api::ApproveResponse) -> Approved {
        Approved { run: answer.run, task: answer.task.clone() }
    }
}
