//! Fetches tails that other control nodes have stored and this one lacks, because it was
//! unavailable when they were replicated.
//!
//! They are fetched on demand, when a client wants to read them, and stored here.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Attempt, NodeId};
use proto::session::Tail;

use super::store::Tails;
use crate::control_peers::ControlPeers;
use crate::request::{EndedAttempt, OutputIndex, ReadRequest};

/// How long to wait for the other control nodes.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of tails fetched at once. For the other elements of a larger array, marks are
/// shown.
pub(crate) const FETCHED_MAX: usize = 512;

/// Fetches the requested tails of an unreachable node that are not stored here.
pub(crate) async fn fetch(
    tails: &Arc<Tails>,
    control_peers: &dyn ControlPeers,
    node: NodeId,
    request: &ReadRequest,
) {
    let has_output = |ended: &&EndedAttempt| {
        matches!(ended.output_index, OutputIndex::End(_)) && ended.bytes > 0
    };
    let attempts = request.ended.iter().filter(has_output).map(|ended| ended.attempt);
    let attempts: BTreeSet<Attempt> = attempts.collect();
    let run = request.run;
    let missing = blocking(tails, move |tails| {
        let local = tails.find(node, run, &attempts);
        let missing = attempts.into_iter().filter(|attempt| !local.contains_key(attempt));
        missing.take(FETCHED_MAX).collect::<BTreeSet<Attempt>>()
    });
    let Some(mut missing) = missing.await else { return };
    if missing.is_empty() {
        return;
    }

    let mut incoming = control_peers.tails(node, &missing);
    let mut found: Vec<Tail> = Vec::new();
    let all = async {
        while !missing.is_empty()
            && let Some(tail) = incoming.recv().await
        {
            // Accept each requested tail once, and nothing else.
            if tail.attempt.is_some_and(|attempt| missing.remove(&Attempt::from(attempt))) {
                found.push(tail);
            }
        }
    };
    // On a timeout, the tails that have arrived are stored.
    let _ = tokio::time::timeout(FETCH_TIMEOUT, all).await;

    let stored = blocking(tails, move |tails| tails.keep(node, &found)).await;
    if let Some(Err(error)) = stored {
        tracing::warn!(target: crate::LOG_TARGET, %node, %error, "cannot store the copies of this node's output that other nodes have");
    }
}

/// Runs a closure on a blocking thread. `None` if it panicked.
async fn blocking<T: Send + 'static>(
    tails: &Arc<Tails>,
    look: impl FnOnce(&Tails) -> T + Send + 'static,
) -> Option<T> {
    let tails = tails.clone();
    tokio::task::spawn_blocking(move || look(&tails)).await.ok()
}
