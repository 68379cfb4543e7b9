//! Brings a worker into the incarnation that has replaced its own, without a join token.
//!
//! The worker asks only at the addresses that it knows, and only a control node with its own authority. It must never
//! leave a cluster that still serves it, or use the new certificate before a start has ended its old tasks.

use std::time::Duration;

use backoff::Backoff;
use model::NodeId;
use peer::Readmitted;
use peer::service::Refused;
use tokio::sync::watch;

use crate::identity::NodeIdentity;

const PAUSES: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(30));

/// How a worker's attempts to come back have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has stored a certificate of the later incarnation, and has to start again.
    Readmitted,
    /// It was refused, but has a join token that it has not tried.
    NeedsToken,
}

/// Waits until the worker meets a later incarnation, and asks that for a certificate until there is an outcome.
///
/// `session` is the control node that the worker has its session with.
pub async fn come_back(
    this_node: &NodeIdentity,
    session: watch::Receiver<Option<NodeId>>,
) -> Outcome {
    this_node.credentials.wait_for_higher_incarnation(this_node.incarnation()).await;

    let mut pauses = PAUSES;
    let mut logged = String::new();
    loop {
        if session.borrow().is_none() {
            let Err(refused) = ask_known_addresses(this_node).await else {
                return Outcome::Readmitted;
            };
            if matches!(refused, Refused::Forbidden(_)) && this_node.has_untried_token {
                return Outcome::NeedsToken;
            }
            let why = refused.to_string();
            if why != logged {
                tracing::warn!(
                    why,
                    "the cluster was restored or recovered, and has not taken this node back"
                );
                logged = why;
            }
        }
        tokio::time::sleep(pauses.failed()).await;
    }
}

async fn ask_known_addresses(this_node: &NodeIdentity) -> Result<(), Refused> {
    if this_node.files.was_removed() {
        let why = "this node was removed from the cluster, so it needs a join token";
        return Err(Refused::Forbidden(why.to_owned()));
    }

    let mut answer = Err(Refused::Unavailable("no control node answers".to_owned()));
    for known in this_node.contacts.all_addresses() {
        let addresses = peer::control_nodes_at(&known, &this_node.credentials).await;
        for address in addresses.unwrap_or_default() {
            answer = ask(this_node, address).await;
            if !matches!(answer, Err(Refused::Unavailable(_))) {
                return answer;
            }
        }
    }
    answer
}

async fn ask(this_node: &NodeIdentity, address: String) -> Result<(), Refused> {
    let readmitted = Readmitted::ask(&address, &this_node.credentials, &this_node.files).await?;
    // The restored node may have a new id. With the certificate alone, the worker would call the old one for ever.
    this_node.contacts.set([(readmitted.control_node, address)].into_iter());
    readmitted.save(&this_node.files).map_err(|error| Refused::Unavailable(error.to_string()))
}
