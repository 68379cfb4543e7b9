//! Which attempts the cluster has assigned to a node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Attempt, NodeId, SupervisorId};
use peer::Dialer;
use query::assigned_before;

use node_cluster::contacts::Contacts;
use node_cluster::leader::ask_placed_attempts;
use node_cluster::read::StateReader;

/// How long to wait before the assignments are requested again.
const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// Where the attempts that are assigned to this node can be looked up.
pub enum AssignmentSource {
    /// This node's own state.
    Local { state: StateReader, node: NodeId },
    /// The control nodes.
    Remote { dialer: Arc<Dialer>, contacts: Arc<Contacts> },
}

impl AssignmentSource {
    /// Waits for the attempts that are assigned here and were not started by this supervisor.
    pub(super) async fn placed(&self, supervisor: SupervisorId) -> BTreeSet<Attempt> {
        loop {
            match self {
                AssignmentSource::Local { state, node } => {
                    if let Ok(view) = state.view().await {
                        return assigned_before(&view.state, *node, supervisor);
                    }
                }
                AssignmentSource::Remote { dialer, contacts } => {
                    let placed = ask_placed_attempts(dialer, contacts, supervisor.to_bytes()).await;
                    if let Some(placed) = placed {
                        return placed;
                    }
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
