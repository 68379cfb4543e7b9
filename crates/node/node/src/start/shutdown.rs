//! Stops a node: on request, or because it was removed from its cluster, or that was restored.

use std::sync::Arc;

use journal::Group;
use model::{Hinted, NodeId};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use node_base::error::StartError;
use node_base::stopping::StopReason;
use node_base::stopping::stop;
use node_cluster::after_restore::{self, Outcome};
use node_cluster::control_input::Input;
use node_cluster::identity::NodeIdentity;

/// The reason that a node gives when it was removed from the cluster.
const REMOVED: Hinted = Hinted::constant(
    "this node was removed from the cluster; its tasks stop when its lease expires, and long ones later",
    "to bring its machine back, remove the data directory and `windlass join` with a new token",
);

/// The reason of a worker whose token may admit it to a later incarnation.
const MUST_REJOIN: Hinted = Hinted::constant(
    "the cluster was restored or recovered, and did not answer when this node tried to join it again",
    "start it again with a new token and the address of a control node that runs",
);

/// Shuts the node down on request. The control part stops placing tasks first, or it would place
/// again what the worker part stops. If there are other voters, one of them takes over the lead.
///
/// The worker part stops the node once its tasks have ended. A node without one gives `stopped`.
pub(super) fn spawn_shutdown(
    mut down: watch::Receiver<bool>,
    control: Option<(mpsc::Sender<Input>, Arc<dyn Group>)>,
    closed: watch::Sender<bool>,
    stopped: Option<watch::Sender<Option<StopReason>>>,
) {
    background::Essential.spawn("shutdown", async move {
        if down.wait_for(|down| *down).await.is_err() {
            return;
        }
        if let Some((inputs, _)) = &control {
            let _ = inputs.send(Input::Close).await;
        }
        closed.send_replace(true);
        if let Some((_, journal)) = control {
            let voters = journal.membership().borrow().voters().count();
            if voters > 1 {
                journal.resign().await;
            }
        }
        if let Some(stopped) = stopped {
            stop(&stopped, StopReason::Down);
        }
    });
}

/// Stops a control node once it meets one of a higher incarnation. It could otherwise go on as the
/// former cluster, beside the restored one.
pub(super) async fn watch_incarnation(
    this_node: Arc<NodeIdentity>,
    highest: u16,
    stopped: watch::Sender<Option<StopReason>>,
) {
    let found = this_node.credentials.wait_for_higher_incarnation(highest).await;
    stop(&stopped, StopReason::Failed(StartError::StaleIncarnation { found }.to_string()));
}

/// Stops the node once the others report that it was removed from the cluster.
pub(super) fn spawn_removal_watch(
    this_node: &Arc<NodeIdentity>,
    stopped: watch::Sender<Option<StopReason>>,
) -> JoinHandle<()> {
    let this_node = this_node.clone();
    background::Lasting.spawn("removal watch", async move {
        let mut ended = stopped.subscribe();
        tokio::select! {
            () = this_node.credentials.removed() => {}
            _ = ended.wait_for(|why| why.is_some()) => return,
        }
        if let Err(error) = this_node.files.note_removal() {
            tracing::warn!(%error, "the removal cannot be recorded, so a restore could bring this node back");
        }
        stop(&stopped, StopReason::Failed(REMOVED.into()));
    })
}

/// Restarts a worker once a restored or recovered cluster has taken it back. The start ends its old tasks. A token
/// is only tried at the start, so the worker stops if it turns out to need one that got no answer.
pub(super) fn spawn_restore_watch(
    this_node: &Arc<NodeIdentity>,
    session: watch::Receiver<Option<NodeId>>,
    down: watch::Receiver<bool>,
    stopped: watch::Sender<Option<StopReason>>,
) -> JoinHandle<()> {
    let this_node = this_node.clone();
    background::Essential.spawn("restore watch", async move {
        let why = match after_restore::come_back(&this_node, session).await {
            Outcome::Readmitted if *down.borrow() => return,
            Outcome::Readmitted => StopReason::Restart,
            Outcome::NeedsToken => StopReason::Failed(MUST_REJOIN.into()),
        };
        stop(&stopped, why);
    })
}
