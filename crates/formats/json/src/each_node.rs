//! Tasks that run on each node.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How a task runs on each node. The task's `max_parallel` limits the number of nodes at once.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct EachNode {
    /// How long elements wait for an absent node, such as a lost or drained one.
    pub wait_ms: u64,
    /// Whether an element is skipped if its node is still absent after `wait`. Otherwise the run fails.
    pub allow_absent: bool,
    /// Whether an attempt that is lost with its node is repeated. Otherwise `on_lost: requeue` counts as `fail`.
    pub repeat_lost: bool,
    /// Whether the command reboots the node. An element then succeeds when its node is back from a new boot and healthy, within the task's `timeout`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reboots: bool,
}

impl Default for EachNode {
    fn default() -> EachNode {
        (&model::EachNode::default()).into()
    }
}

impl From<&model::EachNode> for EachNode {
    fn from(
        &model::EachNode { wait_ms, allow_absent, repeat_lost, reboots, .. }: &model::EachNode,
    ) -> EachNode {
        EachNode { wait_ms, allow_absent, repeat_lost, reboots }
    }
}

impl EachNode {
    pub(crate) fn into_spec(self, parallel_max: Option<u32>) -> Box<model::EachNode> {
        let EachNode { wait_ms, allow_absent, repeat_lost, reboots } = self;
        Box::new(model::EachNode {
            wait_ms,
            allow_absent,
            repeat_lost,
            reboots,
            parallel_max: parallel_max.unwrap_or(0),
        })
    }
}
