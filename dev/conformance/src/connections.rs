//! Promises about daemons that connect, and about what they learn.

use model::{Ending, SupervisorId};
use proto::SUPERVISOR_VERSION;
use proto::supervisor::to_supervisor::Kind as Request;

use crate::Executor;
use crate::daemon::{Daemon, held};
use crate::requests::{forget, greeting, noop, start};

/// Requests are ignored until the daemon has sent a greeting with the executor's version of the
/// protocol. The answer to a greeting with another version names the right one.
pub(crate) fn a_greeting_comes_first(executor: &mut dyn Executor) {
    let mut daemon = Daemon::connect(executor);
    let request = Request::Start(start(&noop(1000), 1..=1));
    daemon.send_all([request.clone(), greeting(SUPERVISOR_VERSION + 1, 1000), request]);
    assert_eq!(daemon.hello().version, SUPERVISOR_VERSION);
    let hello = daemon.greet(1000);
    assert_eq!((hello.seen_epoch, hello.seen_seq), (0, 0));
    assert!(held(&hello).is_empty());
}

/// Another id means that the attempts of the former executor are lost.
pub(crate) fn it_keeps_its_id(executor: &mut dyn Executor) {
    let (_older, first) = Daemon::greeted(executor, 1000);
    let (_newer, second) = Daemon::greeted(executor, 1000);
    assert!(SupervisorId::from_bytes(&first.supervisor_id).is_some(), "{first:?}");
    assert_eq!(first.supervisor_id, second.supervisor_id);
}

/// A daemon may not have noticed yet that another one has taken its place.
pub(crate) fn the_newest_connection_counts(executor: &mut dyn Executor) {
    let (mut older, _) = Daemon::greeted(executor, 1000);
    let (mut newer, _) = Daemon::greeted(executor, 1000);
    older.closed();
    newer.start(&noop(1000), 1..=1);
    assert_eq!(newer.end(1).outcome.ending, Ending::Exited { code: 0 });
}

/// The hello lists what was seen and what is held, and the ends so far follow, whether an earlier
/// daemon has heard of them or not.
pub(crate) fn a_new_daemon_learns_what_it_missed(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    // Messages are read in order, so the end of the second attempt shows that the first, which does
    // not fit, has arrived as well.
    daemon.start(&noop(2000), 1..=1);
    daemon.start(&noop(1000), 2..=2);
    let second = daemon.end(2).outcome;

    let (mut daemon, hello) = Daemon::greeted(executor, 1000);
    assert_eq!((hello.seen_epoch, hello.seen_seq), (1, 2));
    assert_eq!(held(&hello), [1, 2]);
    assert_eq!(daemon.end(2).outcome, second);

    // With the new capacity the first one ends too.
    let (mut daemon, hello) = Daemon::greeted(executor, 2000);
    assert_eq!(held(&hello), [1, 2]);
    assert_eq!(daemon.end(1).outcome.ending, Ending::Exited { code: 0 });
}

/// Only the daemon knows when an end is committed. What has not ended cannot be forgotten.
pub(crate) fn an_attempt_is_held_until_forgotten(executor: &mut dyn Executor) {
    let (mut daemon, _) = Daemon::greeted(executor, 1000);
    daemon.start(&noop(1000), 1..=1);
    daemon.start(&noop(2000), 2..=2);
    daemon.end(1);
    daemon.send(forget(2));
    assert_eq!(held(&daemon.greet(1000)), [1, 2]);
    daemon.send(forget(1));
    assert_eq!(held(&daemon.greet(1000)), [2]);
}
