//! Disruptions injected during the soak test: the daemon is killed and restarted, and sometimes its supervisor, too.
//!
//! Nothing is killed between the first and the last sixth of the time.

use std::process::Command;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::samples::supervisor;
use super::tally::Tally;
use crate::node::Node;

/// The time between two kills; shorter if the whole test is short.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Every n-th kill hits the supervisor.
const SUPERVISOR_EVERY: u32 = 4;

pub(super) struct Damage {
    length: Duration,
    next: Duration,
    kills: u32,
}

impl Damage {
    pub(super) fn new(length: Duration) -> Damage {
        Damage { length, next: pause(length), kills: 0 }
    }

    /// Injects a disruption if one is due, and restarts a daemon that has exited.
    pub(super) fn step(&mut self, node: &mut Node, at: Duration, tally: &Tally) -> Result<()> {
        if !node.daemon.is_running() {
            tally.record_death(node.daemon.log_tail());
            node.start_again().context("starting a daemon that ended by itself")?;
        }
        if at < self.next {
            return Ok(());
        }
        self.next = at + pause(self.length);
        if is_calm(at, self.length) {
            return Ok(());
        }
        self.kills += 1;
        tally.kills.fetch_add(1, Ordering::Relaxed);
        if self.kills.is_multiple_of(SUPERVISOR_EVERY) {
            return kill_supervisor(node);
        }
        node.daemon.kill();
        node.start_again().context("starting a daemon that was killed").map(drop)
    }
}

/// Whether this is between the first and the last sixth.
pub(super) fn is_calm(at: Duration, length: Duration) -> bool {
    (length / 6..length * 5 / 6).contains(&at)
}

fn pause(length: Duration) -> Duration {
    PAUSE_MAX.min(length / 24)
}

fn kill_supervisor(node: &Node) -> Result<()> {
    let Some(pid) = supervisor(node) else { return Ok(()) };
    // It may have exited by itself meanwhile.
    Command::new("kill").arg("-9").arg(pid.to_string()).status().context("starting `kill`")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_killed_in_the_middle() {
        let at = |seconds| is_calm(Duration::from_secs(seconds), Duration::from_secs(90));
        assert_eq!([0, 14, 15, 74, 75].map(at), [false, false, true, true, false]);
        assert_eq!(pause(Duration::from_secs(1800)), PAUSE_MAX);
        assert_eq!(pause(Duration::from_secs(120)), Duration::from_secs(5));
    }
}
