//! Ends a process tree, as a pure state machine.
//!
//! ```text
//! Running ──stop──▶ Freezing ──▶ Grace ──▶ (Freezing, to kill) ──▶ Killed ──▶ gone
//!   │                  ▲                        ▲                    │ repeated if
//!   │                  └───time over, stop┐     └────────────────────┘ a kill may miss
//!   ├─main exits─▶ Lingering ─▶ Finishing ┴──empty──▶ gone
//!   └─warn──▶ Warning ──▶ Running
//! ```
//!
//! After the main process has exited by itself, its remaining processes may finish first
//! ([`LeftoverGrace`]). The tree is frozen while it is signalled, so that it cannot outrun the
//! signal by forking. It counts as gone only when the main process has ended *and* the tree is seen
//! empty; no timeout replaces that. Only killed helpers of Windlass itself may be left behind.
//!
//! If the task waits for its background processes, `Background` takes the place of `Finishing`. It has no
//! end of its own, and is stopped or warned like `Running`.
//!
//! While an output file stalls, the time of the remaining processes begins again and again, until
//! the attempt is stopped. That includes filters such as `tee`, which may be blocked behind the file.

use super::leftovers::{IDLE_US, LeftoverGrace};

/// How long a tree may take to become empty after its main process exited: the kernel counts the
/// last process until the CPU has switched away from it.
const LINGER_US: u64 = 2_000;
/// The longest time between two checks of background processes, which may run for months.
const BACKGROUND_CHECK_US: u64 = 5_000_000;
/// How long to wait for a freeze; a process may be stuck in the kernel.
const FREEZE_US: u64 = 200_000;
/// A process that survives SIGKILL for this long is taken to be blocked in the kernel.
pub(super) const BLOCKED_US: u64 = 2_000_000;
/// A tree that survives SIGKILL for this long makes the node degraded.
pub(super) const OVERDUE_US: u64 = 10_000_000;

/// The current state of the tree.
#[derive(Clone, Copy, Debug)]
pub(super) struct TreeStatus {
    pub(super) main_ended: bool,
    /// No process is left; checked only once the main process has ended.
    pub(super) empty: bool,
    /// The main process has succeeded, and the task waits for the others.
    pub(super) awaits_background: bool,
    pub(super) frozen: bool,
    /// The CPU time it has used; read only if [`Termination::needs_cpu_time`].
    pub(super) cpu_us: u64,
    /// A single kill reaches every process.
    pub(super) kills_atomically: bool,
    /// Changes of the tree are reported by an event.
    pub(super) notified: bool,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Freeze,
    /// Send the warning signal to all, then thaw them.
    Warn,
    /// Send SIGTERM to all, then thaw them.
    Terminate,
    /// Kill all, then thaw them.
    Kill,
    Thaw,
    /// Check again at this time, or at the next event.
    Wait(Option<u64>),
    /// The main process has ended and the tree is empty.
    Gone,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    Warning { since: u64 },
    Lingering { since: u64 },
    Background { since: u64 },
    Finishing { since: u64, grace: LeftoverGrace },
    Freezing { to_kill: bool, since: u64 },
    Grace { until: u64 },
    Killed { at: u64 },
}

/// The termination of one tree.
#[derive(Debug)]
pub(super) struct Termination {
    phase: Phase,
    grace_us: u64,
    frozen: bool,
    killed_since: Option<u64>,
    /// The main process exited before it was sent a signal to end it.
    ended_by_itself: bool,
    /// The tree was sent a signal to end it.
    signaled: bool,
    /// The attempt was asked to end, so it does not wait for its output files.
    is_stopped: bool,
    /// An output file was incomplete when it was last checked.
    waits_for_file: bool,
}

impl Termination {
    pub(super) fn new(grace_us: u64) -> Termination {
        Termination {
            phase: Phase::Running,
            grace_us,
            frozen: false,
            killed_since: None,
            ended_by_itself: false,
            signaled: false,
            is_stopped: false,
            waits_for_file: false,
        }
    }

    /// Asks the tree to end; returns whether this was the first request. Later ones change nothing.
    pub(super) fn stop(&mut self, now: u64) -> bool {
        self.is_stopped = true;
        let first = match self.phase {
            Phase::Running | Phase::Warning { .. } => true,
            Phase::Lingering { .. } | Phase::Background { .. } | Phase::Finishing { .. } => true,
            Phase::Freezing { .. } | Phase::Grace { .. } | Phase::Killed { .. } => false,
        };
        if first {
            self.phase = Phase::Freezing { to_kill: false, since: now };
        }
        first
    }

    /// Ends the tree at once, without the rest of its grace period.
    pub(super) fn force_kill(&mut self, now: u64) {
        self.is_stopped = true;
        if !matches!(self.phase, Phase::Killed { .. } | Phase::Freezing { to_kill: true, .. }) {
            self.phase = Phase::Grace { until: now };
        }
    }

    /// Requests the warning signal. A tree that is already being ended gets none.
    pub(super) fn warn(&mut self, now: u64) {
        if matches!(self.phase, Phase::Running | Phase::Lingering { .. } | Phase::Background { .. })
        {
            self.phase = Phase::Warning { since: now };
        }
    }

    /// Whether the tree is being signalled or ended.
    pub(super) fn is_in_progress(&self) -> bool {
        !matches!(self.phase, Phase::Running | Phase::Lingering { .. })
    }

    /// Whether only background processes are running, and are waited for.
    pub(super) fn is_in_background(&self) -> bool {
        matches!(self.phase, Phase::Background { .. })
    }

    /// Whether [`TreeStatus::cpu_us`] is needed now.
    pub(super) fn needs_cpu_time(&self, now: u64) -> bool {
        match self.phase {
            Phase::Lingering { since } => now >= since + LINGER_US,
            Phase::Finishing { grace, .. } => grace.is_sample_due(now),
            _ => false,
        }
    }

    /// Whether remaining processes are about to be signalled, so that [`Termination::check_file`] is due.
    pub(super) fn is_file_check_due(&self, now: u64) -> bool {
        match self.phase {
            _ if self.is_stopped => false,
            Phase::Finishing { grace, .. } => grace.is_over(now),
            Phase::Grace { until } => now >= until,
            _ => false,
        }
    }

    /// Gives the remaining processes more time while a file is incomplete, and once more after that.
    pub(super) fn check_file(&mut self, now: u64, is_incomplete: bool, cpu_us: u64) {
        let was_incomplete = std::mem::replace(&mut self.waits_for_file, is_incomplete);
        if is_incomplete || was_incomplete {
            let grace = LeftoverGrace::new(now, self.grace_us, cpu_us);
            self.phase = Phase::Finishing { since: now.saturating_sub(IDLE_US), grace };
        }
    }

    /// Counts the remaining processes as working, since they may be waiting for the node's disk.
    pub(super) fn count_as_busy(&mut self, now: u64) {
        if let Phase::Finishing { grace, .. } = &mut self.phase {
            grace.extend(now);
        }
    }

    /// Whether only an output file keeps the attempt from ending.
    pub(super) fn waits_for_file(&self) -> bool {
        self.waits_for_file && !self.is_stopped
    }

    /// Whether processes that outlived the main process had to be ended.
    pub(super) fn killed_leftovers(&self) -> bool {
        self.ended_by_itself && self.signaled
    }

    /// Whether the tree was asked to freeze.
    pub(super) fn is_frozen(&self) -> bool {
        self.frozen
    }

    /// Whether the tree was sent SIGKILL.
    pub(super) fn is_killed(&self) -> bool {
        self.killed_since.is_some()
    }

    /// Whether the processes that are still in the tree are blocked in the kernel.
    pub(super) fn is_blocked(&self, now: u64) -> bool {
        self.killed_since.is_some_and(|since| now >= since + BLOCKED_US)
    }

    /// Whether the tree has survived SIGKILL for too long.
    pub(super) fn overdue(&self, now: u64) -> bool {
        self.killed_since.is_some_and(|since| now >= since + OVERDUE_US)
    }

    /// The next action. Call it again at once, unless it returns [`Action::Wait`] or
    /// [`Action::Gone`].
    pub(super) fn step(&mut self, now: u64, status: TreeStatus) -> Action {
        if status.main_ended && status.empty {
            return if std::mem::take(&mut self.frozen) { Action::Thaw } else { Action::Gone };
        }
        // A stop may have been read before the exit was seen.
        self.ended_by_itself |= status.main_ended && !self.signaled;

        match self.phase {
            Phase::Running if !status.main_ended => Action::Wait(None),
            Phase::Running => {
                self.phase = Phase::Lingering { since: now };
                self.step(now, status)
            }
            Phase::Lingering { since } if now < since + LINGER_US => {
                Action::Wait(next_check(since, now, u64::MAX))
            }
            Phase::Lingering { since } if status.awaits_background => {
                self.phase = Phase::Background { since };
                self.step(now, status)
            }
            Phase::Background { since } => {
                Action::Wait(next_check(since, now, BACKGROUND_CHECK_US))
            }
            Phase::Lingering { since } => {
                let grace = LeftoverGrace::new(now, self.grace_us, status.cpu_us);
                self.phase = Phase::Finishing { since, grace };
                Action::Wait(next_check(since, now, u64::MAX).map(|at| at.min(grace.next())))
            }
            Phase::Finishing { since, mut grace } => {
                if grace.is_sample_due(now) {
                    grace.sample(now, status.cpu_us);
                }
                if grace.is_over(now) {
                    // The leftover processes have had their time, and get only enough to handle SIGTERM.
                    self.grace_us = self.grace_us.min(IDLE_US);
                    self.phase = Phase::Freezing { to_kill: false, since: now };
                    return self.step(now, status);
                }
                self.phase = Phase::Finishing { since, grace };
                Action::Wait(next_check(since, now, u64::MAX).map(|at| at.min(grace.next())))
            }

            Phase::Freezing { .. } | Phase::Warning { .. } if !self.frozen => {
                self.frozen = true;
                Action::Freeze
            }
            Phase::Freezing { since, .. } | Phase::Warning { since }
                if !status.frozen && now < since + FREEZE_US =>
            {
                Action::Wait(next_check(since, now, 10_000))
            }
            Phase::Warning { .. } => {
                self.frozen = false;
                self.phase = Phase::Running;
                Action::Warn
            }
            Phase::Freezing { to_kill: true, .. } => self.kill(now),
            Phase::Freezing { to_kill: false, .. } => {
                self.frozen = false;
                self.signaled = true;
                self.phase = Phase::Grace { until: now + self.grace_us };
                Action::Terminate
            }

            Phase::Grace { until } if now < until => {
                let check_at = if status.main_ended {
                    next_slow_check(status, until - self.grace_us, now)
                } else {
                    None
                };
                Action::Wait(Some(check_at.map_or(until, |at| at.min(until))))
            }
            Phase::Grace { .. } if status.kills_atomically => self.kill(now),
            Phase::Killed { at } if status.kills_atomically || now < at + 20_000 => {
                let since = self.killed_since.unwrap_or(at);
                let overdue = (!self.overdue(now)).then_some(since + OVERDUE_US);
                let again = (!status.kills_atomically).then_some(at + 20_000);
                let look = next_slow_check(status, since, now);
                Action::Wait([overdue, again, look].into_iter().flatten().min())
            }
            Phase::Grace { .. } | Phase::Killed { .. } => {
                self.phase = Phase::Freezing { to_kill: true, since: now };
                self.step(now, status)
            }
        }
    }

    fn kill(&mut self, now: u64) -> Action {
        self.frozen = false;
        self.signaled = true;
        self.killed_since.get_or_insert(now);
        self.phase = Phase::Killed { at: now };
        Action::Kill
    }
}

/// The time of the next check: after 50 µs at first, then each time after half of the time that has
/// passed. Short waits end soon, and long ones cost little.
fn next_check(since: u64, now: u64, longest: u64) -> Option<u64> {
    Some(now + ((now - since) / 2).clamp(50, longest.max(50)))
}

/// As [`next_check`], but at most a second later if changes are reported, and a twentieth
/// otherwise.
fn next_slow_check(status: TreeStatus, since: u64, now: u64) -> Option<u64> {
    next_check(since, now, if status.notified { 1_000_000 } else { 50_000 })
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNNING: TreeStatus = TreeStatus {
        main_ended: false,
        empty: false,
        awaits_background: false,
        frozen: false,
        cpu_us: 0,
        kills_atomically: true,
        notified: true,
    };
    const FROZEN: TreeStatus = TreeStatus { frozen: true, ..RUNNING };
    const LEFT: TreeStatus = TreeStatus { main_ended: true, ..RUNNING };
    const GONE: TreeStatus = TreeStatus { empty: true, ..LEFT };

    /// Takes one step per row, and compares the actions without the times of waits.
    fn check(termination: &mut Termination, steps: &[(u64, TreeStatus, &str)]) {
        for (now, status, expected) in steps {
            let action = termination.step(*now, *status);
            let name = format!("{action:?}");
            assert!(name.starts_with(expected), "at {now}: {name}, expected {expected}");
            if let Action::Wait(Some(at)) = action {
                assert!(at > *now, "a wait that is over is a busy loop");
            }
        }
    }

    #[test]
    fn a_tree_that_ends_with_its_main_process_gets_no_signal() {
        let mut p = Termination::new(30);
        check(&mut p, &[(0, RUNNING, "Wait(None"), (5, LEFT, "Wait"), (60, GONE, "Gone")]);
    }

    #[test]
    fn leftover_processes_may_finish_before_they_are_ended() {
        let mut p = Termination::new(30_000_000);
        let at = |seconds: u64| seconds * 1_000_000;
        let worked = TreeStatus { cpu_us: 50_000, ..LEFT };
        check(
            &mut p,
            &[
                (0, LEFT, "Wait"),
                (LINGER_US, LEFT, "Wait"),
                (at(1), worked, "Wait"),
                (at(3) - 1, worked, "Wait"),
                (at(3), worked, "Freeze"),
                (at(3), TreeStatus { frozen: true, ..LEFT }, "Terminate"),
                (at(5) - 1, LEFT, "Wait"),
                (at(5), LEFT, "Kill"),
                (at(5), LEFT, "Wait"),
                (at(5) + 1, GONE, "Gone"),
            ],
        );
        assert!(p.killed_leftovers());
    }

    #[test]
    fn leftover_processes_that_finish_get_no_signal() {
        let mut p = Termination::new(0);
        check(&mut p, &[(0, LEFT, "Wait"), (LINGER_US, LEFT, "Wait"), (1_900_000, GONE, "Gone")]);
        assert!(!p.killed_leftovers());
    }

    #[test]
    fn background_processes_are_checked_rarely_and_get_only_the_signals_of_a_running_task() {
        let left = TreeStatus { awaits_background: true, ..LEFT };
        let frozen = TreeStatus { frozen: true, ..left };
        let hour = 3_600_000_000;
        let mut p = Termination::new(30_000_000);
        check(&mut p, &[(0, left, "Wait"), (LINGER_US, left, "Wait")]);
        assert_eq!(p.step(hour, left), Action::Wait(Some(hour + BACKGROUND_CHECK_US)));

        p.warn(hour);
        check(&mut p, &[(hour, left, "Freeze"), (hour, frozen, "Warn"), (hour, left, "Wait")]);
        let now = 2 * hour;
        check(&mut p, &[(now, left, "Wait")]);
        assert!(p.is_in_background() && p.stop(now));
        check(&mut p, &[(now, left, "Freeze"), (now, frozen, "Terminate"), (now, GONE, "Gone")]);
    }

    #[test]
    fn an_incomplete_file_is_waited_for_until_a_stop() {
        let mut p = Termination::new(0);
        check(&mut p, &[(0, LEFT, "Wait"), (LINGER_US, LEFT, "Wait")]);
        for now in (2..100).map(|round| round * IDLE_US) {
            assert!(p.is_file_check_due(now));
            p.check_file(now, true, 0);
            check(&mut p, &[(now, LEFT, "Wait")]);
        }
        assert!(p.waits_for_file());

        let now = 100 * IDLE_US;
        assert!(p.stop(now));
        check(&mut p, &[(now, LEFT, "Freeze"), (now + FREEZE_US, LEFT, "Terminate")]);
        assert!(!p.waits_for_file() && !p.is_file_check_due(now + IDLE_US));
    }

    #[test]
    fn a_stop_ends_leftover_processes_at_once() {
        for since in [1, LINGER_US, 1_000_000] {
            let mut p = Termination::new(30_000_000);
            check(&mut p, &[(0, LEFT, "Wait"), (since, LEFT, "Wait")]);
            assert!(p.stop(since));
            check(
                &mut p,
                &[
                    (since, LEFT, "Freeze"),
                    (since, TreeStatus { frozen: true, ..LEFT }, "Terminate"),
                    (since + 29_999_999, LEFT, "Wait"),
                    (since + 30_000_000, LEFT, "Kill"),
                ],
            );
            assert!(p.killed_leftovers());
        }
    }

    #[test]
    fn leftovers_count_even_if_the_stop_comes_before_the_exit_is_seen() {
        let mut p = Termination::new(30_000_000);
        assert!(p.stop(0));
        for now in 0..4 {
            p.step(now * 1_000_000, LEFT);
        }
        assert!(p.killed_leftovers());
    }

    #[test]
    fn a_second_stop_does_not_lengthen_the_first() {
        let mut p = Termination::new(1_000);
        assert!(p.stop(0));
        check(
            &mut p,
            &[(0, RUNNING, "Freeze"), (0, FROZEN, "Terminate"), (0, RUNNING, "Wait(Some(1000")],
        );
        assert!(!p.stop(900));
        check(&mut p, &[(999, RUNNING, "Wait"), (1_000, RUNNING, "Kill")]);
        assert!(!p.overdue(OVERDUE_US));
        check(&mut p, &[(1_000, RUNNING, "Wait"), (2_000, LEFT, "Wait")]);
        assert!(p.overdue(1_000 + OVERDUE_US));
        assert!(!p.killed_leftovers(), "the stop says it already");
    }

    #[test]
    fn a_warning_reaches_a_frozen_tree_and_lets_it_go_on() {
        let mut p = Termination::new(1_000);
        p.warn(0);
        check(
            &mut p,
            &[
                (0, RUNNING, "Freeze"),
                (1, RUNNING, "Wait"),
                (2, FROZEN, "Warn"),
                (2, RUNNING, "Wait(None"),
            ],
        );
        assert!(!p.is_frozen() && !p.is_in_progress());
        p.warn(10);
        check(&mut p, &[(10, RUNNING, "Freeze")]);
        assert!(p.stop(11), "a stop passes a warning");
        check(&mut p, &[(11, FROZEN, "Terminate"), (11, RUNNING, "Wait(Some(1011")]);
        p.warn(12);
        check(&mut p, &[(12, RUNNING, "Wait(Some(1011"), (13, GONE, "Gone")]);
    }

    #[test]
    fn a_forced_kill_skips_the_grace_period() {
        let mut p = Termination::new(30_000_000);
        p.stop(0);
        check(&mut p, &[(0, RUNNING, "Freeze"), (1, RUNNING, "Wait")]);
        p.force_kill(2);
        check(&mut p, &[(2, RUNNING, "Kill"), (2, RUNNING, "Wait")]);
        p.force_kill(3);
        check(&mut p, &[(3, RUNNING, "Wait"), (4, GONE, "Gone")]);
    }

    #[test]
    fn a_tree_that_cannot_be_frozen_is_signalled_anyway() {
        let mut p = Termination::new(1);
        p.stop(0);
        check(
            &mut p,
            &[(0, RUNNING, "Freeze"), (1, RUNNING, "Wait"), (FREEZE_US, RUNNING, "Terminate")],
        );
    }

    #[test]
    fn without_an_atomic_kill_a_tree_is_frozen_and_killed_repeatedly() {
        let status = |status| TreeStatus { kills_atomically: false, notified: false, ..status };
        let mut p = Termination::new(10);
        p.stop(0);
        check(
            &mut p,
            &[
                (0, status(RUNNING), "Freeze"),
                (0, status(FROZEN), "Terminate"),
                (10, status(RUNNING), "Freeze"),
                (10, status(FROZEN), "Kill"),
                (11, status(LEFT), "Wait"),
                (20_010, status(LEFT), "Freeze"),
                (20_010, status(FROZEN), "Kill"),
                (20_020, status(GONE), "Gone"),
            ],
        );
    }

    #[test]
    fn a_tree_that_dies_while_frozen_is_thawed_for_reuse() {
        let mut p = Termination::new(10);
        p.stop(0);
        check(&mut p, &[(0, RUNNING, "Freeze"), (1, GONE, "Thaw"), (1, GONE, "Gone")]);
    }
}
