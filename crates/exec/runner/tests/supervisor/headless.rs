//! Processes whose first thread has ended while another one runs.

use model::{Ending, StopCause};

use super::kinds::kinds;
use super::support::*;

/// The pid of the process, once its first thread has ended.
fn number(node: &Node) -> u32 {
    let mut number = None;
    wait_until("its first thread has ended", || {
        let text = std::fs::read_to_string(node.path("number")).unwrap_or_default();
        number = text.parse().ok();
        number.is_some()
    });
    number.unwrap()
}

#[test]
fn a_leftover_process_without_its_first_thread_is_ended() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let file = node.path("number").display().to_string();
        let script = "\"$0\" \"$1\" & while [ ! -s \"$1\" ]; do sleep 0.01; done";
        let mut spec = shell(script);
        spec.command.extend([BINARY.to_owned(), file]);
        assert_eq!(node.run(&spec, 1).ending, Ending::Exited { code: 0 }, "{kind}");
        assert!(!is_alive(number(&node)), "{kind}: it lives, and the attempt has ended");
    }
}

#[test]
fn a_task_without_its_first_thread_is_cancelled() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let file = node.path("number").display().to_string();
        let mut spec = task(&[BINARY, &file]);
        spec.grace_ms = 3_600_000;
        node.start(&spec, &[1]);
        number(&node);
        node.stop(1, StopCause::Cancel);
        assert_eq!(node.end(1).ending, Ending::Signaled { signal: 15 }, "{kind}");
    }
}

#[test]
fn an_orphan_without_its_first_thread_is_killed() {
    for kind in kinds() {
        let mut node = Node::with(Some(kind), 4000);
        let file = node.path("number").display().to_string();
        let mut spec = shell("\"$0\" \"$1\" & sleep 1000");
        spec.command.extend([BINARY.to_owned(), file]);
        node.started(&spec, 1);
        let left = number(&node);
        node.supervisor.kill().unwrap();
        node.supervisor.wait().unwrap();
        assert!(is_alive(left), "{kind}: nobody has ended it yet");
        node.launch_again();
        wait_until("a supervisor listens", || runner::client::connect(node.dir.path()).is_ok());
        assert!(!is_alive(left), "{kind}: {}", node.log());
        node.reconnect(4000);
    }
}
