//! Explains the faults that keep only some work away from a node.

use model::{NodeFault, TaskSpec, UnfitFor};
use state_machine::Node;

use super::answer::{Reason, ReasonCode};
use crate::view::View;

/// The reason for a node that cannot provide a directory, the engine or the image that the task needs.
pub(super) fn unmet_need(view: &View, name: &str, node: &Node, task: &TaskSpec) -> Option<Reason> {
    let need = node.unmet_need_of(task)?;
    let mut text = format!("node {name} takes no {}", need.some_work()?);
    if let Some(fault) = faults(view, node).find(|fault| fault.unfit_for == *need) {
        text.push_str(&format!(": {fault}"));
    }
    let change = if need.image().is_some() {
        "the pull succeeds; the node tries again by itself"
    } else {
        "the node recovers; it is checked continuously"
    };
    Some(Reason::new(ReasonCode::NodeNotReady, text, change))
}

/// Continues a text about a lack of GPUs with those that have a fault or are drained. Empty if there are none.
pub(super) fn of_gpus(view: &View, node: &Node) -> String {
    let describe = |fault: &NodeFault| match fault.unfit_for {
        UnfitFor::Gpu(number) => Some(format!("; it does not offer GPU {number}: {fault}")),
        _ => None,
    };
    let drained = crate::nodes::drained_gpu_texts(node).map(|text| format!("; {text}"));
    faults(view, node).filter_map(describe).chain(drained).collect()
}

fn faults<'a>(view: &'a View, node: &Node) -> impl Iterator<Item = &'a NodeFault> + use<'a> {
    view.connections.get(&node.id).into_iter().flat_map(|connection| connection.condition.reports())
}
