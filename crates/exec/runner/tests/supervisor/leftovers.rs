//! Processes that outlive the main process of their task: they may finish, but services are ended.

use std::fs::File;
use std::process::Command;

use model::{Ending, Outcome, StopCause, TaskSpec};
use proto::supervisor::from_supervisor::Kind as Event;
use rustix::process::{Pid, Signal, kill_process};

use super::kinds::kinds;
use super::support::*;

const DONE: Ending = Ending::Exited { code: 0 };
const HOUR_MS: u64 = 3_600_000;
const NOTICE: &str = "windlass: processes that the task had left running were ended; `wait` for them if their work matters\n";

/// A task that runs a `bash` script, with a grace period of an hour. FILE is a file in the node's
/// directory.
fn script(node: &Node, text: &str) -> TaskSpec {
    let file = node.path("file").display().to_string();
    let mut spec = task(&["bash", "-c", &text.replace("FILE", &file)]);
    spec.grace_ms = HOUR_MS;
    spec
}

/// Runs the script to its end under every containment.
fn check(text: &str, expected: impl Fn(&Node, &Outcome)) {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let spec = script(&node, text);
        let outcome = node.run(&spec, 1);
        assert_eq!((&outcome.ending, outcome.stopped), (&DONE, None), "{kind}");
        expected(&node, &outcome);
    }
}

#[test]
fn a_filter_of_the_output_can_finish() {
    let filter = "exec > >(sleep 0.3; while read l; do echo \"$l\"; done); seq 500";
    check(filter, |_, outcome| {
        assert_eq!((outcome.output_bytes, outcome.output_truncated), (1892, false));
    });
}

#[test]
fn an_archive_is_written_completely() {
    check("exec > >(gzip > FILE); seq 300000", |node, outcome| {
        let archive = File::open(node.path("file")).unwrap();
        let unpacked = Command::new("gzip").arg("-dc").stdin(archive).output().unwrap();
        assert!(unpacked.status.success() && unpacked.stdout.ends_with(b"\n300000\n"));
        assert!(!outcome.output_truncated);
    });
}

#[test]
fn a_busy_leftover_process_can_finish() {
    check("( while [ $SECONDS -lt 4 ]; do :; done; echo late ) &", |_, outcome| {
        assert_eq!((outcome.output_bytes, outcome.output_truncated), (5, false));
    });
}

#[test]
fn a_leftover_service_is_ended_and_the_outcome_says_so() {
    let service = "( trap 'echo bye; exit' TERM; sleep 1000 & wait ) &";
    check(service, |node, outcome| {
        let bytes = ("bye\n".len() + NOTICE.len()) as u64;
        assert_eq!(
            (outcome.output_bytes, outcome.output_truncated),
            (bytes, true),
            "{}",
            node.log()
        );
        let took = outcome.ended_us - outcome.started_us;
        assert!(took >= 2_000_000, "{took} µs");
    });
    // None of its output is missing, but it may have written elsewhere.
    check("sleep 1000 > /dev/null 2>&1 &", |_, outcome| assert!(outcome.output_truncated));
}

/// A process that is always busy is left behind, and `end` ends it at once. The outcome of the main
/// process stands.
fn check_ended(timeout_ms: u64, end: impl Fn(&mut Node)) {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let mut spec = script(&node, "( while :; do :; done ) &");
        spec.timeout_ms = timeout_ms;
        let main = node.started(&spec, 1);
        wait_until("the main process has ended", || !is_alive(main));
        end(&mut node);
        let outcome = node.end(1);
        assert_eq!((&outcome.ending, outcome.stopped), (&DONE, None), "{kind}");
        assert!(outcome.output_truncated, "{kind}");
    }
}

#[test]
fn a_cancel_ends_leftover_processes_at_once() {
    check_ended(0, |node| node.stop(1, StopCause::Cancel));
}

/// Does `act` while the supervisor is stopped by a signal.
fn while_frozen(node: &mut Node, act: impl FnOnce(&mut Node)) {
    let supervisor = Pid::from_raw(supervisor_pid(node) as i32).unwrap();
    kill_process(supervisor, Signal::STOP).unwrap();
    let stat = format!("/proc/{}/stat", supervisor.as_raw_pid());
    wait_until("it is frozen", || std::fs::read_to_string(&stat).unwrap().contains(") T "));
    act(node);
    kill_process(supervisor, Signal::CONT).unwrap();
}

#[test]
fn a_stop_that_is_read_before_the_exit_is_not_its_cause() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let spec = script(&node, "until [ -e FILE ]; do :; done");
        let main = node.started(&spec, 1);
        while_frozen(&mut node, |node| {
            node.stop(1, StopCause::Cancel);
            File::create(node.path("file")).unwrap();
            wait_until("the main process has ended", || !is_alive(main));
        });
        let outcome = node.end(1);
        assert_eq!((&outcome.ending, outcome.stopped), (&DONE, None), "{kind}");
    }
}

#[test]
fn a_timeout_ends_leftover_processes_at_once() {
    check_ended(1_000, |_| {});
}

/// A script whose task waits for its background processes.
fn waiting_script(node: &Node, text: &str) -> TaskSpec {
    let mut spec = script(node, text);
    spec.process.wait_for_background = true;
    spec
}

#[test]
fn background_processes_are_waited_for_only_after_a_success() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let idle = waiting_script(&node, "( sleep 4; : > FILE ) > /dev/null 2>&1 &");
        let failing = waiting_script(&node, "sleep 1000 & exit 3");
        node.start(&idle, &[1]);
        node.start(&failing, &[2]);

        let outcome = node.end(1);
        assert_eq!((&outcome.ending, outcome.stopped), (&DONE, None), "{kind}");
        assert_eq!((outcome.output_bytes, outcome.output_truncated), (0, false), "{kind}");
        assert!(node.path("file").exists(), "{kind}");
        assert_eq!(node.end(2).ending, Ending::Exited { code: 3 }, "{kind}");
    }
}

#[test]
fn complete_output_is_reported_while_background_processes_run() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let spec = waiting_script(&node, "echo down; sleep 1000 > /dev/null 2>&1 &");
        node.start(&spec, &[1]);
        node.receive_until("it has printed", |node| node.started.values().any(|it| it.has_printed));
        node.stop(1, StopCause::Cancel);
        assert_eq!(node.end(1).stopped, Some(StopCause::Cancel), "{kind}");
    }
}

#[test]
fn output_that_is_closed_before_the_exit_is_reported_as_complete() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let wait_for = |file| format!("until [ -e FILE{file} ]; do sleep 0.01; done");
        let (frozen, read) = (wait_for("-frozen"), wait_for("-read"));
        let text =
            format!("{frozen}; echo down; exec > /dev/null 2>&1; : > FILE; {read}; sleep 1000 &");
        let spec = waiting_script(&node, &text);
        node.started(&spec, 1);

        // The output and its end are one event for a supervisor that is frozen meanwhile.
        while_frozen(&mut node, |node| {
            File::create(node.path("file-frozen")).unwrap();
            wait_until("the output is closed", || node.path("file").exists());
        });
        let is_output = |event: &Event| matches!(event, Event::Output(_));
        node.receive_until("the output is read", |node| node.received.iter().any(is_output));
        File::create(node.path("file-read")).unwrap();

        node.receive_until("it has printed", |node| node.started.values().any(|it| it.has_printed));
        node.stop(1, StopCause::Cancel);
        assert_eq!(node.end(1).stopped, Some(StopCause::Cancel), "{kind}");
    }
}

#[test]
fn a_stop_of_awaited_background_processes_is_the_cause_of_the_end() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let mut spec = waiting_script(&node, "sleep 1000 &");
        let main = node.started(&spec, 1);
        wait_until("the main process has ended", || !is_alive(main));
        node.stop(1, StopCause::Cancel);
        let outcome = node.end(1);
        assert_eq!((outcome.stopped, outcome.output_bytes), (Some(StopCause::Cancel), 0), "{kind}");

        spec.timeout_ms = 1_000;
        assert_eq!(node.run(&spec, 2).stopped, Some(StopCause::Timeout), "{kind}");
    }
}
