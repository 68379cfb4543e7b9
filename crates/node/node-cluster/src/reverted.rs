//! Finds out that this control node runs on an older copy of its data, as after its machine was reverted.
//!
//! Only the leader can tell, because it remembers what the node has acknowledged. It gives such a node no more
//! entries, so a node that knows its leader and still falls behind asks for the reason.
//!
//! The journal must never be set aside here: it may be all that is left if the operator has reverted other nodes too.

use std::time::Duration;

use model::NodeId;
use proto::peer::{Barrier, request, response};

use crate::leader::{LeaderClient, LeaderLocation, REVERTED};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The answer lists all connections, and a node also falls behind if its leader is overloaded.
const ASK_INTERVAL: Duration = Duration::from_secs(5);
/// A node whose state is younger than this gets its entries.
const AGE_MAX: Duration = Duration::from_secs(3);

/// Keeps [`LeaderClient::is_reverted`] up to date. Runs until it is dropped.
pub async fn watch(leader: LeaderClient) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let is_behind = leader.journal.age().is_none_or(|age| age >= AGE_MAX);
        match leader.now() {
            Some(LeaderLocation::Remote(node)) if is_behind => {
                if let Some(is_reverted) = ask(&leader, node).await {
                    note(&leader, is_reverted);
                    tokio::time::sleep(ASK_INTERVAL).await;
                }
            }
            Some(_) => note(&leader, false),
            None => {}
        }
    }
}

fn note(leader: &LeaderClient, is_reverted: bool) {
    if *leader.is_reverted.borrow() == is_reverted {
        return;
    }
    if is_reverted {
        tracing::error!(hint = REVERTED.hint(), "{}", REVERTED.message());
    } else {
        tracing::info!("this node gets the entries of the journal again");
    }
    leader.is_reverted.send_replace(is_reverted);
}

/// Whether this node has lost entries; `None` if the leader does not answer.
async fn ask(leader: &LeaderClient, node: NodeId) -> Option<bool> {
    let barrier = Barrier { progress: true, ..Barrier::default() };
    let answer = leader.request(node, request::Kind::Barrier(barrier)).await;
    let Ok(response::Kind::Confirmed(confirmed)) = answer else { return None };
    let own = leader.journal.member().number();
    Some(confirmed.progress.iter().any(|one| one.number == own && one.lost))
}
