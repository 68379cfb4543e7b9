//! Adds what gossip says about the members to answers for people. It needs no leader.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{NodeId, NodeState};
use proto::api::{self, NodeStatus};
use query::{Heard, ReasonCode, View, Why};

use node_cluster::heard::Gossip;
use node_cluster::leader::{LeaderClient, LeaderLocation};
use node_cluster::read::StateReader;

/// Answers from what this node has heard.
#[derive(Clone, Copy)]
pub struct Hearsay<'a> {
    pub(crate) state: &'a StateReader,
    pub(crate) leader: &'a LeaderClient,
    pub(crate) gossip: &'a Gossip,
}

impl Hearsay<'_> {
    /// What was heard of each member; nothing if there is only one.
    pub fn members(&self) -> BTreeMap<NodeId, Heard> {
        let leader = self.leader.now().map(|leader| match leader {
            LeaderLocation::Local => self.leader.node,
            LeaderLocation::Remote(node) => node,
        });
        self.gossip.heard(self.state.applied_view().state.members(), leader)
    }

    /// Adds to each node what was heard of it.
    pub fn add_to(&self, nodes: &mut [NodeStatus]) {
        let heard = self.members();
        for node in nodes {
            node.heard = heard.get(&node.node_id()).map(Into::into);
        }
    }

    /// The nodes of this node's own state, and how old that may be. Whether they are alive comes
    /// from gossip. `None` if there is no other member to hear from, or if this node's disk has
    /// failed, which the list would hide.
    pub fn nodes_without_leader(&self) -> Option<(Vec<NodeStatus>, Duration)> {
        if self.leader.disk_fault.get().is_some() {
            return None;
        }

        let state = self.state.applied_view().state.clone();
        let mut nodes = query::nodes(&View { state, ..View::default() });
        self.add_to(&mut nodes);
        for node in &mut nodes {
            let state = match &node.heard {
                Some(api::Heard { alive: true, load, .. }) => {
                    node.load = *load;
                    NodeState::Alive
                }
                Some(api::Heard { age_ms: Some(_), .. }) => NodeState::Silent,
                _ => NodeState::Unknown,
            };
            node.state = state.to_string();
        }
        nodes.iter().any(|node| node.heard.is_some()).then(|| (nodes, self.state.age()))
    }

    /// Says in each reason about a disconnected node whether others hear from it.
    pub(crate) fn explain(&self, view: &View, groups: &mut [Why]) {
        let reasons = groups.iter_mut().flat_map(|group| &mut group.reasons);
        let codes = [ReasonCode::NodeNotReady, ReasonCode::NodeSilent];
        let mut members = None;
        for reason in reasons.filter(|reason| codes.contains(&reason.code)) {
            let nodes = view.state.nodes().values();
            let mut named = nodes.filter(|node| node.name == reason.node).map(|node| node.id);
            let Some(node) = named.next() else { continue };
            let is_ambiguous = named.next().is_some();
            if is_ambiguous || view.connections.contains_key(&node) {
                continue;
            }

            let members = members.get_or_insert_with(|| self.members());
            let Some(heard) = members.get(&node) else { continue };
            reason.text = format!("{}; {}", reason.text, heard.text());
            if heard.only_others_reach_it() {
                let name = &reason.node;
                reason.change = format!("repair the network between {name} and the control nodes");
            }
        }
    }
}
