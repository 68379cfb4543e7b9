//! Finds the leader and sends requests to it, on this node or another one.
//!
//! A request waits for a leader as long as an election takes, and then fails. A request that may
//! have been executed must never be reported as not executed: [`AskError`] distinguishes the two.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use journal::Group;
use journal::{LeaderId, Leadership};
use model::{Attempt, Hinted, NodeId, Refused};
use peer::{CallError, Dialer, Lane, journal_number};
use prost::Message;
use proto::peer::{Placed, Request, Response, request, response};
use tokio::sync::watch;

use super::clock_check;
use super::contacts::Contacts;
use super::store::JournalStore;
use super::wire;

/// How long a request waits for a leader: somewhat longer than an election takes.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check whether the leader's address is known.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long one request may take.
const ASK_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a node that has lost entries refuses requests.
pub(crate) const REVERTED: Hinted = Hinted::constant(
    "this node runs on an older copy of its data: it has lost entries of the journal that it had acknowledged",
    "use another node meanwhile; stop this one, move `journal` out of its data directory, and start it again",
);

/// Which node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderLocation {
    /// This node.
    Local,
    /// Another node.
    Remote(NodeId),
}

/// Finds the leader and sends requests to it.
#[derive(Clone)]
pub struct LeaderClient {
    pub node: NodeId,
    pub journal: Arc<dyn Group>,
    /// `None` if the control nodes store the journal themselves.
    pub store: Option<Arc<dyn JournalStore>>,
    pub dialer: Arc<Dialer>,
    /// The reason for refusing all requests, once this node's disk has failed.
    pub disk_fault: Arc<OnceLock<Hinted>>,
    /// The leader has said that this node has lost entries, so all requests are refused.
    pub is_reverted: watch::Sender<bool>,
}

/// Why a request has no answer.
#[derive(Debug)]
pub enum AskError {
    /// It did not arrive, or the other node does not lead. It was not executed.
    NotDone,
    /// It may have been executed.
    Unknown,
    /// It was refused.
    Refused(Refused),
}

impl LeaderClient {
    /// The leader, as far as this node knows.
    pub fn now(&self) -> Option<LeaderLocation> {
        let leadership = self.journal.leadership().borrow().clone();
        self.way(&leadership)
    }

    /// The node that leads, as far as this one knows.
    pub(crate) fn leader_node(&self) -> Option<NodeId> {
        self.now().map(|leader| match leader {
            LeaderLocation::Local => self.node,
            LeaderLocation::Remote(node) => node,
        })
    }

    /// Waits until a leader is known.
    pub async fn wait(&self) -> Result<LeaderLocation, Refused> {
        let mut leadership = self.journal.leadership();
        let mut membership = self.journal.membership();
        let found = async {
            loop {
                if let Some(fault) = self.disk_fault.get() {
                    return Err(Refused::unavailable(fault.clone()));
                }
                if *self.is_reverted.borrow() {
                    return Err(Refused::unavailable(REVERTED));
                }
                let now = leadership.borrow_and_update().clone();
                if let Leadership::Dead(reason) = now {
                    return Err(Refused::unavailable(format!("this node stops: {reason}")));
                }
                if let Some(way) = self.way(&now) {
                    return Ok(way);
                }
                // A node that has just joined learns that there is a leader before it learns who
                // the members are.
                let changed = tokio::select! {
                    changed = leadership.changed() => changed,
                    changed = membership.changed() => changed,
                    () = tokio::time::sleep(POLL_INTERVAL) => Ok(()),
                };
                if changed.is_err() {
                    return Err(Refused::unavailable("the node stops"));
                }
            }
        };
        match tokio::time::timeout(LEADER_TIMEOUT, found).await {
            Ok(found) => found,
            Err(_) => Err(self.no_leader()),
        }
    }

    /// The error for a request that finds no leader.
    pub(crate) fn no_leader(&self) -> Refused {
        if let Some(fault) = clock_check::local_fault() {
            return Refused::unavailable(format!("no leader is known: {fault}"));
        }

        let takes = match self.store {
            Some(_) => "until a control node has taken the lock in etcd",
            None => "which requires a majority of the voters",
        };
        self.unavailable(format!("no leader is known at the moment, {takes}; try again"))
    }

    /// The error for a request that the journal has failed. An outage of its store is the better reason.
    pub(crate) fn unavailable(&self, why: String) -> Refused {
        Refused::unavailable(self.outage().unwrap_or(why))
    }

    /// Why the store of the journal takes no changes at the moment.
    pub(crate) fn outage(&self) -> Option<String> {
        self.store.as_ref()?.outage()
    }

    /// The node with the leader's number in the journal's group.
    pub(crate) fn node_of(&self, leader: LeaderId) -> Option<NodeId> {
        let membership = self.journal.membership();
        let membership = membership.borrow();
        let role = membership.members.iter().find(|role| role.number == leader.node)?;
        let of = |node: &NodeId| journal_number(*node) == role.member.node;
        self.dialer.nodes().into_iter().chain([self.node]).find(of)
    }

    /// Sends a request to the presumed leader.
    pub async fn request(
        &self,
        node: NodeId,
        request: request::Kind,
    ) -> Result<response::Kind, AskError> {
        ask_node(&self.dialer, node, request).await
    }

    fn way(&self, leadership: &Leadership) -> Option<LeaderLocation> {
        match leadership {
            Leadership::Leader(_) => Some(LeaderLocation::Local),
            Leadership::Follower { leader } => self.node_of((*leader)?).map(LeaderLocation::Remote),
            Leadership::Candidate | Leadership::Dead(_) => None,
        }
    }
}

/// Sends a request to a node.
pub async fn ask_node(
    dialer: &Dialer,
    node: NodeId,
    request: request::Kind,
) -> Result<response::Kind, AskError> {
    ask_node_on(Lane::Bulk, dialer, node, request).await
}

/// The same on the connection of any lane.
pub async fn ask_node_on(
    lane: Lane,
    dialer: &Dialer,
    node: NodeId,
    request: request::Kind,
) -> Result<response::Kind, AskError> {
    let request = Request { kind: Some(request) }.encode_to_vec().into();
    let answer =
        dialer.forward_on(lane, node, 0, request, ASK_TIMEOUT).await.map_err(
            |error| match error {
                CallError::NoAddress(_) | CallError::NotConnected { .. } => AskError::NotDone,
                CallError::Refused { .. } => AskError::NotDone,
                CallError::Unreachable { .. } => AskError::Unknown,
            },
        )?;
    match Response::decode(answer).ok().and_then(|response| response.kind) {
        Some(response::Kind::Refused(refusal)) => Err(AskError::Refused(wire::refused(refusal))),
        Some(response) => Ok(response),
        None => Err(AskError::Unknown),
    }
}

/// Asks the control nodes which attempts are assigned to this worker-only node and were not started
/// by this supervisor; `None` if no control node answers.
pub async fn ask_placed_attempts(
    dialer: &Dialer,
    contacts: &Contacts,
    supervisor_id: Vec<u8>,
) -> Option<BTreeSet<Attempt>> {
    for (node, _) in contacts.all() {
        let asked = Placed { supervisor_id: supervisor_id.clone() };
        if let Ok(response::Kind::Placed(list)) =
            ask_node(dialer, node, request::Kind::Placed(asked)).await
        {
            return Some(list.attempts.into_iter().map(Attempt::from).collect());
        }
    }
    None
}
