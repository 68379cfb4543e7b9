//! Timeouts of an attempt: for its start, for its run, and the warning before the end.

use std::fs;
use std::path::Path;

use model::{Ending, NotStarted, Outcome, StopCause, Warn};
use proto::supervisor::from_supervisor::Kind as Event;

use super::file_lease::HangingProgram;
use super::kinds::kinds;
use super::support::*;

fn not_started(outcome: &Outcome) -> &NotStarted {
    match &outcome.ending {
        Ending::NotStarted(why) => why,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_program_that_is_not_executed_in_time_times_out() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let Some(hanging) = HangingProgram::new(&node, "hangs") else { return };
        let mut spec = hanging.task();
        spec.start_timeout_ms = 200;
        let outcome = node.run(&spec, 1);
        assert_eq!(outcome.stopped, Some(StopCause::Timeout), "{kind}");
        let NotStarted::Refused(why) = not_started(&outcome) else { panic!("{outcome:?}") };
        assert!(why.contains("was not executed within 200 ms"), "{why}");
        assert!(!node.started.contains_key(&attempt(1)), "it never was said to run");
        drop(hanging);
        assert_eq!(node.run(&task(&["true"]), 3).ending, Ending::Exited { code: 0 }, "{kind}");
    }
}

#[test]
fn a_slow_start_does_not_shorten_the_run() {
    let mut node = Node::new();
    let Some(hanging) = HangingProgram::new(&node, "hangs") else { return };
    let mut spec = hanging.task();
    spec.timeout_ms = 3_000;
    node.start(&spec, &[1]);
    wait_until("it hangs", || hanging.lease.is_asked_for());
    let longer = node.run(&task(&["sleep", "3.1"]), 2);
    drop(hanging);
    let outcome = node.end(1);
    assert!(outcome.started_us >= longer.started_us + 3_000_000, "{outcome:?}");
    assert_eq!((outcome.ending, outcome.stopped), (Ending::Exited { code: 3 }, None));
}

#[test]
fn hanging_programs_do_not_block_others_and_can_be_stopped() {
    let mut node = Node::with(None, 100_000);
    let hanging = |at| HangingProgram::new(&node, &format!("hangs{at}"));
    let Some(all) = (0..6).map(hanging).collect::<Option<Vec<_>>>() else { return };
    for (hanging, index) in all.iter().zip(0..) {
        node.start(&hanging.task(), &[index]);
    }
    // Other tasks start, run and are killed.
    assert_eq!(node.run(&task(&["true"]), 10).ending, Ending::Exited { code: 0 });
    node.started(&task(&["sleep", "1000"]), 11);
    node.stop(11, StopCause::Cancel);
    assert_eq!(node.end(11).stopped, Some(StopCause::Cancel));
    for (index, cause) in [(0, StopCause::Cancel), (1, StopCause::Deadline)] {
        node.stop(index, cause);
        let outcome = node.end(index);
        assert_eq!(outcome.stopped, Some(cause));
        assert_eq!(not_started(&outcome), &NotStarted::Withdrawn);
    }
    drop(all);
    for index in 2..6 {
        assert_eq!(node.end(index).ending, Ending::Exited { code: 3 });
    }
}

#[test]
fn a_start_that_survives_sigkill_makes_the_node_degraded() {
    // The freezer of v1 stands in for a kernel that does not release the process.
    let freezer = Path::new("/sys/fs/cgroup/freezer");
    let mut node = Node::new();
    if node.hello.containment != "cgroup-v2" || !freezer.exists() {
        return testkit::skip("needs root, and cgroup v2 beside the freezer of v1");
    }
    let Some(hanging) = HangingProgram::new(&node, "hangs") else { return };
    let stuck = freezer.join(format!("stuck-{}", node.id));
    fs::create_dir(&stuck).unwrap();
    node.start(&hanging.task(), &[1]);
    let base = node.base().unwrap();
    let mut pid = String::new();
    wait_until("it has a process", || {
        let procs = base.join("1/cgroup.procs");
        pid = fs::read_to_string(procs).unwrap_or_default().trim().to_owned();
        !pid.is_empty()
    });
    fs::write(stuck.join("cgroup.procs"), &pid).unwrap();
    fs::write(stuck.join("freezer.state"), "FROZEN").unwrap();
    node.stop(1, StopCause::Cancel);
    let degraded = |node: &Node, wanted: bool| {
        let last = node.received.iter().rev().find_map(|event| match event {
            Event::Condition(condition) => Some(condition.degraded.clone()),
            _ => None,
        });
        last.is_some_and(|text| text.contains("survives SIGKILL before its program") == wanted)
    };
    node.receive_until("it is degraded", |node| degraded(node, true));
    assert_eq!(node.end(1).stopped, Some(StopCause::Cancel));
    assert_eq!(node.run(&task(&["true"]), 2).ending, Ending::Exited { code: 0 });
    fs::write(stuck.join("freezer.state"), "THAWED").unwrap();
    node.receive_until("it is well again", |node| degraded(node, false));
    wait_until("the stuck cgroup is empty", || fs::remove_dir(&stuck).is_ok());
}

#[test]
fn a_total_deadline_is_reported_as_the_cause() {
    let mut node = Node::with(None, 1000);
    node.started(&task(&["sleep", "1000"]), 1);
    node.start(&task(&["true"]), &[2]);
    node.stop(2, StopCause::Deadline);
    let waited = node.end(2);
    assert_eq!(waited.stopped, Some(StopCause::Deadline));
    assert_eq!(not_started(&waited), &NotStarted::Withdrawn);
    node.stop(1, StopCause::Deadline);
    node.stop(1, StopCause::Timeout);
    let ran = node.end(1);
    assert_eq!(ran.stopped, Some(StopCause::Deadline));
    assert_eq!(ran.ending, Ending::Signaled { signal: 15 });
}

/// Two processes of one tree, which each record the signal and go on.
const NOTES: &str = "note() { trap \"echo $1 >> FILE\" USR1; echo $1 >> READY; \
                     while :; do sleep 0.01; done; }; note child & note main";

fn lines(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    lines.sort_unstable();
    lines
}

#[test]
fn the_warning_reaches_the_whole_tree_once() {
    // In parallel, because each takes as long as its timeout.
    let mut nodes =
        kinds().into_iter().map(|kind| Node::with(Some(kind), 4000)).collect::<Vec<_>>();
    for node in &mut nodes {
        let (file, ready) = (node.path("noted"), node.path("ready"));
        let script = NOTES.replace("FILE", file.to_str().unwrap());
        let mut spec = shell(&script.replace("READY", ready.to_str().unwrap()));
        // Even on a slow machine the traps are set long before the warning.
        (spec.timeout_ms, spec.grace_ms) = (7_000, 100);
        spec.warn = Some(Warn { signal: libc::SIGUSR1, before_ms: 2_500, ..Warn::default() });
        node.start(&spec, &[1]);
    }
    for node in &mut nodes {
        let (file, ready) = (node.path("noted"), node.path("ready"));
        wait_until("the traps are set", || lines(&ready).len() == 2);
        wait_until("both have noted it", || lines(&file).len() >= 2);
        let outcome = node.end(1);
        assert_eq!(outcome.stopped, Some(StopCause::Timeout), "{:?}", node.kind);
        assert_eq!(lines(&file), ["child", "main"], "{:?}", node.kind);
    }
}

#[test]
fn a_warning_longer_than_the_timeout_is_sent_at_once() {
    let mut node = Node::new();
    let mut spec = task(&["sleep", "1000"]);
    spec.timeout_ms = 1_000_000;
    spec.warn = Some(Warn { signal: libc::SIGUSR1, before_ms: u64::MAX, ..Warn::default() });
    let outcome = node.run(&spec, 1);
    // It has no handler for the signal.
    assert_eq!(outcome.ending, Ending::Signaled { signal: libc::SIGUSR1 });
    assert_eq!(outcome.stopped, None);
    // Without a timeout there is no warning.
    spec.timeout_ms = 0;
    spec.command = vec!["true".to_owned()];
    assert_eq!(node.run(&spec, 2).ending, Ending::Exited { code: 0 });
}
