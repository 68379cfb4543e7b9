//! Faults of the node itself: it reports them, gives back what it has not started, and recovers.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;

use model::{Ending, FaultKind, NotStarted, StopCause};
use proto::supervisor::from_supervisor::Kind as Event;
use proto::supervisor::{Lease, Staged, UseEngine, to_supervisor::Kind as Request};
use runner::containment::Kind;
use testkit::Mount;

use super::support::*;

/// The last fault that the supervisor has reported; empty if there is none.
fn fault(node: &Node) -> String {
    let last = node.received.iter().rev().find_map(|event| match event {
        Event::Condition(condition) => Some(condition.node_condition()),
        _ => None,
    });
    last.and_then(|condition| condition.why_no_work()).unwrap_or_default()
}

#[track_caller]
fn check_given_back(node: &mut Node, index: u32) {
    let outcome = node.run(&task(&["true"]), index);
    assert_eq!(outcome.ending, Ending::NotStarted(NotStarted::Withdrawn));
    assert_eq!(outcome.stopped, Some(StopCause::Drain));
}

#[track_caller]
fn check_recovers(node: &mut Node, index: u32) {
    node.receive_until("it has recovered", |node| fault(node).is_empty());
    assert_eq!(node.run(&task(&["true"]), index).ending, Ending::Exited { code: 0 });
}

fn run_in(dir: &Path, script: &str) {
    let status = Command::new("sh").args(["-c", script]).current_dir(dir).status().unwrap();
    assert!(status.success(), "{script}");
}

#[test]
fn a_disk_that_cannot_be_written_stops_only_new_work() {
    let dir = tempfile::tempdir().unwrap();
    let _disk = Mount::small(dir.path(), 8);
    let mut node = Node::in_dir(tempfile::tempdir_in(&dir).unwrap());
    let pid = node.started(&task(&["sleep", "1000"]), 1);

    let faults = [
        ("is full", "! cat /dev/zero >filler 2>&-", "rm filler"),
        ("has no free inodes", "mount -o remount,nr_inodes=50 . && ! touch $(seq 50) 2>&-", "rm *"),
        ("is read-only", "mount --bind -o ro .tmp* .tmp*", "umount -l .tmp*"),
    ];
    for (index, (reason, cause, cure)) in (10..).step_by(2).zip(faults) {
        run_in(dir.path(), cause);
        node.receive_until(reason, |node| fault(node).ends_with(reason));
        check_given_back(&mut node, index);
        run_in(dir.path(), cure);
        check_recovers(&mut node, index + 1);
    }

    assert!(is_alive(pid));
    node.stop(1, StopCause::Cancel);
    node.end(1);
}

#[test]
fn files_that_cannot_be_provided_cost_nothing_if_the_disk_is_at_fault() {
    let dir = tempfile::tempdir().unwrap();
    let _disk = Mount::small(dir.path(), 8);
    let mut node = Node::in_dir(tempfile::tempdir_in(&dir).unwrap());

    let cases = [
        ("true", NotStarted::Transient("no files".into())),
        ("! cat /dev/zero >filler 2>&-", NotStarted::Withdrawn),
    ];
    for (index, (cause, expected)) in (1..).zip(cases) {
        let mut start = node.start_message(&task(&["true"]), &[index]);
        start.spec.as_mut().unwrap().files = Some(Box::default());
        node.send(Request::Start(start));
        run_in(dir.path(), cause);
        node.send(Request::Staged(Staged {
            attempt: Some(attempt(index).into()),
            fault: "no files".into(),
            is_transient: true,
            ..Staged::default()
        }));
        assert_eq!(node.end(index).ending, Ending::NotStarted(expected));
    }
}

#[test]
fn an_engine_that_is_gone_postpones_only_attempts_with_an_image() {
    let mut node = Node::with(None, 1000);
    let socket = node.path("engine").display().to_string();
    let mut with_image = task(&["true"]);
    with_image.container.image = "tool".to_owned();
    let is_down = |node: &Node| {
        let mut conditions = node.received.iter().filter_map(|event| match event {
            Event::Condition(condition) => Some(condition.node_condition()),
            _ => None,
        });
        conditions.next_back().is_some_and(|condition| condition.has(FaultKind::EngineDown))
    };

    // The first with an image waits for that, the second for resources, and the third comes later.
    node.started(&task(&["sleep", "1000"]), 1);
    node.start(&task(&["true"]), &[2]);
    node.start(&with_image, &[3, 4]);
    let attempt_4 = Some(attempt(4).into());
    node.send(Request::Staged(Staged {
        attempt: attempt_4,
        engine: socket.clone(),
        ..Staged::default()
    }));
    node.send(Request::UseEngine(UseEngine { socket: socket.clone() }));
    let outcomes = [node.end(3), node.end(4), node.run(&with_image, 5)];
    assert!(is_down(&node), "the fault is reported before the ends");
    for outcome in outcomes {
        assert!(
            matches!(outcome.ending, Ending::NotStarted(NotStarted::Postponed(_))),
            "{outcome:?}"
        );
    }
    node.stop(1, StopCause::Cancel);
    assert_eq!(node.end(2).ending, Ending::Exited { code: 0 });

    let (mut probe, _) = UnixListener::bind(&socket).unwrap().accept().unwrap();
    BufReader::new(&probe).lines().find(|line| line.as_ref().unwrap().is_empty());
    probe.write_all(b"HTTP/1.0 200 OK\r\n\r\n{}").unwrap();
    drop(probe);
    node.receive_until("it has recovered", |node| !is_down(node));
}

#[test]
fn timeouts_cancels_and_leases_end_attempts_while_the_disk_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let top = dir.path().join("disk");
    let disk = Mount::ext4(&top, 32);
    let mut node = Node::in_dir(tempfile::tempdir_in(&top).unwrap());

    // Each has a result, whose file cannot be removed on a frozen disk.
    let mut spec = shell(
        "echo 7 >$WINDLASS_RESULT; : >ready$WINDLASS_INDEX; until [ -e end$WINDLASS_INDEX ]; do sleep 0.1; done",
    );
    spec.cwd = dir.path().display().to_string();
    node.start(&spec, &[1, 2]);
    spec.on_lost = model::OnLost::Wait;
    node.start(&spec, &[3]);
    spec.timeout_ms = 8_000;
    node.start(&spec, &[4, 5]);
    wait_until("all run", || (1..=5).all(|at| dir.path().join(format!("ready{at}")).exists()));

    let frozen = disk.freeze();
    run_in(dir.path(), "touch end3 end4");
    node.stop(1, StopCause::Cancel);
    assert_eq!(node.end(1).stopped, Some(StopCause::Cancel));
    assert_eq!(fault(&node), "its data disk does not respond");
    assert_eq!(node.end(5).stopped, Some(StopCause::Timeout));
    node.stop(4, StopCause::Cancel);
    assert_eq!(node.end(4).stopped, Some(StopCause::Cancel), "it has exited before its timeout");
    check_given_back(&mut node, 6);

    node.send(Request::Lease(Lease { lease_ms: 1_000, deadline_ms: 1, ..Lease::default() }));
    assert_eq!(node.end(2).stopped, Some(StopCause::Lease));
    node.send(Request::Lease(Lease::default()));
    assert!(!node.ended.contains_key(&attempt(3)), "a success waits for its result");

    drop(frozen);
    assert_eq!(node.end(3).results.result.as_deref(), Some("7"));
    check_recovers(&mut node, 7);
    let ends = node.received.iter().filter(|event| matches!(event, Event::Ended(_)));
    assert_eq!(ends.count(), 7, "each end is reported once");
}

#[test]
fn cgroups_that_cannot_be_made_are_a_fault_of_the_node() {
    let mut node = Node::with(Some(Kind::V2), 4000);
    let base = node.base().unwrap();
    fs::write(base.join("cgroup.max.descendants"), "0").unwrap();
    run_in(&base, "find . -mindepth 1 -type d -delete");
    check_given_back(&mut node, 1);
    assert!(fault(&node).starts_with("its cgroups do not work"), "{}", fault(&node));

    node.reconnect(4000);
    assert!(!node.hello.faults.is_empty(), "a new daemon learns of it at once");
    check_given_back(&mut node, 2);

    fs::write(base.join("cgroup.max.descendants"), "max").unwrap();
    check_recovers(&mut node, 3);
}

#[test]
fn a_bad_path_or_limit_is_a_fault_of_the_task() {
    let mut node = Node::with(Some(Kind::V2), 4000);
    let mut bad_path = task(&["true"]);
    bad_path.cwd = "/no/such/dir".into();
    let mut bad_limit = task(&["true"]);
    bad_limit.limits.pids = 1 << 30;

    assert!(node.run(&bad_path, 1).lacks_directory());
    let ending = node.run(&bad_limit, 2).ending;
    assert!(matches!(ending, Ending::NotStarted(NotStarted::Refused(_))), "{ending:?}");
    let is_degraded =
        |event: &Event| matches!(event, Event::Condition(it) if it.node_condition().is_degraded());
    assert!(!node.received.iter().any(is_degraded));
}
