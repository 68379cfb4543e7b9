//! All that the checks look at, as plain data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::NodeId;
use node_cluster::peers::status::{ClusterStatus, MemberStatus};
use node_cluster::repair::Gap;
use node_cluster::vitals::Survey;
use query::{Heard, View};
use state_machine::TimeFault;

/// By this much, news of a node may be younger than its last answer to the leader although it has stopped.
const NEWS_DELAY_MS: u64 = 3_000;

#[derive(Default)]
pub(super) struct Evidence {
    pub(super) this_node: NodeId,
    /// The leader, if it has confirmed the view.
    pub(super) leader: Option<NodeId>,
    pub(super) view: Arc<View>,
    /// The unique names. With plain ones, a healthy node would hide the trouble of its namesake.
    pub(super) names: BTreeMap<NodeId, String>,
    /// The nodes that would be lost by now if fewer were silent. Only the leader knows them.
    pub(super) spared: BTreeSet<NodeId>,
    /// The voters that refuse work for lack of space.
    pub(super) full: BTreeSet<NodeId>,
    pub(super) heard: BTreeMap<NodeId, Heard>,
    pub(super) survey: Survey,
    /// Why this node has given up its journal.
    pub(super) disk_fault: Option<String>,
    /// The secrets that this node's keys do not open.
    pub(super) unreadable_secrets: Vec<String>,
    pub(super) is_on_etcd: bool,
    pub(super) etcd_outage: Option<String>,

    // The rest is from the cluster's status, and empty if there is none.
    pub(super) members: Vec<MemberStatus>,
    pub(super) survives: Option<String>,
    pub(super) time_fault: Option<TimeFault>,
    pub(super) missing_copies: Vec<Gap>,
    pub(super) hook_failure: String,
    pub(super) etcd_warnings: Vec<String>,
}

impl Evidence {
    pub(super) fn add_status(&mut self, status: ClusterStatus) {
        if self.leader.is_some() {
            self.survives = Some(status.survives());
        }
        self.members = status.members;
        self.time_fault = status.time_fault;
        self.missing_copies = status.gaps;
        self.hook_failure = status.hook_failure;
        self.etcd_warnings = status.store.map(|store| store.warnings).unwrap_or_default();
    }

    pub(super) fn name(&self, node: NodeId) -> String {
        self.names.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// The time by the clock that counts among the voters, Unix milliseconds.
    pub(super) fn now_ms(&self) -> u64 {
        let own = self.members.iter().find(|member| member.node == self.this_node);
        let ahead_ms = own.and_then(|own| own.clock_ahead_ms).unwrap_or(0);
        self.survey.unix_ms.saturating_add_signed(ahead_ms.saturating_neg())
    }

    /// Whether a node that does not answer the leader is known to run.
    pub(super) fn is_cut_off(&self, node: NodeId) -> bool {
        let Some(heard) = self.heard.get(&node).filter(|heard| heard.is_alive) else {
            return false;
        };
        let member = self.members.iter().find(|member| member.node == node);
        let times_ms = heard.age_ms.zip(member.and_then(|member| member.silent_ms));
        heard.only_others_reach_it()
            || times_ms.is_some_and(|(age_ms, silent_ms)| age_ms + NEWS_DELAY_MS < silent_ms)
    }

    /// Whether a node does not answer while another of its name does, as after a reinstallation.
    pub(super) fn is_replaced(&self, node: NodeId) -> bool {
        let is_silent = |node: NodeId| match self.view.state.node(node) {
            Some(_) => !self.view.connections.get(&node).is_some_and(|connection| connection.ready),
            None => self.members.iter().any(|member| member.node == node && member.is_silent()),
        };
        let Some(name) = self.shared_name(node) else { return false };
        let mut namesakes =
            self.names.keys().filter(|other| self.shared_name(**other) == Some(name));
        is_silent(node) && namesakes.any(|other| !is_silent(*other))
    }

    /// The name of a node, if another has it too.
    pub(super) fn shared_name(&self, node: NodeId) -> Option<&str> {
        let (name, id) = self.names.get(&node)?.rsplit_once('@')?;
        (id == node.to_string()).then_some(name)
    }

    /// Whether a node says that its data disk does not respond.
    pub(super) fn has_hung_disk(&self, node: NodeId) -> bool {
        let in_session = self.view.connections.get(&node).map(|known| known.condition.clone());
        let in_vitals = self.survey.vitals.get(&node).map(|vitals| vitals.node_condition());
        in_session
            .iter()
            .chain(&in_vitals)
            .any(|condition| condition.has(model::FaultKind::DiskHangs))
    }

    /// The machines of pools. Their pool replaces them, so they need no person.
    pub(super) fn pool_nodes(&self) -> BTreeSet<NodeId> {
        let machines = self.view.state.pools().iter().flat_map(|pool| pool.machines.values());
        machines.filter_map(|machine| machine.node).collect()
    }
}
