//! Starts gossip, which is the same on control nodes and on worker-only nodes.

use std::path::Path;
use std::sync::Arc;

use model::NodeId;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use node_base::stopping::StopReason;
use node_cluster::gossip::{Rounds, search};
use node_cluster::identity::NodeIdentity;
use node_cluster::peer_listener::PeerListener;
use node_services::parts::Parts;
use node_worker::task::load;

/// Starts the rounds of a control node. It may need them to find the others, and so a leader.
pub(super) fn spawn_on_control_node(parts: &Parts, data_dir: &Path) {
    let listener = &parts.peers.peer_listener;
    let no_session = watch::channel(None).1;
    spawn(parts.this_node.clone(), data_dir, listener, no_session, parts.stopped.subscribe());
}

/// Starts the rounds and the search at the seeds, which end when the node stops.
pub(super) fn spawn(
    this_node: Arc<NodeIdentity>,
    data_dir: &Path,
    listener: &PeerListener,
    session: watch::Receiver<Option<NodeId>>,
    mut stopped: watch::Receiver<Option<StopReason>>,
) -> JoinHandle<()> {
    let data_dir = data_dir.to_owned();
    let search = search::run(this_node.clone(), session.clone());
    let rounds =
        Rounds { this_node, data_dir: data_dir.clone(), address: listener.address(), session };
    background::Lasting.spawn("gossip", async move {
        let rounds = rounds.run(|| load::watch(data_dir));
        tokio::select! {
            _ = futures::future::join(rounds, search) => {}
            _ = stopped.wait_for(Option::is_some) => {}
        }
    })
}
