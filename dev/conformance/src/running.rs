//! Promises about attempts that run for a while, for executors that have such tasks.

use model::StopCause;
use proto::supervisor::{Shutdown, to_supervisor::Kind as Request};

use crate::Executor;
use crate::daemon::{Daemon, held};
use crate::leases::SHORT_MS;
use crate::requests::{boot_ms, forget, lease, stop, withdraw};

/// Starts an attempt that runs until it is stopped; `None` if the executor has no such tasks.
fn running(executor: &mut dyn Executor) -> Option<Daemon> {
    let task = executor.endless_task()?;
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    daemon.start(&task, 1..=1);
    Some(daemon)
}

/// Each daemon is told of the start. A withdrawal does not affect the attempt, and of several stops
/// the first one counts.
pub(crate) fn it_is_reported_until_it_is_stopped(executor: &mut dyn Executor) {
    let Some(mut older) = running(executor) else { return };
    let started = older.started(1);
    let (mut newer, hello) = Daemon::greeted(executor, 1000);
    assert_eq!(held(&hello), [1]);
    assert_eq!(newer.started(1), started);
    newer.send_all([withdraw(1), stop(1, StopCause::Cancel), stop(1, StopCause::Timeout)]);
    assert_eq!(newer.end(1).outcome.stopped, Some(StopCause::Cancel));
}

pub(crate) fn it_ends_with_the_lease(executor: &mut dyn Executor) {
    let Some(mut daemon) = running(executor) else { return };
    daemon.started(1);
    daemon.lease(lease(SHORT_MS, boot_ms() + SHORT_MS));
    assert_eq!(daemon.end(1).outcome.stopped, Some(StopCause::Lease));
}

pub(crate) fn it_ends_with_a_shutdown(executor: &mut dyn Executor) {
    let Some(mut daemon) = running(executor) else { return };
    daemon.started(1);
    daemon.send(Request::Shutdown(Shutdown {}));
    assert_eq!(daemon.end(1).outcome.stopped, Some(StopCause::Down));
    daemon.send(forget(1));
    daemon.closed();
}
