//! Applies changes of the committed members: the addresses of the control nodes, revoked nodes, and
//! whether the cluster has other members.

use std::path::PathBuf;
use std::sync::Arc;

use query::View;
use state_machine::Members;
use tokio::sync::watch;

use crate::identity::NodeIdentity;
use crate::peer_listener::PeerListener;

/// The task that follows the members.
pub struct MemberWatcher {
    pub this_node: Arc<NodeIdentity>,
    pub peer_listener: Arc<PeerListener>,
    pub data_dir: PathBuf,
    pub views: watch::Receiver<Arc<View>>,
    /// It is recorded on disk that the cluster has other members.
    pub has_others: bool,
}

impl MemberWatcher {
    /// Runs until the node stops.
    pub async fn run(mut self) {
        let mut known = Members::default();
        loop {
            let members = self.views.borrow_and_update().state.members().clone();
            // Without members nothing is known yet, or all nodes still have to join again.
            if !members.is_empty() && !members.ptr_eq(&known) {
                self.apply(&members, &known).await;
                known = members;
            }
            if self.views.changed().await.is_err() {
                return;
            }
        }
    }

    fn revoke(&self, members: &Members) {
        let now_s = self.this_node.credentials.clock().now_s();
        self.this_node.credentials.change_trust(|trust| {
            for (node, until_ms) in members.revoked() {
                if !trust.revoke(node, None, until_ms / 1000, now_s) {
                    tracing::error!(%node, "too many nodes were removed: this removed node is still trusted");
                }
            }
        });
    }

    async fn apply(&mut self, members: &Members, before: &Members) {
        self.this_node.contacts.update_from_members(members);
        // Each connection looks at a change of trust, and a node that joins is none.
        if !members.revoked().eq(before.revoked()) {
            self.revoke(members);
        }
        let others = members.iter().any(|(node, _)| node != self.this_node.node());
        if others && !self.has_others {
            match self.this_node.mark_joined(&self.data_dir) {
                Ok(()) => self.has_others = true,
                Err(error) => {
                    tracing::warn!(%error, "this node could create its cluster again if its journal were lost");
                }
            }
        }
        let expects_others =
            members.join_tokens().next().is_some() || members.former_workers().next().is_some();
        if (others || expects_others)
            && !self.this_node.is_rehearsal
            && let Err(error) = self.peer_listener.open(None).await
        {
            tracing::warn!(%error, "cannot listen for peers");
        }
    }
}
