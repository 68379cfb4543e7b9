//! Raises the alerts about the cluster while this node leads.
//!
//! The state remembers what the receivers were told, so the next leader goes on from there.

mod patience;

use std::sync::Arc;
use std::time::Duration;

use journal::while_leading;
use node_services::Handle;
use node_services::parts::Parts;
use proto::record::command::Kind;
use tokio::time::Instant;

use patience::Patience;

/// How often the leader looks within a lease.
const LOOKS_PER_LEASE: u64 = 6;

/// Runs until the journal ends.
pub(crate) async fn run(parts: Arc<Parts>, handle: Handle, lease_ms: u64) {
    while_leading(parts.journal.leadership(), || watch(&parts, &handle, lease_ms)).await;
}

async fn watch(parts: &Parts, handle: &Handle, lease_ms: u64) {
    let mut patience = Patience::default();
    let begun = Instant::now();
    loop {
        tokio::time::sleep(Duration::from_millis(lease_ms / LOOKS_PER_LEASE)).await;
        if parts.views.borrow().state.alerts().for_cluster().is_empty() {
            continue;
        }

        let found = handle.doctor().troubles().await;
        let view = parts.views.borrow().clone();

        let now_ms = begun.elapsed().as_millis() as u64;
        let troubles = view.state.alerts().troubles();
        for note in patience.changes(found, |key| troubles.contains(key), now_ms, lease_ms) {
            // If this commit fails, the next check finds the same change.
            let _ = parts.peers.committer.commit(Kind::NoteTrouble(note)).await;
        }
    }
}
