//! Limits and counters, with the controllers that this machine has. They need root.

use model::{Controllers, Ending, Oom, TaskSpec};
use runner::containment::Kind;

use super::support::*;

const MIB: u64 = 1 << 20;

/// A node that enforces all limits.
fn node(kind: Option<Kind>) -> Node {
    testkit::needs::root();
    let node = Node::with(kind, 4000);
    let enforcement = node.hello.enforcement.clone().unwrap();
    assert_eq!(enforcement.controllers, Controllers::ALL.bits(), "{}", enforcement.reason);
    node
}

/// A task that touches this much memory under this limit.
fn eats(mib: u64, limit_mib: u64) -> TaskSpec {
    let mut spec = task(&["dd", "if=/dev/zero", "of=/dev/null", &format!("bs={mib}M"), "count=1"]);
    spec.limits.memory_bytes = limit_mib * MIB;
    spec
}

#[test]
fn out_of_memory_is_told_apart_from_other_kills() {
    for kind in [Kind::V2, Kind::V1] {
        let mut node = node(Some(kind));
        let killed = node.run(&eats(128, 32), 1);
        assert_eq!(killed.describe(), "out of memory (limit 32 MiB)", "{kind}");
        assert!(killed.usage.memory_peak_bytes.abs_diff(32 * MIB) < 2 * MIB, "{killed:?}");
        let by_itself = TaskSpec { limits: eats(0, 32).limits, ..shell("kill -9 $$") };
        assert_eq!(node.run(&by_itself, 2).describe(), "signal 9 (SIGKILL)", "{kind}");
        let mut goes_on = shell("dd if=/dev/zero of=/dev/null bs=128M count=1; true");
        goes_on.limits.memory_bytes = 32 * MIB;
        assert_eq!(node.run(&goes_on, 3).state(&[]), Some(model::TaskState::Failed), "{kind}");
    }
}

#[test]
fn the_peak_is_that_of_all_processes_together() {
    let mut node = node(None);
    // Each keeps its block until the other has filled its own.
    let block = "dd if=/dev/zero bs=24M count=1";
    let outcome = node.run(&shell(&format!("{block} | {{ head -c1; {block} | head -c1; }}")), 1);
    assert!(outcome.memory_peak_bytes < 40 * MIB, "{outcome:?}");
    assert!((48 * MIB..80 * MIB).contains(&outcome.usage.memory_peak_bytes), "{outcome:?}");
}

#[test]
fn a_task_that_forks_without_end_is_stopped_at_its_limit() {
    let mut node = node(None);
    // The children end when their parent does.
    let mut spec = task(&["perl", "-e", "pipe R, W; $n++ while fork // exit $n; close W; <R>"]);
    spec.limits.pids = 8;
    assert_eq!(node.run(&spec, 1).describe(), "exit code 7, at its limit of 8 processes");
    spec.command = vec!["true".into()];
    assert_eq!(node.run(&spec, 2).describe(), "exit code 0");
}

#[test]
fn a_busy_task_gets_no_more_than_its_cpus() {
    let mut node = node(None);
    let mut spec = task(&["perl", "-e", "1 while (times)[0] + (times)[1] < 0.2"]);
    spec.limits.cpu_milli = 100;
    let outcome = node.run(&spec, 1);
    // The first period is free, and a busy machine only makes it slower.
    assert!(outcome.ended_us - outcome.started_us > 7 * outcome.cpu_us, "{outcome:?}");
}

#[test]
fn a_device_that_is_not_there_is_refused() {
    let mut node = node(None);
    for (device, why) in [("/dev/null", "not a block device"), ("4000:1", "no such disk")] {
        let mut spec = task(&["true"]);
        spec.limits.io = vec![model::IoLimit { device: device.into(), rates: [4096; 4] }];
        let outcome = node.run(&spec, device.len() as u32);
        assert!(
            matches!(outcome.ending, Ending::NotStarted(_)) && outcome.describe().contains(why),
            "{outcome:?}"
        );
    }
}

#[test]
fn nothing_leaks_through_a_thousand_reused_cgroups() {
    let mut node = node(None);
    let small = TaskSpec { limits: eats(0, 64).limits, ..task(&["true"]) };
    for round in 0..5 {
        let first = round * 1000;
        let indices: Vec<u32> = (first..first + 200).collect();
        node.start(&small, &indices);
        for index in indices {
            let usage = *node.end(index).usage;
            assert!(
                usage.oom.is_none() && usage.memory_peak_bytes < 16 * MIB,
                "{index}: {usage:?}"
            );
        }
        assert_eq!(node.run(&eats(100, 0), first + 500).describe(), "exit code 0");
        assert_eq!(node.run(&eats(100, 64), first + 501).usage.oom, Some(Oom::Limit));
        assert!(node.run(&eats(40, 64), first + 502).usage.memory_peak_bytes > 40 * MIB);
    }
    // Each cgroup is named by its number.
    node.started(&task(&["sleep", "60"]), 9_999);
    let names = std::fs::read_dir(node.base().unwrap()).unwrap().flatten();
    let made = names.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok()).max();
    assert!(made.is_some_and(|made| made < 500), "{made:?} were made");
}
