//! The track record of one task: how it has fared on each node since its first failure.

use imbl::OrdMap;
use model::NodeId;

use crate::queue::Suspects;

/// The fewest failures in a row that make a node *failing*.
const STREAK_MIN: u32 = 2;
/// So many failures in a row make a node failing, however often the task fails elsewhere.
const STREAK_MAX: u32 = 64;
/// The first pause if a trial is likely to be harmless: the run has succeeded on the node before, or
/// it has only failed to start there.
const SHORT_PAUSE_MS: u64 = 10_000;
/// The first pause if a trial is likely to make another element fail.
const LONG_PAUSE_MS: u64 = 10 * 60_000;
/// Each failed trial multiplies the pause by this factor, up to `PAUSE_MS_MAX`.
const PAUSE_FACTOR: u64 = 4;
const PAUSE_MS_MAX: u64 = 6 * 3_600_000;
/// An array stops waiting to be tried on another node before a pause that is longer than this. The
/// earlier pauses add up to just under an hour.
const COMPARISON_PAUSE_MS_MAX: u64 = 45 * 60_000;
/// A trial has passed when it has lasted this many times as long as the last failed attempt.
const TRIAL_FACTOR: u64 = 4;
const TRIAL_MS_MIN: u64 = 10_000;
/// Failures are forgotten this long after their pause. A weekly job still remembers its last run.
const MEMORY_MS: u64 = 8 * 24 * 3_600_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct TrackRecord {
    pub(crate) nodes: OrdMap<NodeId, NodeRecord>,
    /// The conclusion for placement, as of the end of the last batch.
    pub(crate) suspects: Option<std::sync::Arc<Suspects>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NodeRecord {
    pub(crate) succeeded: u64,
    /// Failures after which the task has worked on this node again.
    pub(crate) sporadic_failures: u64,
    /// The failures since the task last worked here. The remaining fields describe these.
    pub(crate) streak: u32,
    /// Whether the last failure was a failed start.
    pub(crate) is_failed_start: bool,
    /// Whether the node lacked the working directory.
    pub(crate) lacks_directory: bool,
    /// The time from the placement of the last failed attempt to its end.
    pub(crate) failed_after_ms: u64,
    /// The number of trials that were placed.
    pub(crate) trials: u32,
    /// Whether a trial was placed, and has not failed.
    pub(crate) is_on_trial: bool,
    /// When the pause ends, or the trial has passed. Unix milliseconds.
    pub(crate) until_ms: u64,
    /// Whether the failures justify waiting for a node on which the task has not been tried.
    pub(crate) may_wait_for_comparison: bool,
}

/// A failed attempt.
#[derive(Clone, Copy)]
pub(crate) struct Failure {
    pub(crate) is_failed_start: bool,
    /// Whether the node lacks the working directory or cannot reach a file. That is no chance, so once is enough.
    pub(crate) lacks_directory: bool,
    /// Whether the command was not found or not executable, as after a typing mistake.
    pub(crate) is_bad_command: bool,
    pub(crate) after_ms: u64,
    /// Whether an attempt of the same run has succeeded on the node.
    pub(crate) has_worked_there: bool,
}

impl NodeRecord {
    pub(crate) fn add_failure(&mut self, failure: Failure, now_ms: u64) {
        let has_worked = failure.has_worked_there || self.succeeded > 0;
        let is_harmless = failure.is_failed_start || has_worked;
        let first_ms = if is_harmless { SHORT_PAUSE_MS } else { LONG_PAUSE_MS };
        let pause_ms = first_ms.saturating_mul(PAUSE_FACTOR.saturating_pow(self.trials));

        self.streak = self.streak.saturating_add(1);
        self.is_failed_start = failure.is_failed_start;
        self.lacks_directory = failure.lacks_directory;
        self.failed_after_ms = failure.after_ms;
        self.is_on_trial = false;
        self.until_ms = now_ms.saturating_add(pause_ms.min(PAUSE_MS_MAX));

        // A bad command is most likely a typing mistake, which must fail without a wait.
        let points_to_node = !failure.is_bad_command && (failure.is_failed_start || !has_worked);
        self.may_wait_for_comparison = points_to_node && pause_ms <= COMPARISON_PAUSE_MS_MAX;
    }

    pub(crate) fn add_success(&mut self) {
        self.succeeded = self.succeeded.saturating_add(1);
        self.end_streak();
    }

    pub(crate) fn begin_trial(&mut self, now_ms: u64) {
        let lasts_ms = self.failed_after_ms.saturating_mul(TRIAL_FACTOR);
        self.trials = self.trials.saturating_add(1);
        self.is_on_trial = true;
        self.until_ms = now_ms.saturating_add(lasts_ms.clamp(TRIAL_MS_MIN, PAUSE_MS_MAX));
    }

    fn end_streak(&mut self) {
        *self = NodeRecord {
            succeeded: self.succeeded,
            sporadic_failures: self.sporadic_failures.saturating_add(self.streak.into()),
            ..NodeRecord::default()
        };
    }

    fn is_streak_outdated(&self, now_ms: u64) -> bool {
        let memory_ms = if self.is_on_trial { 0 } else { MEMORY_MS };
        self.streak > 0 && self.until_ms.saturating_add(memory_ms) <= now_ms
    }
}

impl TrackRecord {
    /// Forgets the nodes that are gone, and ends the streaks that are old or whose trial has passed.
    pub(crate) fn expire(&mut self, now_ms: u64, exists: impl Fn(NodeId) -> bool) {
        for (id, node) in &self.nodes.clone() {
            if !exists(*id) {
                self.nodes.remove(id);
            } else if node.is_streak_outdated(now_ms) {
                self.nodes.entry(*id).or_default().end_streak();
            }
        }
    }

    /// Forgets the nodes on which the last attempt could not start.
    pub(crate) fn forget_failed_starts(&mut self) {
        let others = self.nodes.iter().filter(|(_, node)| !node.is_failed_start);
        self.nodes = others.map(|(id, node)| (*id, *node)).collect();
    }

    /// The nodes with more failures in a row than chance explains, in the order of their ids.
    pub(crate) fn failing_nodes(&self) -> Vec<NodeId> {
        let failures: u128 = self.nodes.values().map(|on| u128::from(on.sporadic_failures)).sum();
        let successes: u128 = self.nodes.values().map(|on| u128::from(on.succeeded)).sum();

        let is_failing = |node: &NodeRecord| {
            if node.streak < STREAK_MIN && !node.lacks_directory {
                return false;
            }
            let failures_elsewhere = failures - u128::from(node.sporadic_failures);
            let successes_elsewhere = successes - u128::from(node.succeeded);
            node.is_failed_start
                || node.streak >= unlikely_streak(failures_elsewhere, successes_elsewhere)
        };
        self.nodes.iter().filter(|(_, node)| is_failing(node)).map(|(id, _)| *id).collect()
    }

    /// Whether the task has been tried on only one node, and its failures there justify waiting for another.
    pub(crate) fn may_wait_for_comparison(&self) -> bool {
        self.nodes.len() == 1 && self.nodes.values().all(|node| node.may_wait_for_comparison)
    }

    /// When the first pause or trial of an avoided node ends.
    pub(crate) fn next_change_ms(&self) -> Option<u64> {
        let avoided = self.suspects.iter().flat_map(|suspects| &suspects.avoided);
        avoided.filter_map(|id| Some(self.nodes.get(id)?.until_ms)).min()
    }

    /// When the last pause or trial ends or has ended; 0 if no node has a streak.
    pub(crate) fn last_change_ms(&self) -> u64 {
        self.nodes.values().map(|node| node.until_ms).max().unwrap_or(0)
    }
}

/// The shortest streak that these attempts, in random order, would contain with a chance below 1 %.
/// Without this, a task whose elements often fail by themselves would avoid one node after another.
fn unlikely_streak(failures: u128, successes: u128) -> u32 {
    let mut streak = 1;
    let mut expected_per_million = failures.saturating_mul(1_000_000);
    while expected_per_million >= 10_000 && streak < STREAK_MAX {
        expected_per_million =
            expected_per_million.saturating_mul(failures) / (failures + successes);
        streak += 1;
    }
    streak
}
