//! Calls one member each round, and stores the addresses of those that listen for the next start.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use gossip::Call;
use model::{Load, NodeId};
use peer::{Dialer, Lane};
use proto::peer::{request, response};
use system::durable;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::contacts;
use crate::heard::now_ms;
use crate::identity::NodeIdentity;
use crate::leader::{AskError, ask_node_on};

const FILE: &str = "listeners";
/// How many connections stay open between calls. A small cluster then needs no handshakes.
const CONNECTIONS_MAX: usize = 8;

/// The task that gossips for a node.
pub struct Rounds {
    pub this_node: Arc<NodeIdentity>,
    pub data_dir: PathBuf,
    /// The address of the node's listener; empty while it has none.
    pub address: watch::Receiver<String>,
    /// The control node that a worker-only node has its session with.
    pub session: watch::Receiver<Option<NodeId>>,
}

impl Rounds {
    /// Runs until it is dropped. While the node is alone it has no timer, and does not `measure`.
    pub async fn run(self, measure: impl FnOnce() -> watch::Receiver<Load>) {
        let NodeIdentity { gossip, contacts, credentials, .. } = &*self.this_node;
        let mut contacts = contacts.watch();
        let mut stored = self.remember();
        if gossip.table().is_empty() {
            tokio::select! {
                _ = contacts.wait_for(|contacts| !contacts.is_empty()) => {}
                () = gossip.called.notified() => {}
            }
        }

        let loads = measure();
        // The node's own dialer knows only control nodes, and only at confirmed addresses.
        let dialer = Dialer::new(credentials.clone());
        let mut connections = Connections { dialer, open: VecDeque::new() };
        // Each call has a timeout, which limits their number.
        let mut calls = JoinSet::new();

        loop {
            while let Some(ended) = calls.try_join_next() {
                if let Ok(Some(unreachable)) = ended {
                    connections.close(unreachable);
                }
            }

            let session = *self.session.borrow();
            let (call, listeners) = {
                let mut table = gossip.table();
                let load = Some(*loads.borrow()).filter(|load| *load != Load::default());
                table.describe(&self.address.borrow(), load);
                table.forget(|node| credentials.is_revoked(node), now_ms());
                let call = table.next_call(&contacts.borrow(), session, now_ms());
                (call, table.listeners().map(|(node, at)| format!("{node} {at}\n")).collect())
            };

            if let Some(call) = call {
                let is_listed = contacts.borrow().get(&call.node) == Some(&call.address);
                let uses_session =
                    is_listed && session == Some(call.node) && self.address.borrow().is_empty();
                let (lane, dialer) = if uses_session {
                    connections.keep(0);
                    (Lane::Session, self.this_node.dialer.clone())
                } else {
                    connections.open(&call);
                    (Lane::Bulk, connections.dialer.clone())
                };
                background::Isolated.spawn_in(
                    &mut calls,
                    "gossip call",
                    exchange(self.this_node.clone(), lane, dialer, call),
                );
            }

            if listeners != stored {
                stored = listeners;
                self.store(stored.clone()).await;
            }
            let round_ms = gossip.table().round_ms();
            tokio::time::sleep(Duration::from_millis(round_ms)).await;
        }
    }

    /// Reads the stored addresses, and returns their text. Without them, the contacts remain.
    fn remember(&self) -> String {
        let text = std::fs::read_to_string(self.data_dir.join("peer").join(FILE));
        let text = text.unwrap_or_default();
        let mut table = self.this_node.gossip.table();
        for (node, address) in text.lines().filter_map(contacts::line) {
            table.remember(node, &address, now_ms());
        }
        text
    }

    async fn store(&self, text: String) {
        let dir = self.data_dir.join("peer");
        let write = move || durable::write(&dir.join(FILE), text.as_bytes());
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            tracing::warn!(%error, "the addresses of the members cannot be saved");
        }
    }
}

/// Exchanges records with a member. Returns it if it could not be reached.
pub(super) async fn exchange(
    this_node: Arc<NodeIdentity>,
    lane: Lane,
    dialer: Arc<Dialer>,
    call: Call,
) -> Option<NodeId> {
    let Call { node, address } = call;
    let message = request::Kind::Gossip(this_node.gossip.message(node));
    match ask_node_on(lane, &dialer, node, message).await {
        Ok(response::Kind::Gossip(answer)) => {
            let sender = answer.records.first().filter(|record| record.node_id == node.to_bytes());
            if sender.is_some_and(|sender| sender.address == address) {
                this_node.contacts.found_at(node, &address);
            }
            this_node.gossip.receive(node, answer);
            None
        }
        Ok(_) | Err(AskError::Refused(_)) => None,
        Err(AskError::NotDone | AskError::Unknown) => Some(node),
    }
}

/// The connections to the latest partners.
struct Connections {
    dialer: Arc<Dialer>,
    /// The latest first.
    open: VecDeque<Call>,
}

impl Connections {
    /// Prepares a call.
    fn open(&mut self, call: &Call) {
        // An answer has to prove that the node is at this address, not at an earlier one.
        if !self.open.contains(call) {
            self.close(call.node);
        }
        self.open.retain(|open| open != call);
        self.open.push_front(call.clone());
        self.dialer.set_address(call.node, &call.address);
        self.keep(CONNECTIONS_MAX);
    }

    /// Closes all but the latest connections.
    fn keep(&mut self, most: usize) {
        for old in self.open.split_off(most.min(self.open.len())) {
            self.dialer.remove(old.node);
        }
    }

    fn close(&mut self, node: NodeId) {
        self.open.retain(|open| open.node != node);
        self.dialer.remove(node);
    }
}
