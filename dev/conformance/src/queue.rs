//! Promises about assignments, and about when they start.

use model::{Ending, NotStarted, StopCause, TaskSpec};
use proto::supervisor::{Lease, Start, to_supervisor::Kind as Request};

use crate::Executor;
use crate::daemon::{Daemon, held};
use crate::requests::{forget, noop, start, stop};

/// An attempt without a process succeeds as soon as it has its resources, and its start is not
/// reported.
pub(crate) fn a_noop_attempt_succeeds_at_once(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    daemon.start(&noop(1000), 1..=50);
    for index in 1..=50 {
        let outcome = daemon.end(index).outcome;
        assert_eq!((&outcome.ending, outcome.stopped), (&Ending::Exited { code: 0 }, None));
        assert!(outcome.started_us > 0 && outcome.ended_us >= outcome.started_us, "{outcome:?}");
    }
    assert!(!daemon.has_started());
}

pub(crate) fn attempts_start_by_priority_and_number(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 0);
    for (index, priority) in [(1, 10), (2, 90), (3, 10), (4, 50)] {
        daemon.start(&TaskSpec { priority, ..noop(1000) }, index..=index);
    }
    // There is room for one at a time. Ends may be reported in another order.
    assert_eq!(held(&daemon.greet(1000)), [1, 2, 3, 4]);
    let started = [2, 4, 1, 3].map(|index| daemon.end(index).outcome.started_us);
    assert!(started.is_sorted(), "{started:?}");
}

/// A large attempt does not keep the executor idle.
pub(crate) fn what_fits_overtakes_what_does_not(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    daemon.start(&TaskSpec { priority: 90, ..noop(2000) }, 1..=1);
    daemon.start(&noop(1000), 2..=2);
    daemon.end(2);
    daemon.lease(Lease::default());
    assert!(!daemon.has_ended(1), "there is no room for it");
    daemon.greet(2000);
    daemon.end(1);
}

/// Assignments are numbered within an epoch. What is not above the highest number that was seen is
/// ignored, even if the attempt is forgotten, and so is an older epoch.
pub(crate) fn an_assignment_counts_once(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    let first = start(&noop(1000), 1..=2);
    daemon.send_all([Request::Start(first.clone()), Request::Start(first.clone())]);
    for index in [1, 2] {
        daemon.end(index);
        daemon.send(forget(index));
    }
    daemon.send(Request::Start(first));
    assert!(held(&daemon.greet(1000)).is_empty());

    // One of these is new.
    daemon.start(&noop(1000), 2..=3);
    daemon.end(3);
    let hello = daemon.greet(1000);
    assert_eq!((hello.seen_epoch, hello.seen_seq, held(&hello)), (1, 3, vec![3]));

    daemon.send(Request::Start(Start { epoch: 2, ..start(&noop(1000), 1..=1) }));
    daemon.end(1);
    daemon.start(&noop(1000), 100..=100);
    let hello = daemon.greet(1000);
    assert_eq!((hello.seen_epoch, hello.seen_seq, held(&hello)), (2, 1, vec![1, 3]));
}

/// A user may be waiting for such an attempt, while a crowd keeps the executor busy.
pub(crate) fn an_end_is_urgent_if_only_lower_priorities_wait(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    daemon.start(&TaskSpec { priority: 10, ..noop(2000) }, 1..=30);
    daemon.start(&noop(1000), 31..=31);
    assert!(daemon.end(31).urgent);
    for index in 1..=30 {
        daemon.send(stop(index, StopCause::Cancel));
        assert!(!daemon.end(index).urgent, "it is like all that wait, or the last one");
    }
}

/// Whatever is assigned ends. An executor never claims to have run what it cannot run.
pub(crate) fn what_cannot_run_is_refused(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    daemon.send(Request::Start(Start { spec: None, ..start(&noop(1000), 1..=1) }));
    let mut refused = vec![1];
    if executor.endless_task().is_none() {
        daemon.start(&TaskSpec::new(vec!["true".to_owned()]), 2..=2);
        refused.push(2);
    }
    for index in refused {
        let ending = daemon.end(index).outcome.ending;
        assert!(matches!(ending, Ending::NotStarted(NotStarted::Refused(_))), "{ending:?}");
    }
}
