//! Daemons that connect, disconnect and replace each other.

use std::time::{Duration, Instant};

use model::{Ending, StopCause};
use proto::supervisor::from_supervisor::Kind as Event;

use super::support::*;

#[test]
fn a_new_daemon_is_told_of_all_output_and_of_an_end_that_nobody_saw() {
    let mut node = Node::new();
    let gate = node.path("gate").display().to_string();
    let pid =
        node.started(&shell(&format!("echo hi; while [ ! -e {gate} ]; do sleep 0.01; done")), 1);
    let has_output =
        |node: &Node| node.received.iter().any(|event| matches!(event, Event::Output(_)));
    node.receive_until("output", has_output);
    node.reconnect(4000);
    node.receive_until("output", has_output);
    let all =
        node.received.iter().any(|event| matches!(event, Event::Output(output) if output.all));
    assert!(all, "the extents are all there are: {:?}", node.received);
    node.hang_up();
    std::fs::write(gate, "").unwrap();
    wait_until("it has ended", || !is_alive(pid));
    node.reconnect(4000);
    assert_eq!(node.end(1).ending, Ending::Exited { code: 0 });
}

#[test]
fn no_end_is_lost_when_the_daemon_does_not_read() {
    let mut node = Node::with(None, 8000);
    // Enough notices to fill any socket, if they were not deferred.
    let chatty = shell("i=0; while [ $i -lt 3000 ]; do echo $i; i=$((i+1)); done");
    let indices: Vec<u32> = (0..40).collect();
    node.start(&chatty, &indices);
    let done = node.path("done");
    let last = shell(&format!(": > {}", done.display()));
    node.start(&last, &[100]);
    wait_until("all have run while nobody read", || done.exists());
    node.receive_until("all ends", |node| node.ended.len() == 41);
    assert!(node.ended.values().all(|outcome| outcome.ending == Ending::Exited { code: 0 }));
}

#[test]
fn an_idle_supervisor_exits() {
    testkit::needs::root();
    let mut node = Node::new();
    node.run(&task(&["true"]), 1);
    let dir = node.dir.path().to_owned();
    node.hang_up();
    let begin = Instant::now();
    // It keeps unreported ends for as long as it takes.
    wait_until("it would have left", || {
        assert!(node.supervisor.try_wait().unwrap().is_none());
        begin.elapsed() > Duration::from_secs(3)
    });
    node.reconnect(4000);
    node.end(1);
    node.forget(&[1]);
    node.hang_up();
    wait_until("it leaves", || node.supervisor.try_wait().unwrap().is_some());
    assert!(node.supervisor.wait().unwrap().success());
    assert!(!dir.join("supervisor.sock").exists());
    assert!(!node.base().unwrap().exists());
    node.checks_leftovers = false;
}

#[test]
fn a_supervisor_whose_directory_is_gone_exits_once_nothing_runs() {
    testkit::needs::root();
    let (mut node, elsewhere) = (Node::new(), tempfile::tempdir().unwrap());
    let gate = elsewhere.path().join("gate");
    node.run(&task(&["true"]), 1);
    let pid =
        node.started(&shell(&format!("until [ -e {} ]; do sleep 0.1; done", gate.display())), 2);
    let base = node.base().unwrap();
    node.hang_up();
    wait_until("it is removed", || std::fs::remove_dir_all(node.dir.path()).is_ok());
    let begin = Instant::now();
    wait_until("it would have left", || {
        assert!(is_alive(pid));
        begin.elapsed() > Duration::from_secs(3)
    });
    std::fs::write(gate, "").unwrap();
    wait_until("it leaves", || node.supervisor.try_wait().unwrap().is_some());
    assert!(node.supervisor.wait().unwrap().success() && !base.exists());
    node.checks_leftovers = false;
}

#[test]
fn a_directory_has_one_supervisor_which_ignores_signals() {
    let mut node = Node::new();
    let pid = node.supervisor.id() as i32;
    for signal in
        [rustix::process::Signal::TERM, rustix::process::Signal::INT, rustix::process::Signal::HUP]
    {
        rustix::process::kill_process(rustix::process::Pid::from_raw(pid).unwrap(), signal)
            .unwrap();
    }
    let mut second = runner::client::launch(BINARY.as_ref(), node.dir.path(), node.id).unwrap();
    wait_until("the second gives up", || second.try_wait().unwrap().is_some());
    assert!(!second.wait().unwrap().success());
    let log = std::fs::read_to_string(node.path("supervisor.log")).unwrap();
    assert!(log.contains("another supervisor"), "{log}");
    assert_eq!(node.run(&task(&["true"]), 1).ending, Ending::Exited { code: 0 });
}

#[test]
fn the_supervisor_stays_small_and_leaks_no_descriptors() {
    let mut node = Node::new();
    let pid = node.supervisor.id();
    let files = || std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count();
    node.start(&task(&["/bin/true"]), &(0..50).collect::<Vec<_>>());
    node.receive_until("all have ended", |node| node.ended.len() == 50);
    let before = files();
    node.start(&shell("sleep 0.001 & exit 1"), &(50..150).collect::<Vec<_>>());
    node.start(&task(&["no-such"]), &(150..200).collect::<Vec<_>>());
    node.receive_until("all have ended", |node| node.ended.len() == 200);
    // On a busy machine slow starts may cause another thread, with two descriptors of its own. A
    // descriptor per attempt would be far more.
    assert!(files() <= before + 20, "{} descriptors, {before} before", files());
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let rss = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    let kib: u64 = rss.trim().trim_end_matches(" kB").parse().unwrap();
    assert!(kib < 12 << 10, "{kib} KiB resident");
}

#[test]
fn a_data_directory_can_have_a_long_path() {
    let node = Node::new();
    let deep = node.path(&"d".repeat(200));
    std::fs::create_dir(&deep).unwrap();
    let id = model::NodeId(uuid::Uuid::new_v4());
    let mut child = runner::client::launch(BINARY.as_ref(), &deep, id).unwrap();
    wait_until("it can be reached", || runner::client::connect(&deep).is_ok());
    wait_until("it leaves, for nobody stayed", || child.try_wait().unwrap().is_some());
}

#[test]
fn a_task_that_survives_sigkill_makes_the_node_degraded() {
    // The freezer of v1 keeps a process from dying of SIGKILL, so it can stand in for one that is
    // stuck in the kernel.
    let freezer = std::path::Path::new("/sys/fs/cgroup/freezer");
    let mut node = Node::new();
    if node.hello.containment != "cgroup-v2" || !freezer.exists() {
        return testkit::skip("needs root, and cgroup v2 beside the freezer of v1");
    }
    let stuck = freezer.join(format!("stuck-{}", node.id));
    std::fs::create_dir(&stuck).unwrap();
    let mut spec = task(&["sleep", "1000"]);
    spec.grace_ms = 100;
    let pid = node.started(&spec, 1);
    std::fs::write(stuck.join("cgroup.procs"), pid.to_string()).unwrap();
    std::fs::write(stuck.join("freezer.state"), "FROZEN").unwrap();

    node.stop(1, StopCause::Cancel);
    let degraded = |node: &Node, wanted: bool| {
        let last = node.received.iter().rev().find_map(|event| match event {
            Event::Condition(condition) => Some(condition.degraded.clone()),
            _ => None,
        });
        last.is_some_and(|text| text.contains(&pid.to_string()) == wanted)
    };
    node.receive_until("it is degraded", |node| degraded(node, true));
    assert!(!node.ended.contains_key(&attempt(1)), "it has not ended before it is gone");
    std::fs::write(stuck.join("freezer.state"), "THAWED").unwrap();
    assert_eq!(node.end(1).stopped, Some(StopCause::Cancel));
    node.receive_until("it is well again", |node| degraded(node, false));
    wait_until("the stuck cgroup is empty", || std::fs::remove_dir(&stuck).is_ok());
}
