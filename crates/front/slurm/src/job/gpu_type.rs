//! Turns the type in `--gres=gpu:a100:1` into a constraint on the labels of nodes.
//!
//! A node has a type by its admin's label `gpu`, or else by the model that it has detected. It
//! reports either as [`gpus::MODEL_LABEL`]. Pools have only `gpu`, and a
//! constraint cannot accept one label or another, so the label depends on the cluster.

use client::Client;
use client::failure::Failure;
use model::{Constraint, gpus};
use proto::api::{ListPoolsRequest, NodeStatus};
use proto::job::Label;

use super::flags::JobFlags;
use crate::command::call;
use crate::forms::amounts;

/// The type of GPU that the flags name. An invalid `--gres` names none.
pub(super) fn requested(flags: &JobFlags) -> Option<String> {
    let gres = amounts::gres(flags.gres.as_deref().unwrap_or_default()).ok()?;
    let of_gres = gres.iter().rfind(|(name, _)| name == gpus::SHORT_NAME).map(|(_, count)| count);
    let on_node = flags.gpus_per_node.as_ref().or(of_gres);
    let counts = [on_node, flags.gpus.as_ref(), flags.gpus_per_task.as_ref()];
    counts.into_iter().flatten().find_map(|count| count.kind.clone())
}

/// The labels of all pools. They are fetched only if the flags name a type.
pub(super) async fn pool_labels(
    client: &mut Client,
    flags: &JobFlags,
) -> Result<Vec<Label>, Failure> {
    if requested(flags).is_none() {
        return Ok(Vec::new());
    }
    let list = async |client: &mut Client| client.pools().list_pools(ListPoolsRequest {}).await;
    let pools = call(client, "list the pools", list).await?.into_inner().pools;
    Ok(pools.into_iter().filter_map(|status| status.pool).flat_map(|pool| pool.labels).collect())
}

/// The constraint for a type. It never excludes a node or pool to which an admin has given that type.
pub(super) fn constraint(kind: String, nodes: &[NodeStatus], pool_labels: &[Label]) -> Constraint {
    let is_given = |node: &NodeStatus| node.labels.get(gpus::SHORT_NAME) == Some(&kind);
    let is_reported = |node: &NodeStatus| node.labels.get(gpus::MODEL_LABEL) == Some(&kind);

    let finds_more = nodes.iter().any(|node| is_reported(node) && !is_given(node));
    let misses_some = nodes.iter().any(|node| is_given(node) && !is_reported(node))
        || pool_labels.iter().any(|label| label.key == gpus::SHORT_NAME && label.value == kind);
    let key = if finds_more && !misses_some { gpus::MODEL_LABEL } else { gpus::SHORT_NAME };
    Constraint::Is(key.to_owned(), kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node is given as the keys of its labels with the value `a100`.
    fn chosen(nodes: &[&str], pool_labels: &[Label]) -> String {
        let node = |keys: &&str| NodeStatus {
            labels: keys.split(' ').map(|key| (key.to_owned(), "a100".to_owned())).collect(),
            ..NodeStatus::default()
        };
        let nodes: Vec<_> = nodes.iter().map(node).collect();
        constraint("a100".to_owned(), &nodes, pool_labels).to_string()
    }

    #[test]
    fn a_type_selects_detected_models_beside_the_labels_of_admins() {
        assert_eq!(chosen(&["windlass.gpu"], &[]), "windlass.gpu=a100");
        assert_eq!(chosen(&["windlass.gpu", "gpu windlass.gpu"], &[]), "windlass.gpu=a100");
    }

    #[test]
    fn a_type_keeps_selecting_older_nodes_and_pools() {
        let of_pool = Label { key: "gpu".to_owned(), value: "a100".to_owned() };
        assert_eq!(chosen(&["windlass.gpu"], &[of_pool]), "gpu=a100");
        assert_eq!(chosen(&["windlass.gpu", "gpu"], &[]), "gpu=a100");
        assert_eq!(chosen(&[], &[]), "gpu=a100");
    }
}
