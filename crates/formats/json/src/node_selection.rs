//! Which nodes may run a task.

use model::Constraint;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Which nodes may run a task, and which are preferred. Responses leave out empty lists.
///
/// A condition on the labels of a node is one of `gpu=a100`, `gpu!=a100`, `gpu` (the node has this
/// label) and `!gpu` (it does not).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodeSelection {
    /// Conditions that the labels of the node must meet.
    #[schema(example = json!(["gpu=a100"]))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub constraints: Vec<String>,
    /// Conditions for preferred nodes. Nodes that meet all of them are used first.
    #[schema(example = json!(["disk=ssd"]))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub prefer: Vec<String>,
    /// The names or ids of the nodes that may run it; if empty, any node.
    #[schema(example = json!(["node-01"]))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// Whether it may run on a node that is drained, which then does not stop it. It has to name its
    /// nodes, or run on each node. Requires the role operator.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_drained: bool,
}

impl From<&model::NodeSelection> for NodeSelection {
    fn from(nodes: &model::NodeSelection) -> NodeSelection {
        let texts = |constraints: &[Constraint]| -> Vec<String> {
            constraints.iter().map(Constraint::to_string).collect()
        };
        NodeSelection {
            constraints: texts(&nodes.constraints),
            prefer: texts(&nodes.prefer),
            names: nodes.names.clone(),
            allow_drained: nodes.allow_drained,
        }
    }
}

impl NodeSelection {
    /// The selection. What cannot be converted is passed to `fault` and left out.
    pub(crate) fn into_spec(self, fault: &mut impl FnMut(&str, &str)) -> model::NodeSelection {
        model::NodeSelection {
            constraints: constraints("nodes.constraints", &self.constraints, fault),
            prefer: constraints("nodes.prefer", &self.prefer, fault),
            names: self.names,
            allow_drained: self.allow_drained,
        }
    }
}

fn constraints(
    field: &str,
    texts: &[String],
    fault: &mut impl FnMut(&str, &str),
) -> Vec<Constraint> {
    let mut parsed = Vec::new();
    for (at, text) in texts.iter().enumerate() {
        match Constraint::parse(text) {
            Ok(constraint) => parsed.push(constraint),
            Err(problem) => fault(&format!("{field}[{at}]"), &problem.to_string()),
        }
    }
    parsed
}
