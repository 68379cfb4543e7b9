//! Announces this node to the cluster: its name, its addresses, and its journal. The announcement
//! is repeated whenever it differs from the committed state.

use std::sync::Arc;
use std::time::Duration;

use journal::Leadership;
use model::{NodeId, Roles};
use proto::peer::{Contacts, request, response};
use proto::record::command::Kind;
use proto::record::{self};
use query::View;
use state_machine::Members;
use tokio::sync::watch;

use crate::commit::Committer;
use crate::identity::NodeIdentity;
use crate::leader::{LeaderClient, LeaderLocation, ask_node};

/// The pause before the announcement is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The same while no leader is known.
const LEADER_RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// What a member announces about itself.
pub struct Announcement {
    pub node: NodeId,
    pub name: String,
    pub roles: Roles,
    /// Identifies the node's current journal; `None` if it has none.
    pub journal_life: Option<u64>,
    /// The peer address, which changes when the listener opens and when the machine moves.
    pub address: watch::Receiver<String>,
    pub api_address: watch::Receiver<String>,
}

impl Announcement {
    fn member(&self) -> state_machine::Member {
        state_machine::Member {
            name: self.name.clone(),
            roles: self.roles,
            address: self.address.borrow().clone(),
            api_address: self.api_address.borrow().clone(),
            journal_life: self.journal_life,
            joined_ms: 0,
            drain: None,
            key_hash: None,
        }
    }

    /// The announcement as a command.
    pub(crate) fn command(&self) -> Kind {
        let member = self.member();
        let member = record::Member {
            node_id: self.node.to_bytes(),
            name: member.name,
            control: member.roles.control,
            worker: member.roles.worker,
            address: member.address,
            api_address: member.api_address,
            journal_life: member.journal_life,
            ..record::Member::default()
        };
        Kind::SetMember(record::SetMember { member: Some(member) })
    }

    /// Announces a new or moved journal to each control node until the leader has accepted it.
    /// Until then no leader contacts this node.
    pub async fn find_leader(
        self,
        this_node: Arc<NodeIdentity>,
        leader: LeaderClient,
        views: watch::Receiver<Arc<View>>,
    ) {
        let mut known = Members::default();
        while this_node.identity.joined && leader.now() != Some(LeaderLocation::Local) {
            let members = views.borrow().state.members().clone();
            // Members that other nodes have sent since are newer than the state here.
            if !members.ptr_eq(&known) {
                this_node.contacts.update_from_members(&members);
                known = members;
            }

            for (node, _) in this_node.contacts.all() {
                // With a journal in etcd the listener may open later. Without an address the others
                // would forget this node, and take the files that only it has for lost.
                let listens = !self.address.borrow().is_empty();
                let command =
                    request::Kind::Command(record::Command { kind: Some(self.command()) });
                if listens
                    && let Ok(response::Kind::Committed(_)) =
                        ask_node(&this_node.dialer, node, command).await
                {
                    return;
                }

                let answer =
                    ask_node(&this_node.dialer, node, request::Kind::Contacts(Contacts::default()))
                        .await;
                if let Ok(response::Kind::Contacts(list)) = answer {
                    this_node.contacts.update_from_peer(list);
                }
            }

            if let Leadership::Dead(_) = *leader.journal.leadership().borrow() {
                return;
            }
            tokio::time::sleep(LEADER_RETRY_INTERVAL).await;
        }
    }

    /// Keeps the committed state in line with the announcement for as long as the node runs.
    pub async fn run(mut self, committer: Committer, mut views: watch::Receiver<Arc<View>>) {
        loop {
            let known = views.borrow_and_update().state.members().get(self.node).cloned();
            let is_committed = known.is_some_and(|known| self.is_same_as(&known));
            if !is_committed {
                if let Err(refused) = committer.commit(self.command()).await {
                    tracing::debug!(%refused, "the cluster does not know this node's address yet");
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }

            let changed = tokio::select! {
                changed = views.changed(), if is_committed => changed,
                changed = self.address.changed() => changed,
                // An address that cannot change has no sender.
                Ok(()) = self.api_address.changed() => Ok(()),
                () = std::future::ready(()), if !is_committed => Ok(()),
            };
            if changed.is_err() {
                return; // The node stops.
            }
        }
    }

    /// Whether a member equals the announcement, apart from the fields that the cluster sets.
    fn is_same_as(&self, known: &state_machine::Member) -> bool {
        let announced =
            state_machine::Member { joined_ms: 0, drain: None, key_hash: None, ..known.clone() };
        announced == self.member()
    }
}
