//! Gives the state the past of each schedule whose job waits, or is awaited.
//!
//! The state knows only the ticks since the schedule was applied, or since the cluster has kept their results.
//! Decisions can read neither history nor a calendar, so the leader looks up the earlier ones, once.

use std::sync::Arc;
use std::time::Duration;

use journal::while_leading;
use model::{JobId, Refused};
use node_services::parts::Parts;
use proto::record::command::Kind;
use query::jobs::FoundJob;
use query::ticks::Ticks;
use system::blocking::in_place;

/// The shortest time between two searches for such schedules.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// When the leader tries again after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until the journal ends.
pub(crate) async fn run(parts: Arc<Parts>) {
    while_leading(parts.journal.leadership(), || watch(&parts)).await;
}

async fn watch(parts: &Parts) {
    let mut views = parts.views.clone();
    loop {
        let schedules = unrecalled(&views.borrow_and_update());
        if schedules.is_empty() {
            // If the node stops, the end of its leadership ends this loop.
            let _ = views.changed().await;
        }

        let mut pause = CHECK_INTERVAL;
        for (job, position) in schedules {
            if let Err(error) = recall(parts, &job, position).await {
                tracing::warn!(%job, %error, "cannot look up the past ticks that jobs wait for");
                pause = RETRY_INTERVAL;
            }
        }
        tokio::time::sleep(pause).await;
    }
}

fn unrecalled(view: &query::View) -> Vec<(JobId, usize)> {
    view.state.jobs().unrecalled().map(|(id, position)| (id.clone(), position)).collect()
}

async fn recall(parts: &Parts, id: &JobId, position: usize) -> Result<(), Refused> {
    let view = parts.views.borrow().clone();
    let history = parts.stores.history.unlimited();
    let job = view.state.jobs().get(id).filter(|job| position < job.schedules.len());
    let Some(job) = job.filter(|_| !history.is_copy_pending()) else { return Ok(()) };

    let found = FoundJob::current(id, job);
    let recall =
        in_place(|| Ticks::new(&view, &history, &found, position).map(|ticks| ticks.recall()))?;
    parts.peers.committer.commit_done(Kind::RecallTicks(recall)).await
}
