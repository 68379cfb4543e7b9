//! Promises about attempts that are stopped before they start, and about shutdowns.

use model::{Ending, NotStarted, Outcome, StopCause};
use proto::supervisor::{Lease, Shutdown, to_supervisor::Kind as Request};

use crate::Executor;
use crate::daemon::{Daemon, held};
use crate::requests::{forget, noop, stop, withdraw};

/// Checks the outcome of an attempt that never started.
#[track_caller]
pub(crate) fn assert_withdrawn(outcome: &Outcome, cause: StopCause) {
    assert_eq!(outcome.ending, Ending::NotStarted(NotStarted::Withdrawn));
    assert_eq!(outcome.stopped, Some(cause));
}

/// Attempts that are unknown or have ended are not affected.
pub(crate) fn a_stop_ends_what_waits(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 0);
    daemon.start(&noop(1000), 1..=2);
    daemon.send_all([3, 2].map(|index| stop(index, StopCause::Cancel)));
    assert_withdrawn(&daemon.end(2).outcome, StopCause::Cancel);
    assert_eq!(held(&daemon.greet(1000)), [1, 2]);
    let ended = daemon.end(1).outcome;
    assert_eq!(ended.ending, Ending::Exited { code: 0 });
    daemon.send(stop(1, StopCause::Cancel));
    daemon.greet(1000);
    assert_eq!(daemon.end(1).outcome, ended);
}

pub(crate) fn a_withdrawal_ends_what_waits(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 0);
    daemon.start(&noop(1000), 1..=2);
    daemon.send_all([3, 2].map(withdraw));
    assert_withdrawn(&daemon.end(2).outcome, StopCause::Drain);
    daemon.greet(1000);
    assert_eq!(daemon.end(1).outcome.ending, Ending::Exited { code: 0 });
}

/// Nothing starts any more, and the executor exits as soon as all ends are forgotten.
pub(crate) fn a_shutdown_ends_all_and_the_executor(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 0);
    daemon.start(&noop(1000), 1..=2);
    daemon.send(Request::Shutdown(Shutdown {}));
    daemon.start(&noop(0), 3..=3);
    for index in [1, 2, 3] {
        assert_withdrawn(&daemon.end(index).outcome, StopCause::Down);
    }
    daemon.send_all([1, 2].map(forget));
    // It still answers, because of the last one.
    daemon.lease(Lease::default());
    daemon.send(forget(3));
    daemon.closed();
}

/// The daemon that asked for the shutdown is gone, and its successor wants to go on.
pub(crate) fn a_new_daemon_cancels_a_shutdown(executor: &mut dyn Executor) {
    let (mut older, _) = Daemon::greeted(executor, 0);
    older.start(&noop(1000), 1..=1);
    older.send(Request::Shutdown(Shutdown {}));
    assert_withdrawn(&older.end(1).outcome, StopCause::Down);
    let (mut newer, _) = Daemon::greeted(executor, 1000);
    newer.start(&noop(1000), 2..=2);
    assert_eq!(newer.end(2).outcome.ending, Ending::Exited { code: 0 });
}
