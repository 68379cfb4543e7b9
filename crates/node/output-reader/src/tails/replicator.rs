//! Stores tails on this control node and replicates them to the others.
//!
//! A report waits until its tails are stored here. Replication is best effort with a time limit;
//! with it, output survives the loss of both the worker and the control node it was connected to.

use std::sync::Arc;
use std::time::Duration;

use model::NodeId;
use proto::session::Tails as Message;
use tokio::sync::Semaphore;

use super::store::Tails;
use crate::control_peers::ControlPeers;

/// How long to wait for the other control nodes.
const REPLICATION_TIMEOUT: Duration = Duration::from_millis(300);
/// Maximum number of messages being replicated, which bounds their memory. Others are only stored
/// here.
const REPLICATIONS_MAX: usize = 16;

/// Stores and replicates tails.
pub struct TailReplicator {
    tails: Arc<Tails>,
    control_peers: Option<Arc<dyn ControlPeers>>,
    permits: Semaphore,
}

impl TailReplicator {
    /// Stores tails in `tails`, and on the other control nodes if there are any.
    pub fn new(
        tails: Arc<Tails>,
        control_peers: Option<Arc<dyn ControlPeers>>,
    ) -> Arc<TailReplicator> {
        Arc::new(TailReplicator { tails, control_peers, permits: Semaphore::new(REPLICATIONS_MAX) })
    }

    /// Stores and replicates tails of a node. Errors are logged.
    pub(crate) async fn keep(&self, node: NodeId, message: Message) {
        let message = Arc::new(message);
        tokio::join!(self.keep_here(node, message.clone()), self.replicate(node, message));
    }

    /// Stores tails without replicating them, for those replicated by another control node.
    pub async fn keep_here(&self, node: NodeId, message: Arc<Message>) {
        let tails = self.tails.clone();
        let kept = tokio::task::spawn_blocking(move || tails.keep(node, &message.tails)).await;
        let error = match kept {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(target: crate::LOG_TARGET, %node, error, "cannot store the end of some output of the node here");
    }

    async fn replicate(&self, node: NodeId, message: Arc<Message>) {
        let Some(control_peers) = &self.control_peers else { return };
        let replicated = async {
            let _permit = self.permits.acquire().await.ok()?;
            control_peers.keep(node, message).await;
            Some(())
        };
        // On a timeout the tails are still stored here.
        let _ = tokio::time::timeout(REPLICATION_TIMEOUT, replicated).await;
    }
}
