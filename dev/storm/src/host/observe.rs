//! Observes what the journal of a host delivers, and what its readers see.

use std::sync::Arc;

use journal::raft::Raft;
use journal::{Delivery, Journal};
use node::View;
use tokio::sync::watch;

use super::names::name;
use crate::shared::Shared;

/// Compares the delivered entries with those on other hosts.
pub(super) async fn deliveries(host: u64, journal: Arc<Raft>, shared: Arc<Shared>) {
    let mut follow = journal.follow_from_snapshot();
    while let Some(delivered) = follow.next().await {
        match delivered {
            Delivery::Entry(entry) => {
                let leader = (entry.leader.term, entry.leader.node);
                shared.check_delivered(host, entry.index, leader, &entry.record);
            }
            Delivery::Snapshot { index, .. } => {
                shared.update_counts(|counts| counts.snapshots += 1);
                shared.note(&name(host), format_args!("goes on from a snapshot of {index}"));
            }
        }
    }
}

/// Compares the published states with those on other hosts.
pub(super) async fn views(host: u64, mut views: watch::Receiver<Arc<View>>, shared: Arc<Shared>) {
    while views.changed().await.is_ok() {
        let view = views.borrow_and_update().clone();
        shared.record_applied(host, &view.state);
    }
}

/// Adds changes of leadership to the trace, as seen by this host.
pub(super) async fn leadership(host: u64, journal: Arc<Raft>, shared: Arc<Shared>) {
    let mut leadership = journal.leadership();
    while leadership.changed().await.is_ok() {
        let now = leadership.borrow_and_update().clone();
        // The reason contains a path that differs between runs.
        if !matches!(now, journal::Leadership::Dead(_)) {
            shared.note(&name(host), format_args!("{now:?}"));
        }
    }
}
