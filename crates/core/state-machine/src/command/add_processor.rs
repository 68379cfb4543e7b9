//! `AddProcessor`: adds a node that is an HTTP service. The leader acts as its worker part.

use std::sync::Arc;

use model::{NodeId, Resources, SupervisorId};
use proto::record::AddProcessor;

use crate::answer::{Answer, Refusal};
use crate::change::{Action, Change};
use crate::context::Context;
use crate::node::Node;
use crate::state::{Cluster, State};

pub(crate) fn apply(
    state: &mut State,
    context: &mut Context,
    add: &AddProcessor,
) -> Result<Answer, Refusal> {
    let id = NodeId::from_bytes(&add.node_id).ok_or(proto::InvalidField("node_id"))?;
    let processor = proto::required(add.processor.as_ref(), "processor")?;
    if state.node(id).is_some() || state.members.is_revoked(id) {
        return Ok(Answer::Done);
    }
    if state.nodes.values().any(|node| node.name == add.name) {
        return Err(Refusal::NodeNameTaken);
    }

    let node = Node {
        id,
        name: add.name.clone(),
        capacity: Resources {
            cpu_milli: u64::from(processor.slots) * 1000,
            memory_bytes: processor.memory_bytes,
        },
        labels: add.labels.iter().map(|label| (label.key.clone(), label.value.clone())).collect(),
        // The supervisor of a processor never changes: a new one would mean that its tasks are gone.
        supervisor: SupervisorId(id.0),
        epoch: 1 + state.epoch_floor.max(state.cluster.map_or(0, Cluster::epoch_min)),
        processor: Some(Arc::new(processor.clone())),
        ..Node::default()
    };
    state.nodes.insert(id, Arc::new(node));

    let on = format!("{} at {}", add.name, processor.url);
    let because = add.because.clone().unwrap_or_default();
    context.record_change(Change::new(Action::AddNode, on, &because, add.from.as_ref()));
    Ok(Answer::Done)
}
