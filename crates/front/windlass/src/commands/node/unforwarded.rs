//! Tells those who take a node out of service about the output that it has not forwarded.

use model::text;
use proto::api::NodeStatus;

use crate::show::out;
use crate::show::table::printable;

/// Whether output is on its way to a receiver that takes it.
pub(crate) fn is_under_way(node: &NodeStatus) -> bool {
    node.forwarding.iter().any(|one| one.behind_bytes > 0 && one.failure.is_empty())
}

/// Warns of each place that lacks output. One that works is named only from `bytes_min` on.
pub(crate) fn warn(node: &NodeStatus, bytes_min: u64) {
    for one in &node.forwarding {
        let (least, why) = match one.failure.as_str() {
            "" => (bytes_min, "the receiver is slow"),
            failure => (1, failure),
        };
        if one.behind_bytes >= least {
            let amount = text::size(one.behind_bytes.max(1024));
            out::note(printable(&format!(
                "warning: up to {amount} of the output on {} is not forwarded to {} ({why}); the node sends it while it runs, so keep its data directory",
                node.name, one.url
            )));
        }
    }
}
