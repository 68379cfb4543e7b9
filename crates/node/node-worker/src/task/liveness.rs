//! Notices a supervisor that no longer responds, so that its node does not look healthy.
//!
//! Such a supervisor must not be killed while its lease lasts: it may recover, and its tasks would end with it.

use std::time::Duration;

use proto::supervisor::{Describe, ToSupervisor, to_supervisor};
use tokio::time::{Instant, Interval, MissedTickBehavior};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A supervisor is unresponsive after this many checks without a message. Checks are counted instead of time, so that a
/// pause of the daemon is not blamed on the supervisor.
const SILENT_CHECKS_MAX: u32 = 3;

/// The result of a check that calls for an action.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The supervisor has sent nothing since the last check, and should get a [`probe`].
    Quiet,
    /// It has not answered that probe.
    Unresponsive,
}

/// Watches one connection to a supervisor.
pub(super) struct Liveness {
    checks: Interval,
    has_heard: bool,
    silent_checks: u32,
}

impl Liveness {
    pub(super) fn new() -> Liveness {
        let mut checks = tokio::time::interval_at(Instant::now() + CHECK_INTERVAL, CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Liveness { checks, has_heard: false, silent_checks: 0 }
    }

    /// Records a message from the supervisor, and returns whether it was unresponsive until now.
    pub(super) fn heard(&mut self) -> bool {
        self.has_heard = true;
        std::mem::take(&mut self.silent_checks) >= SILENT_CHECKS_MAX
    }

    /// Waits for the next finding. Cancel safe.
    pub(super) async fn next(&mut self) -> Finding {
        loop {
            self.checks.tick().await;
            if let Some(finding) = self.check() {
                return finding;
            }
        }
    }

    fn check(&mut self) -> Option<Finding> {
        if std::mem::take(&mut self.has_heard) {
            return None;
        }

        self.silent_checks += 1;
        match self.silent_checks {
            1 => Some(Finding::Quiet),
            SILENT_CHECKS_MAX => {
                tracing::warn!("the supervisor does not respond, so the node takes no work");
                Some(Finding::Unresponsive)
            }
            _ => None,
        }
    }
}

/// A request that has an answer and no effect: the description of no attempt.
pub(super) fn probe() -> ToSupervisor {
    ToSupervisor { kind: Some(to_supervisor::Kind::Describe(Describe { attempt: None })) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_supervisor_is_unresponsive_only_while_a_probe_has_no_answer() {
        let mut liveness = Liveness::new();
        for _ in 0..5 {
            assert_eq!(liveness.check(), Some(Finding::Quiet));
            assert!(!liveness.heard());
            assert_eq!(liveness.check(), None);
        }

        let findings: Vec<_> = (0..10).filter_map(|_| liveness.check()).collect();
        assert_eq!(findings, [Finding::Quiet, Finding::Unresponsive]);

        assert!(liveness.heard());
        assert_eq!(liveness.check(), None);
    }
}
