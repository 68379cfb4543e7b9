//! Raises the alerts about the cluster while this node leads.
//!
//! The state remembers what the receivers were told, so the next leader goes on from there.

mod patience;

use std::sync::Arc;
use std::time::Duration;

use journal::while_leading;
use model::job::alerts::Trouble;
use node_services::Handle;
use node_services::doctor::note_of_stranded_runs;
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

        // While a stranded run is new to the receivers, its trouble counts as not reported.
        let mut stranded = None;
        if found.iter().any(|(key, finding)| key.0 == Trouble::RunsStranded && finding.is_err()) {
            let time_ms = view.state.cluster_time().time_at(system::now_ms());
            stranded = system::blocking::in_place(|| note_of_stranded_runs(&view.state, time_ms));
        }
        let is_reported = |key: &(Trouble, String)| {
            view.state.alerts().troubles().contains(key)
                && (key.0 != Trouble::RunsStranded || stranded.is_none())
        };

        let now_ms = begun.elapsed().as_millis() as u64;
        let notes = patience.changes(found, is_reported, now_ms, lease_ms);
        for note in notes {
            let note =
                stranded.take_if(|with_runs| with_runs.trouble == note.trouble).unwrap_or(note);
            // If this commit fails, the next check finds the same change.
            let _ = parts.peers.committer.commit(Kind::NoteTrouble(note)).await;
        }
    }
}
