//! Cures schedules that a version before record level 13 has advanced with a clock that was ahead.
//!
//! Their state says that all ticks up to some time in the future are recorded, but not which of them
//! were only missed. The leader looks that up in the ledger, once, so that those ticks can still run.

use std::sync::Arc;
use std::time::Duration;

use history::History;
use journal::while_leading;
use model::{Refused, TickOutcome, TickRecord};
use node_services::parts::Parts;
use proto::record::{MissedTicks, ReopenTicks, TickRange, command::Kind};
use state_machine::State;
use state_machine::cluster_time::AGREEMENT_MS;
use system::blocking::in_place;

/// How often the leader compares the schedules with its clock.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The most entries that are read, or committed, at once.
const PAGE: usize = 2_048;

/// Runs until the journal ends.
pub(crate) async fn run(parts: Arc<Parts>) {
    while_leading(parts.journal.leadership(), || watch(&parts)).await;
}

async fn watch(parts: &Parts) {
    let history = parts.stores.history.unlimited();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let view = parts.views.borrow().clone();
        let now_ms = system::now_ms();
        let is_ahead = view.state.cluster_time().legacy_ticks_until_ms > now_ms + AGREEMENT_MS;
        if !is_ahead || now_ms < system::CLOCK_MS_MIN || history.is_copy_pending() {
            continue;
        }

        let missed = in_place(|| missed_after(&view.state, &history, now_ms));
        if let Err(error) = reopen(parts, &missed).await {
            tracing::warn!(%error, "cannot restart the schedules that a wrong clock has stopped");
        }
    }
}

/// The ticks after `now_ms` that are recorded as missed for an outage or a pause.
fn missed_after(state: &State, history: &History, now_ms: u64) -> Vec<MissedTicks> {
    let schedules = state.jobs().iter().flat_map(|(_, job)| &job.schedules);
    let paused = schedules.filter_map(|schedule| schedule.paused_ticks());
    let mut missed: Vec<MissedTicks> =
        paused.filter_map(|ticks| future_part(ticks, now_ms)).collect();

    let mut before = None;
    loop {
        let page = history.missed_ticks(0, before, PAGE);
        missed.extend(page.records.iter().filter_map(|(_, ticks)| future_part(ticks, now_ms)));
        before = page.next;
        if before.is_none() {
            return missed;
        }
    }
}

fn future_part(ticks: &TickRecord, now_ms: u64) -> Option<MissedTicks> {
    let has_not_run =
        matches!(ticks.outcome, TickOutcome::Window | TickOutcome::Max | TickOutcome::Paused);
    if !has_not_run || ticks.last_ms <= now_ms {
        return None;
    }

    let after_ms = ticks.tick.at_ms.saturating_sub(1).max(now_ms);
    Some(MissedTicks {
        job: ticks.schedule.job.to_string(),
        schedule: ticks.schedule.name.to_string(),
        range: Some(TickRange { after_ms, until_ms: ticks.last_ms }),
    })
}

async fn reopen(parts: &Parts, missed: &[MissedTicks]) -> Result<(), Refused> {
    let pages =
        missed.chunks(PAGE).map(|page| ReopenTicks { missed: page.to_vec(), is_last: false });
    let end = ReopenTicks { missed: Vec::new(), is_last: true };
    for command in pages.chain([end]).collect::<Vec<_>>() {
        parts.peers.committer.commit_done(Kind::ReopenTicks(command)).await?;
    }
    Ok(())
}
