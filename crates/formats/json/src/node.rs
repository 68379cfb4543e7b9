//! Nodes.

use std::collections::BTreeMap;

use proto::api;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ecs::Ecs;
use crate::element::Element;
use crate::format::text;
use crate::generated::{Because, Draining, Forwarding, Heard, Load, Reservation};
use crate::limits::Enforcement;
use crate::shape::Resources;

include!(concat!(env!("OUT_DIR"), "/node.rs"));

/// A node. A node without a worker runs no tasks, and its epoch is 0.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Node {
    /// Its id, which stays the same if its name changes.
    #[schema(format = "uuid")]
    pub id: String,
    /// Its name.
    #[schema(example = "alpha")]
    pub name: String,
    /// Its state: `ready`, `degraded` or `draining` (both with a `reason`), `drained` or
    /// `disconnected`. Without a leader it is `alive`, `silent` or `unknown`.
    #[schema(example = "ready")]
    pub state: String,
    /// Why it is degraded or drained.
    pub reason: Option<String>,
    /// Its resources.
    pub capacity: Option<Resources>,
    /// How much of them is reserved.
    pub reserved: Option<Resources>,
    /// The number of attempts that are running on it.
    pub running: u64,
    /// The number of attempts that are waiting on it, for resources or for the node to start them.
    pub waiting: u64,
    /// Its epoch, which increases each time it is registered anew; 0 if it has no worker.
    pub epoch: u64,
    /// The version of its binary.
    #[schema(example = "0.4.0")]
    pub version: String,
    /// How it tracks and ends the processes of a task.
    #[schema(example = "cgroup-v2")]
    pub containment: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Details if it is drained, which means that nothing is placed on it. `null` if it accepts
    /// tasks, provided that it is connected.
    pub drain: Option<Draining>,
    /// The drain that begins later. Left out if none is planned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub planned_drain: Option<PlannedDrain>,
    /// The GPUs that no further task gets. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drained_gpus: Option<Vec<DrainedGpu>>,
    /// Which limits of tasks it enforces. Left out if it is not connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<Enforcement>,
    /// How busy its machine is. Left out if it is not connected, or has not measured that yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<Load>,
    /// The URL of a node that is a processor, or `ecs://CLUSTER`. Left out for others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// How it runs tasks on AWS ECS. Left out for other nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ecs: Option<Ecs>,
    /// What gossip says about it. Left out for a processor, and for the only member of a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heard: Option<Heard>,
    /// Where it forwards output to. Left out if nowhere, or if it is not connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forwarding: Option<Vec<Forwarding>>,
}

/// A node, and the elements that are placed on it.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct NodeDetail {
    /// The node.
    pub node: Node,
    /// The elements that are placed on it, in the order of their placement; at most 100.
    pub elements: Vec<Element>,
    /// The task that it keeps room for. Left out if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = false)]
    pub reservation: Option<Reservation>,
}

impl From<&api::NodeStatus> for NodeDetail {
    fn from(node: &api::NodeStatus) -> NodeDetail {
        let elements = node.elements.iter().map(Element::from).collect();
        NodeDetail {
            node: Node::from(node),
            elements,
            reservation: node.reservation.as_ref().map(Reservation::from),
        }
    }
}

/// How to drain a node. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Drain {
    /// How long running tasks may continue before they are stopped, in milliseconds; `null` for no
    /// limit.
    #[schema(example = 3_600_000)]
    pub wait_ms: Option<u64>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// When and how to drain a node. It needs either `at` or `delay_ms`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PlanDrain {
    /// When the drain begins.
    pub at: Option<crate::dependencies::NotBefore>,
    /// How long from now it begins, in milliseconds.
    #[schema(example = 86_400_000)]
    pub delay_ms: Option<u64>,
    /// How long running tasks may continue once it has begun, in milliseconds; `null` for no limit.
    #[schema(example = 0)]
    pub wait_ms: Option<u64>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// Why a node is returned to service. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Resume {
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

/// What to add as a node: a processor, which is an HTTP service that runs commands, or a cluster of
/// AWS ECS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AddNode {
    /// What comes before `/job/new`, or `ecs://CLUSTER`.
    #[schema(example = "http://127.0.0.1:1/processor")]
    pub url: String,
    /// The name of the node. No other may have it.
    pub name: String,
    /// How many tasks it runs at once; 1 if omitted.
    pub slots: Option<u32>,
    /// The memory for tasks that reserve any, in bytes.
    pub memory_bytes: u64,
    /// The labels of the node.
    pub labels: BTreeMap<String, String>,
    /// The named secret with its bearer token, or for ECS with `ACCESS_KEY_ID:SECRET_ACCESS_KEY`.
    pub secret: Option<String>,
    /// The authorities of its certificate in PEM, instead of those of the system.
    pub ca: Option<String>,
    /// How tasks are run, if the URL is `ecs://CLUSTER`.
    pub ecs: Option<Ecs>,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl From<AddNode> for api::AddProcessorRequest {
    fn from(add: AddNode) -> api::AddProcessorRequest {
        let secret = add.secret.map(|name| proto::job::SecretRef { name, owner: String::new() });
        api::AddProcessorRequest {
            name: add.name,
            processor: Some(proto::job::Processor {
                url: add.url,
                slots: add.slots.unwrap_or(1),
                memory_bytes: add.memory_bytes,
                secret,
                ca: add.ca.unwrap_or_default(),
                ecs: add.ecs.map(|ecs| Box::new(ecs.into())),
            }),
            labels: add.labels.into_iter().collect(),
            reason: add.reason.unwrap_or_default(),
            actor: add.actor.unwrap_or_default(),
        }
    }
}

/// How to remove a node. All fields are optional.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Remove {
    /// Cuts off a worker-only node: everything that it reports from then on is ignored. It is
    /// removed, and the request answered, when its lease has expired. For a node that is not
    /// connected, the caller confirms that its machine is off: elements that wait for its return
    /// are then started elsewhere, too. Requires the role admin.
    pub force: bool,
    /// A human-readable reason.
    pub reason: Option<String>,
    /// Who makes the request, as `user:NAME`. Only used with the token of the data directory.
    pub actor: Option<String>,
}

impl From<&api::NodeStatus> for Node {
    fn from(node: &api::NodeStatus) -> Node {
        Node {
            id: node.id.clone(),
            name: node.name.clone(),
            state: node.state.clone(),
            reason: text(&node.reason),
            capacity: node.capacity.as_ref().map(Resources::from),
            reserved: node.reserved.as_ref().map(Resources::from),
            running: node.running,
            waiting: node.waiting,
            epoch: node.epoch,
            version: node.version.clone(),
            containment: node.containment.clone(),
            labels: node.labels.iter().map(|(key, value)| (key.clone(), value.clone())).collect(),
            drain: node.drain.as_ref().map(Draining::from),
            planned_drain: node.planned_drain.as_ref().map(PlannedDrain::from),
            drained_gpus: (!node.drained_gpus.is_empty())
                .then(|| node.drained_gpus.iter().map(DrainedGpu::from).collect()),
            limits: node.enforcement.as_ref().map(Enforcement::from),
            load: node.load.as_ref().map(Load::from),
            url: node.processor.as_ref().map(|processor| processor.url.clone()),
            ecs: node.processor.as_ref().and_then(|it| it.ecs.as_deref()).map(Ecs::from),
            heard: node.heard.as_ref().map(Heard::from),
            forwarding: (!node.forwarding.is_empty())
                .then(|| node.forwarding.iter().map(Forwarding::from).collect()),
        }
    }
}
