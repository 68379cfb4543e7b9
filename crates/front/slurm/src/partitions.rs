//! Partitions, which are the values of a label of nodes.

use std::collections::{BTreeMap, BTreeSet};

use client::Client;
use client::failure::Failure;
use model::{Constraint, Hinted, NodeSelection};
use proto::api::{ListNodesRequest, NodeStatus};

use crate::command::call;

pub(crate) const LABEL: &str = "partition";
/// The partition of nodes without the label, and of jobs that name none.
pub(crate) const DEFAULT: &str = "main";

/// The nodes that run processes.
pub(crate) async fn nodes(client: &mut Client) -> Result<Vec<NodeStatus>, Failure> {
    let list = async |client: &mut Client| client.rpc.list_nodes(ListNodesRequest {}).await;
    let mut nodes = call(client, "list the nodes", list).await?.into_inner().nodes;
    nodes.retain(|node| {
        node.processor.is_none() && node.capacity.as_ref().is_some_and(|own| own.cpu_milli > 0)
    });
    Ok(nodes)
}

pub(crate) fn of(node: &NodeStatus) -> &str {
    node.labels.get(LABEL).map_or(DEFAULT, String::as_str)
}

/// The one that is shown as the default.
pub(crate) fn usual(nodes: &[NodeStatus]) -> &str {
    nodes.iter().map(of).min_by_key(|name| (*name != DEFAULT, *name)).unwrap_or(DEFAULT)
}

/// What keeps a job within a list of partitions. While no node has one, any name stands for all
/// nodes, so that scripts of other sites run.
pub(crate) fn constraints(list: &str, nodes: &[NodeStatus]) -> Result<Vec<Constraint>, String> {
    if nodes.iter().all(|node| !node.labels.contains_key(LABEL)) {
        return Ok(Vec::new());
    }
    let wanted: BTreeSet<_> = list.split(',').collect();
    let known: BTreeSet<_> = nodes.iter().map(of).collect();
    if let Some(unknown) = wanted.difference(&known).next() {
        let known = Vec::from_iter(known.iter().copied()).join(", ");
        return Err(Hinted::new(
            format!("invalid partition specified: {unknown}"),
            format!("there are {known}"),
        )
        .into());
    }
    if wanted.len() == 1 && !wanted.contains(DEFAULT) {
        return Ok(vec![Constraint::Is(LABEL.to_owned(), list.to_owned())]);
    }

    let mut constraints: Vec<_> = known
        .difference(&wanted)
        .map(|other| Constraint::IsNot(LABEL.to_owned(), (*other).to_owned()))
        .collect();
    if !wanted.contains(DEFAULT) {
        constraints.push(Constraint::Has(LABEL.to_owned()));
    }
    Ok(constraints)
}

/// Whether a job with this selection may run on the node.
pub(crate) fn is_suitable(node: &NodeStatus, selection: &NodeSelection) -> bool {
    let labels: BTreeMap<_, _> = node.labels.clone().into_iter().collect();
    let is_named = selection.names.is_empty() || selection.names.contains(&node.name);
    is_named && selection.constraints.iter().all(|constraint| constraint.is_met(&labels))
}
