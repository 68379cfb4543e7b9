//! The graph of a run, and approvals.

use std::collections::BTreeMap;

use model::TaskGraph;
use proto::{api, job};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::dependencies::{After, Rule};
use crate::format::text;
use crate::generated::Child;
use crate::run::{Parent, Run, counts};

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
        let after = |after: &job::After| After {
            run: after.run,
            rule: rule(&after.rule),
            or_start: after.or_start,
            same_index: after.same_index,
            index: after.index,
        };
        let of_run = |of: &api::GraphOfRun| GraphOfRun {
            run: Run::from(&of.run.clone().unwrap_or_default()),
            parent: of.graph.as_ref().and_then(|graph| graph.parent).map(Parent::from),
            after: of.graph.iter().flat_map(|graph| &graph.after).map(after).collect(),
            tasks: of.tasks.iter().map(GraphTask::from).collect(),
            children: of.children.iter().map(Child::from).collect(),
        };
        Graph { runs: answer.runs.iter().map(of_run).collect() }
    }
}

impl From<&api::GraphTask> for GraphTask {
    fn from(task: &api::GraphTask) -> GraphTask {
        let status = task.status.clone().unwrap_or_default();
        let graph = task.graph.clone().unwrap_or_default();
        let element_wise =
            |need: &String| need.strip_suffix(TaskGraph::ELEMENT_WISE).map(str::to_owned);
        let parent = |need: &String| element_wise(need).unwrap_or_else(|| need.clone());
        GraphTask {
            name: status.name,
            state: task.state.clone(),
            elements: status.elements,
            counts: counts(&status.counts),
            needs: graph.needs.iter().map(parent).collect(),
            element_wise: graph.needs.iter().filter_map(element_wise).collect(),
            rule: rule(&graph.rule),
            condition: text(&graph.condition),
            each: text(&graph.each),
            allow_failure: graph.allow_failure,
            finally: graph.is_finally,
            awaits_approval: task.awaits_approval,
        }
    }
}

/// The rule with this name. Messages have no name for the default.
fn rule(name: &str) -> Rule {
    name.parse::<model::Rule>().unwrap_or_default().into()
}

/// Which task to approve. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Approve {
    /// The name of the task. It may be left out if only one waits for an approval.
    pub task: Option<String>,
    /// With `-` in the path: the runs to change.
    #[schema(min_items = 1, max_items = 100_000)]
    pub ids: Option<Vec<String>>,
    /// A human-readable reason.
    #[schema(max_length = 1000)]
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

#[cfg(test)]
mod tests {
    use model::job::graph::Each;

    use super::*;

    #[test]
    fn a_task_has_the_dependencies_of_its_message() {
        let shown = |graph: &TaskGraph| {
            GraphTask::from(&api::GraphTask { graph: Some(graph.into()), ..Default::default() })
        };
        let task = shown(&TaskGraph {
            needs: vec!["list".to_owned(), "fetch[*]".to_owned()].into(),
            rule: model::Rule::AnyFailed,
            each: Some(Box::new(Each { task: "list".to_owned(), parallel_max: 2 })),
            ..Default::default()
        });
        assert_eq!(task.needs, ["list", "fetch"]);
        assert_eq!(task.element_wise, ["fetch"]);
        assert_eq!((task.rule, task.each.as_deref()), (Rule::AnyFailed, Some("list")));
        let alone = shown(&TaskGraph::default());
        assert_eq!((alone.rule, alone.each), (Rule::AllSuccess, None));
    }
}
