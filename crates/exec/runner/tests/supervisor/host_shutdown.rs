//! The machine shuts down: all processes get SIGTERM, and no task counts as failed or done because
//! of that.

use model::{Ending, StopCause};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use super::kinds::kinds;
use super::support::*;

/// Sends SIGTERM to the supervisor and to all tasks, in the order of their age, as systemd does.
fn check(state: &str, stopped: Option<StopCause>) {
    for kind in kinds() {
        let Some(mut node) = Node::with_systemd_state(state, kind) else { return };
        let ready = node.path("ready");
        let polite = "trap 'exit 0' TERM; : > READY; while :; do sleep 0.01; done";
        let polite = shell(&polite.replace("READY", ready.to_str().unwrap()));
        let tasks = [node.started(&polite, 1), node.started(&task(&["sleep", "1000"]), 2)];
        wait_until("it is ready", || ready.exists());
        for pid in [node.supervisor.id()].into_iter().chain(tasks) {
            // The supervisor may have stopped the task by now.
            let sent = kill_process(Pid::from_raw(pid as i32).unwrap(), Signal::TERM);
            assert!(matches!(sent, Ok(()) | Err(Errno::SRCH)), "{sent:?}");
        }
        for (index, ending) in
            [(1, Ending::Exited { code: 0 }), (2, Ending::Signaled { signal: 15 })]
        {
            let outcome = node.end(index);
            assert_eq!((outcome.ending, outcome.stopped), (ending, stopped), "{kind}");
        }
    }
}

#[test]
fn during_a_shutdown_tasks_end_with_the_cause_down() {
    check("stopping", Some(StopCause::Down));
}

#[test]
fn without_a_shutdown_a_signal_is_the_tasks_own_end() {
    check("running", None);
}

#[test]
fn tasks_that_ended_before_the_shutdown_keep_their_outcome() {
    for kind in kinds() {
        let Some(mut node) = Node::with_systemd_state("stopping", kind) else { return };
        let late = node.path("late");
        let left = "( while [ $SECONDS -lt 3 ]; do :; done; : > LATE; while :; do :; done ) &";
        let mut spec = task(&["bash", "-c", &left.replace("LATE", late.to_str().unwrap())]);
        spec.grace_ms = 3_600_000;
        node.start(&spec, &[1]);
        wait_until("its process has ended long ago", || late.exists());
        kill_process(Pid::from_raw(node.supervisor.id() as i32).unwrap(), Signal::TERM).unwrap();
        let outcome = node.end(1);
        assert_eq!((outcome.ending, outcome.stopped), (Ending::Exited { code: 0 }, None), "{kind}");
    }
}
