//! Promises about leases: whatever the cluster may start elsewhere does not start here any more.

use model::{Ending, OnLost, StopCause, TaskSpec};
use proto::supervisor::to_supervisor::Kind as Request;

use crate::Executor;
use crate::daemon::{Daemon, held};
use crate::requests::{boot_ms, lease, noop, start};
use crate::stops::assert_withdrawn;

/// Longer than any check.
const LONG_MS: u64 = 600_000;
pub(crate) const SHORT_MS: u64 = 1_000;

/// A task that nothing replaces if its node is lost, so that it may start at any time.
fn waiting(cpu_milli: u64) -> TaskSpec {
    TaskSpec { on_lost: OnLost::Wait, ..noop(cpu_milli) }
}

/// The next daemon has to know how long tasks may go on.
pub(crate) fn a_lease_is_confirmed_and_kept(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    let current = lease(LONG_MS, boot_ms() + LONG_MS);
    daemon.lease(current);
    let (_newer, hello) = Daemon::greeted(executor, 1000);
    assert_eq!(hello.lease, Some(current));
}

/// A daemon that was paused may send an assignment after its lease, and even a lease that is over.
pub(crate) fn nothing_starts_after_the_lease(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    for index in 1..=20 {
        let expired = lease(SHORT_MS, boot_ms() - u64::from(index));
        let late = start(&noop(1000), index..=index);
        daemon.send_all([Request::Lease(expired), Request::Start(late)]);
        assert_withdrawn(&daemon.end(index).outcome, StopCause::Lease);
    }
    daemon.start(&waiting(1000), 21..=21);
    assert_eq!(daemon.end(21).outcome.ending, Ending::Exited { code: 0 });
    daemon.lease(lease(LONG_MS, boot_ms() + LONG_MS));
    daemon.start(&noop(1000), 22..=22);
    assert_eq!(daemon.end(22).outcome.ending, Ending::Exited { code: 0 });
}

/// This needs no request of the daemon.
pub(crate) fn what_waits_ends_with_the_lease(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 0);
    daemon.start(&noop(1000), 1..=1);
    daemon.start(&waiting(1000), 2..=2);
    daemon.lease(lease(SHORT_MS, boot_ms() + SHORT_MS));
    assert_withdrawn(&daemon.end(1).outcome, StopCause::Lease);
    assert_eq!(held(&daemon.greet(1000)), [1, 2]);
    assert_eq!(daemon.end(2).outcome.ending, Ending::Exited { code: 0 });
}
