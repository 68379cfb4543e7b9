//! `--tmp`: keeps a job from the nodes whose `/tmp` is too small. As in Slurm, the space is not reserved.

use std::time::Duration;

use client::Client;
use client::failure::Failure;
use model::{Hinted, NodeSelection, NodeState};
use proto::api::NodeStatus;

use crate::forms::amounts::shown_memory;
use crate::partitions::{self, is_suitable};

/// A node reports the size shortly after its start. This is how often and how long that is waited for.
const LOOKS_MAX: u32 = 25;
const PAUSE: Duration = Duration::from_millis(200);

/// The nodes of the cluster, once those that take work have measured their disks.
pub(super) async fn measured_nodes(client: &mut Client) -> Result<Vec<NodeStatus>, Failure> {
    let is_new = |node: &NodeStatus| node.state.parse() == Ok(NodeState::Ready) && size(node) == 0;
    let mut nodes = partitions::nodes(client).await?;
    for _ in 0..LOOKS_MAX {
        if !nodes.iter().any(is_new) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        nodes = partitions::nodes(client).await?;
    }
    Ok(nodes)
}

/// Names the nodes that are large enough, unless all suitable ones are.
pub(super) fn narrow(
    selection: &mut NodeSelection,
    bytes: u64,
    cluster: &[NodeStatus],
) -> Result<(), String> {
    let suitable = cluster.iter().filter(|node| is_suitable(node, selection));
    let (large, small): (Vec<_>, Vec<_>) = suitable.partition(|node| size(node) >= bytes);
    if large.is_empty() {
        let largest = small.iter().map(|node| size(node)).max().unwrap_or(0);
        return Err(Hinted::new(
            format!("--tmp: no suitable node has {} in `/tmp`", shown_memory(bytes)),
            format!(
                "the most is {}; leave the flag out if the job writes elsewhere",
                shown_memory(largest)
            ),
        )
        .into());
    }
    if !small.is_empty() {
        selection.names = large.iter().map(|node| node.name.clone()).collect();
    }
    Ok(())
}

/// The size of a node's `/tmp` in bytes; 0 if it is not known.
pub(crate) fn size(node: &NodeStatus) -> u64 {
    node.load.as_ref().map_or(0, |load| load.tmp_bytes)
}
