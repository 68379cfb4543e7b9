//! Gives up the starts that hang, and finds out whether a directory is to blame for those and for failed ones.

use model::NotStarted;

use super::EventLoop;
use crate::supervisor::directories::Check;

/// How often a failed start looks for the answer of its probe, which mostly takes a few milliseconds.
pub(super) const PROBE_POLL_US: u64 = 5_000;

impl EventLoop {
    /// Has the directories of slow starts probed, and dooms those that cannot get through.
    pub(super) fn check_slow_starts(&mut self, now: u64) {
        let directories = &mut self.health.directories;
        for start in self.pending_starts.slow(now) {
            start.check = directories.advance_check(start.check, &start.needs, now);
            start.give_up_if_hopeless(directories.obstacle(&start.needs), now);
        }
    }

    /// Whether the end of a failed start has to wait for a probe. The fault that this finds is reported first, so that
    /// the leader can act on it when it learns of the end.
    pub(super) fn waits_for_probe(&mut self, key: usize, now: u64) -> bool {
        if self.running.get(key).is_none_or(|running| running.directory_check == Check::Done) {
            return false;
        }
        if self.health.directories.advance(now) {
            self.publish_condition();
        }

        let Some(running) = self.running.get(key) else { return false };
        let directories = &mut self.health.directories;
        let needs = &running.task.needs;
        running.directory_check = directories.advance_check(running.directory_check, needs, now);
        if running.directory_check != Check::Done {
            return true;
        }
        if let Some(why) = directories.obstacle(needs) {
            running.start_failure = Some(NotStarted::Unreachable(why));
        }
        false
    }
}
