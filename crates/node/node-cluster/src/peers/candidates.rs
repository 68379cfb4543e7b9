//! Tells a journal in etcd which control nodes may take the lock. Each node derives that from its
//! state, and the journal lets it lead only if that state is the latest.
//!
//! The tasks of a sole control node run without a lease. They must have one before another node may
//! lead, because that one has to be able to tell when they have ended.

use std::sync::Arc;
use std::time::Duration;

use journal::{Group, Leadership, Member};
use model::{Capabilities, NodeId};
use peer::journal_number;
use query::View;
use state_machine::{Members, State};
use tokio::sync::{mpsc, watch};

use super::voters::has_successor;
use crate::control_input::Input;
use crate::store::JournalStore;

/// How often a drained leader looks for a successor.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The task that follows the state for this.
pub struct Candidates {
    pub node: NodeId,
    pub journal: Arc<dyn Group>,
    pub store: Arc<dyn JournalStore>,
    pub control: mpsc::Sender<Input>,
    pub views: watch::Receiver<Arc<View>>,
}

impl Candidates {
    /// Runs until the node stops.
    pub async fn run(mut self) {
        let mut known = (Members::default(), vec![(self.node, self.journal.member())]);
        let mut reported = None;
        loop {
            let view = self.views.borrow_and_update().clone();
            let state = &view.state;
            if !state.members().ptr_eq(&known.0) {
                known = (state.members().clone(), self.control_nodes(state.members()));
            }
            // This comes first, so that the control part knows it by the time that it leads.
            let sole = known.1.iter().all(|(node, _)| *node == self.node).then_some(self.node);
            if reported.replace(sole) != Some(sole)
                && self.control.send(Input::SoleVoter(sole)).await.is_err()
            {
                return;
            }
            let members = may_lead(&known.1, |node| runs_without_lease(state, node));
            self.store.set_members(state.applied(), &members);
            let is_drained = state.drain(self.node).is_some();
            if is_drained {
                self.hand_over(state).await;
            }
            drop(view);
            tokio::select! {
                changed = self.views.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(CHECK_INTERVAL), if is_drained => {}
            }
        }
    }

    /// Those that have announced their journal. A new or restored cluster has no members until
    /// its first node has led.
    fn control_nodes(&self, members: &Members) -> Vec<(NodeId, Member)> {
        if members.is_empty() {
            return vec![(self.node, self.journal.member())];
        }
        let control = members.iter().filter(|(_, member)| member.roles.control);
        let announced = control.filter_map(|(node, member)| {
            Some((node, Member { node: journal_number(node), life: member.journal_life? }))
        });
        announced.collect()
    }

    async fn hand_over(&self, state: &State) {
        let leads = matches!(*self.journal.leadership().borrow(), Leadership::Leader(_));
        if leads && has_successor(state, &self.journal.progress(), self.node) {
            self.journal.resign().await;
        }
    }
}

fn runs_without_lease(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| {
        node.lease_ms == 0 && !node.is_lost && node.capabilities().contains(Capabilities::LEASE)
    })
}

/// All of them may lead, unless one runs tasks without a lease.
fn may_lead(
    control_nodes: &[(NodeId, Member)],
    runs_without_lease: impl Fn(NodeId) -> bool,
) -> Vec<(Member, bool)> {
    let only = control_nodes.iter().map(|(node, _)| *node).find(|node| runs_without_lease(*node));
    let role = |(node, member): &(NodeId, Member)| (*member, only.is_none_or(|only| only == *node));
    control_nodes.iter().map(role).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_other_node_may_lead_while_one_has_no_lease() {
        let id = |at: u8| NodeId(uuid::Uuid::from_bytes([at; 16]));
        let nodes = [1, 2, 3].map(|at| (id(at), Member { node: at.into(), life: 0 }));
        let roles = |without: u8| -> Vec<bool> {
            may_lead(&nodes, |node| node == id(without)).iter().map(|(_, may)| *may).collect()
        };
        assert_eq!(roles(2), [false, true, false]);
        assert_eq!(roles(9), [true, true, true], "workers do not count");
    }
}
