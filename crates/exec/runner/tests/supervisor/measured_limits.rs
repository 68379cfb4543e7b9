//! Limits on a node without cgroups, which measures its attempts.

use model::{Controllers, Ending, TaskSpec};
use runner::containment::Kind;

use super::support::*;

const MIB: u64 = 1 << 20;

fn node() -> Node {
    Node::with(Some(Kind::Weak), 4000)
}

/// A script of Perl with a limit of 64 MiB. `hold(N)` takes N MiB.
fn limited(script: &str) -> TaskSpec {
    let hold = "sub hold { open Z, '/dev/zero'; sysread Z, $held, shift() << 20 }";
    let mut spec = task(&["perl", "-e", &format!("{hold} {script}")]);
    spec.limits.memory_bytes = 64 * MIB;
    spec
}

#[test]
fn a_task_above_its_memory_is_killed_and_its_neighbour_is_not() {
    let mut node = node();
    let neighbour = node.started(&limited("hold 20; sleep 600"), 1);
    let killed = node.run(&limited("hold 100; sleep 600"), 2);
    assert_eq!(killed.describe(), "out of memory (limit 64 MiB)");
    assert!(killed.usage.memory_peak_bytes > 64 * MIB, "{killed:?}");
    assert!(killed.usage.unenforced.is_empty(), "{killed:?}");
    assert!(is_alive(neighbour));
}

#[test]
fn the_memory_of_all_processes_is_added_up() {
    // One of them is an orphan with a session of its own.
    let script = "use POSIX; if (!fork) { setsid; fork and exit } hold 40; sleep 600";
    assert_eq!(node().run(&limited(script), 1).describe(), "out of memory (limit 64 MiB)");
}

#[test]
fn shared_pages_count_once() {
    let mut node = node();
    let ready = node.path("ready");
    let script = format!("hold 40; fork; fork; fork; open R, '>{}'; sleep 600", ready.display());
    let sharing = node.started(&limited(&script), 1);
    wait_until("it has forked", || ready.exists());

    // Each of these kills takes at least two rounds of measurements.
    for index in 2..4 {
        assert!(node.run(&limited("hold 100; sleep 600"), index).exceeded_memory());
    }
    assert!(is_alive(sharing));
}

#[test]
fn a_task_with_too_many_processes_is_killed() {
    let mut spec = limited("fork; fork; fork; sleep 600");
    spec.limits.pids = 7;
    assert_eq!(node().run(&spec, 1).describe(), "signal 9 (SIGKILL), at its limit of 7 processes");
}

#[test]
fn only_the_limit_that_slows_a_task_down_is_dropped() {
    let mut node = node();
    let enforcement = node.hello.enforcement.clone().unwrap();
    assert_eq!(Controllers::from_bits(enforcement.controllers).to_string(), "memory, pids");
    assert_eq!(enforcement.reason, "it may not create cgroups");

    let mut spec = limited("hold 1");
    spec.limits.cpu_milli = 100;
    let outcome = node.run(&spec, 1);
    assert_eq!(outcome.ending, Ending::Exited { code: 0 });
    assert_eq!(outcome.usage.unenforced, Controllers::CPU);
    assert_eq!(outcome.usage.memory_limit_bytes, 64 * MIB);
}

#[test]
fn nothing_is_measured_until_a_task_has_a_limit() {
    let mut node = node();
    let threads = format!("/proc/{}/task", supervisor_pid(&node));
    let has_meter = || {
        let mut all = std::fs::read_dir(&threads).unwrap().flatten();
        all.any(|one| std::fs::read(one.path().join("comm")).is_ok_and(|name| name == b"meter\n"))
    };
    node.run(&task(&["true"]), 1);
    assert!(!has_meter());
    node.run(&limited(""), 2);
    wait_until("it measures", has_meter);
}
