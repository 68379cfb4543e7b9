//! Looks for the cluster at the *seeds*: the addresses that were given to `join`, or in the settings.
//!
//! Gossip needs the address of a member whose id is known. A seed is only an address, so its certificate tells who
//! is there.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use gossip::Call;
use model::NodeId;
use peer::{Dialer, Lane};
use proto::peer::{Contacts, request, response};
use tokio::sync::watch;

use super::rounds::exchange;
use crate::heard::now_ms;
use crate::identity::NodeIdentity;
use crate::leader::ask_node;

/// How often a node checks whether it has lost its cluster. An election takes less, and should not have to share the
/// control nodes with the handshakes of all workers.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Searches at the start, and whenever the node has been lost at two checks in a row. Runs until it is dropped.
///
/// `session` is the control node that a worker-only node has its session with.
pub async fn run(this_node: Arc<NodeIdentity>, session: watch::Receiver<Option<NodeId>>) {
    if this_node.contacts.seeds().is_empty() {
        return;
    }
    let mut was_lost = true;
    loop {
        let is_lost = if this_node.roles.control {
            misses_a_control_node(&this_node)
        } else {
            session.borrow().is_none()
        };
        if is_lost && was_lost {
            once(&this_node).await;
        }
        was_lost = is_lost;
        let least = Duration::from_millis(this_node.gossip.table().connection_interval_ms());
        tokio::time::sleep(CHECK_INTERVAL.max(least)).await;
    }
}

/// Calls each seed.
pub async fn once(this_node: &Arc<NodeIdentity>) {
    let searches = this_node.contacts.seeds().iter().map(|seed| async move {
        if let Err(why) = search_at(this_node, seed).await {
            tracing::debug!(seed, why, "no member is found there");
        }
    });
    join_all(searches).await;
}

fn misses_a_control_node(this_node: &NodeIdentity) -> bool {
    let contacts = this_node.contacts.all();
    let table = this_node.gossip.table();
    let is_silent = |node: NodeId| {
        table.news_of(node, now_ms()).is_none_or(|news| news.age_ms >= table.silent_after_ms())
    };
    let has_lost_all = contacts.is_empty() && this_node.identity.joined;
    has_lost_all || contacts.iter().any(|(node, _)| is_silent(*node))
}

async fn search_at(this_node: &Arc<NodeIdentity>, seed: &str) -> Result<(), String> {
    let is_control = meet(this_node, seed).await?;
    if !is_control {
        // The worker may know control nodes that have joined while this node was unreachable.
        let named = peer::control_nodes_at(seed, &this_node.credentials).await?;
        join_all(named.iter().map(|address| meet(this_node, address))).await;
    }
    Ok(())
}

/// Exchanges records with the member at this address. Returns whether it is a control node.
async fn meet(this_node: &Arc<NodeIdentity>, address: &str) -> Result<bool, String> {
    let member = peer::identify(address, &this_node.credentials).await?;
    if member.node != this_node.node() {
        let dialer = Dialer::new(this_node.credentials.clone());
        dialer.set_address(member.node, address);
        if member.roles.control {
            add_contact(this_node, &dialer, member.node, address).await;
        }
        let call = Call { node: member.node, address: address.to_owned() };
        exchange(this_node.clone(), Lane::Bulk, dialer, call).await;
    }
    Ok(member.roles.control)
}

/// Uses this address for a control node, unless the node answers at the one that is known. A seed may be an address
/// that moves from node to node.
async fn add_contact(this_node: &NodeIdentity, dialer: &Dialer, node: NodeId, address: &str) {
    let contacts = &this_node.contacts;
    if contacts.address(node).is_none() {
        let answer = ask_node(dialer, node, request::Kind::Contacts(Contacts::default())).await;
        if let Ok(response::Kind::Contacts(list)) = answer {
            contacts.update_from_peer(list);
        }
    }

    let Some(known) = contacts.address(node).filter(|known| known != address) else { return };
    let there = peer::identify(&known, &this_node.credentials).await;
    if !there.is_ok_and(|there| there.node == node) {
        contacts.found_at(node, address);
    }
}
