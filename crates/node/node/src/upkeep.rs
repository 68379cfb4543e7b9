//! Regular maintenance: snapshots, so that a start is short, disk space, and old output.
//!
//! It must never hold up other work: snapshots are written from a view, and what fails is logged
//! and retried.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use history::{History, Lookup};
use journal::{Journal, JournalError};
use model::{Attempt, NodeId, RunId};
use output_reader::{HandedOver, Tails};
use query::{View, assigned};
use segments::{ByOwner, Store};
use state_machine::{State, snapshot};
use system::blocking::blocking;
use tokio::sync::{mpsc, watch};

use crate::config::StorageConfig;
use crate::retention::output::{PRUNES_MAX, make_room};
use node_base::age_clock::AgeClock;
use node_base::disk::Disk;
use node_base::metrics::Metrics;
use node_cluster::control_input::Input;
use node_cluster::output_owners::owners_of;

/// Disk space that must remain after a snapshot.
const FREE_BYTES_MIN: u64 = 16 << 20;
/// How often maintenance runs.
const INTERVAL: Duration = Duration::from_secs(1);
/// Output is pruned once in this many ticks.
const TICKS_PER_PRUNE: u32 = 10;
/// How long the tails of output are kept unless their size limit removes them earlier.
const TAILS_AGE_MAX: Duration = Duration::from_secs(30 * 86_400);
/// Tails of other nodes' output may take this fraction of the output limit.
const TAILS_FRACTION: u64 = 10;

/// The result of a compaction.
enum CompactionResult {
    /// A snapshot of this many bytes was stored.
    Made(u64),
    /// No snapshot was stored. The reason has been logged.
    Failed,
    NodeStops,
}

/// Decides when the next snapshot is due: when the journal has grown as much as a start should read
/// at most, and earlier while the node is idle.
#[derive(Debug)]
struct CompactionSchedule {
    busy_bytes: u64,
    /// Size of the last snapshot.
    made_bytes: u64,
    /// Checks to skip because the last attempt failed.
    pause_looks: u32,
    /// Size of the journal at the last check, and how many checks it has not changed for.
    last_look: (u64, u32),
}

impl CompactionSchedule {
    /// After this many checks without a write the node counts as idle.
    const QUIET_LOOKS: u32 = 3;
    /// Checks to skip after a failure, since each failed attempt uses up disk space.
    const FAILURE_PAUSE_LOOKS: u32 = 60;

    fn new(busy_bytes: u64) -> CompactionSchedule {
        CompactionSchedule { busy_bytes, made_bytes: 0, pause_looks: 0, last_look: (0, 0) }
    }

    fn is_due(&mut self, bytes: u64) -> bool {
        if self.pause_looks > 0 {
            self.pause_looks -= 1;
            return false;
        }
        let same = if bytes == self.last_look.0 { self.last_look.1 + 1 } else { 0 };
        self.last_look = (bytes, same);
        let quiet = same >= CompactionSchedule::QUIET_LOOKS;
        bytes >= self.busy_bytes.max(self.made_bytes)
            || quiet && bytes >= (self.busy_bytes / 64).max(self.made_bytes / 4)
    }

    fn made(&mut self, bytes: u64) {
        self.made_bytes = bytes;
    }

    fn failed(&mut self) {
        self.pause_looks = CompactionSchedule::FAILURE_PAUSE_LOOKS;
    }
}

/// The maintenance task.
pub(crate) struct Task {
    pub(crate) storage: StorageConfig,
    pub(crate) node: NodeId,
    pub(crate) disk: Arc<Disk>,
    pub(crate) age_clock: Arc<AgeClock>,
    pub(crate) journal: Arc<dyn Journal>,
    pub(crate) output: Arc<Store>,
    pub(crate) tails: Arc<Tails>,
    pub(crate) handed_over: Arc<HandedOver>,
    pub(crate) views: watch::Receiver<Arc<View>>,
    pub(crate) history: Arc<History>,
    pub(crate) control: mpsc::Sender<Input>,
    pub(crate) metrics: Arc<Metrics>,
}

impl Task {
    /// Runs until the node stops.
    pub(crate) async fn run(self) {
        let mut is_placement_paused = false;
        let mut saves_space = false;
        let mut due = CompactionSchedule::new(self.storage.compaction_bytes);
        let mut ticks = tokio::time::interval(INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);

        for count in 1u32.. {
            ticks.tick().await;
            let should_save = self.disk.watch();
            if should_save != saves_space {
                saves_space = should_save;
                if self.control.send(Input::SaveDiskSpace(should_save)).await.is_err() {
                    return;
                }
            }
            let should_pause = should_save && self.disk.is_full();
            if should_pause != is_placement_paused {
                is_placement_paused = should_pause;
                if self.control.send(Input::PausePlacement(should_pause)).await.is_err() {
                    return;
                }
            }

            if due.is_due(self.journal.log_bytes()) {
                let begun = Instant::now();
                match self.compact(due.made_bytes).await {
                    CompactionResult::Made(bytes) => {
                        due.made(bytes);
                        self.metrics.storage.snapshots.inc();
                        self.metrics.storage.snapshot.observe(begun.elapsed().as_secs_f64());
                    }
                    CompactionResult::Failed => {
                        due.failed();
                        self.metrics.storage.snapshot_failures.inc();
                    }
                    CompactionResult::NodeStops => return,
                }
            }

            if count.is_multiple_of(TICKS_PER_PRUNE) || self.disk.needs_output_cleanup() {
                self.prune().await;
                self.prune_tails().await;
            }
        }
    }

    /// Stores a snapshot of the published state. `expected` is the size of the last one.
    async fn compact(&self, expected: u64) -> CompactionResult {
        if self.journal.free_bytes() < expected.saturating_add(FREE_BYTES_MIN) {
            tracing::warn!(
                "no snapshot is made while the disk has so little space; the journal grows"
            );
            return CompactionResult::Failed;
        }

        let state = self.views.borrow().state.clone();
        // The journal drops its entries afterwards, so their facts must be on disk first.
        let history = self.history.clone();
        match blocking(move || history.flush()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, "no snapshot is made while history cannot be written");
                return CompactionResult::Failed;
            }
            Err(error) => {
                tracing::warn!(%error, "no snapshot is made: history could not be written");
                return CompactionResult::Failed;
            }
        }

        let index = state.applied();
        let bytes = Arc::new(AtomicU64::new(0));
        let counted = bytes.clone();
        let write = move |to: &mut dyn std::io::Write| write(&state, to, &counted);
        match self.journal.compact(index, Box::new(write)).await {
            Ok(()) => {
                tracing::debug!(index, "a snapshot is kept");
                CompactionResult::Made(bytes.load(Ordering::Relaxed))
            }
            Err(JournalError::Dead { .. }) => CompactionResult::NodeStops,
            Err(error) => {
                tracing::warn!(index, %error, "no snapshot could be saved; the journal grows until one can");
                CompactionResult::Failed
            }
        }
    }

    /// Removes copies of other nodes' output that exceed the limits.
    async fn prune_tails(&self) {
        let tails = self.tails.clone();
        let handed_over = self.handed_over.clone();
        let bytes_max = self.storage.output_bytes / TAILS_FRACTION;
        let age_clock = self.age_clock.clone();
        let pruned = blocking(move || {
            age_clock.save();
            handed_over.prune().and(tails.prune(bytes_max, TAILS_AGE_MAX + age_clock.doubt()))
        });
        if let Ok(Err(error)) = pruned.await {
            tracing::warn!(%error, "old tails of output could not be removed");
        }
    }

    /// Removes output that exceeds the limits, and that of runs which history no longer has.
    async fn prune(&self) {
        let recent_us = recent_us();
        let view = self.views.borrow().clone();
        if view.state.node(self.node).is_none() {
            return; // The node is not registered, so the supervisor may hold attempts that are unknown here.
        }
        let live: BTreeSet<Attempt> = assigned(&view.state, self.node).collect();
        let bytes_max = self.storage.output_bytes;
        let output = self.output.clone();
        let history = self.history.clone();
        let views = self.views.clone();
        let pruned = blocking(move || {
            let find_owners = |runs: &[RunId]| {
                let latest = views.borrow().clone();
                Ok(owners_of(&latest.state, &history, runs))
            };
            let by_owner = ByOwner { find_owners: &find_owners, recent_us };
            let is_live = |attempt| live.contains(&attempt);
            let find_kept = || Ok(query::kept_with_sources(&view.state, &history));
            make_room(&output, bytes_max, &is_live, Some(&by_owner), &find_kept)?;

            let is_gone = |attempt: Attempt| {
                let run = attempt.element.run;
                let has_ended = run <= view.state.last_run() && !view.state.runs().contains(run);
                has_ended && matches!(history.head(run), Lookup::NotFound)
            };
            for _ in 0..PRUNES_MAX {
                if !output.purge(&is_gone)?.more {
                    break;
                }
            }
            Ok::<(), io::Error>(())
        });
        if let Ok(Err(error)) = pruned.await {
            tracing::warn!(%error, "old output could not be removed");
        }
    }
}

fn write(state: &State, to: &mut dyn std::io::Write, bytes: &AtomicU64) -> std::io::Result<()> {
    for piece in snapshot::encode(state) {
        bytes.fetch_add(piece.len() as u64, Ordering::Relaxed);
        to.write_all(&piece)?;
    }
    Ok(())
}

/// When attempts may write that are missing from a list of the live ones that is made now. The range
/// has an end, so that files from a clock that was far ahead do not escape the limit.
pub(crate) fn recent_us() -> Range<u64> {
    const SECOND_US: u64 = 1_000_000;
    let now_us = system::now_ms() * 1000;
    now_us.saturating_sub(SECOND_US)..now_us + 600 * SECOND_US
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_due_after_enough_journal_or_when_idle() {
        let mut due = CompactionSchedule::new(64 << 20);
        assert!(!due.is_due(2 << 20));
        assert!(!due.is_due(3 << 20) && !due.is_due(3 << 20) && !due.is_due(3 << 20));
        assert!(due.is_due(3 << 20), "the node is idle");
        assert!(due.is_due(64 << 20));
        due.made(200 << 20);
        assert!(!due.is_due(199 << 20), "a small change does not cause another large snapshot");
        assert!(due.is_due(200 << 20));
        (0..9).for_each(|_| assert!(!due.is_due(40 << 20)));
        due.failed();
        (0..60).for_each(|_| assert!(!due.is_due(900 << 20)));
        assert!(due.is_due(900 << 20));
    }
}
