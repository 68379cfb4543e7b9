//! Many attempts at once, and stops that meet a start or another daemon.

use model::{Ending, StopCause};
use proto::supervisor::from_supervisor::Kind as Event;
use proto::supervisor::to_supervisor::Kind as Request;

use super::support::*;

#[test]
fn a_batched_end_is_reported_without_further_events() {
    let mut node = Node::with(None, 1000);
    let gate = node.path("gate").display().to_string();
    node.started(&shell(&format!("while [ ! -e {gate} ]; do sleep 0.01; done; exit 3")), 1);
    let crowd: Vec<u32> = (2..40).collect();
    node.start(&task(&["sleep", "1000"]), &crowd);
    node.send(greeting(1000));
    node.hello = Default::default();
    node.receive_until("the crowd is held", |node| node.hello.held.len() == 39);
    std::fs::write(gate, "").unwrap();
    // From here on, nothing is written and nothing else ends.
    assert_eq!(node.end(1).ending, Ending::Exited { code: 3 });
    for index in crowd.iter() {
        node.stop(*index, StopCause::Cancel);
    }
    for index in crowd.iter() {
        drop(node.end(*index));
    }
}

#[test]
fn ends_of_no_op_attempts_are_on_disk() {
    let mut node = Node::new();
    let mut noop = task(&["no-such"]);
    noop.runner = model::Runner::Noop;
    let indices: Vec<u32> = (1..3000).collect();
    node.start(&noop, &indices);
    node.receive_until("all have ended", |node| node.ended.len() == 2999);
    assert!(node.ended.values().all(|outcome| outcome.output.is_none()));
    // A new supervisor's daemon would find their ends in the segments.
    let store = segments::Store::open(node.path("output"));
    let found = store.recover(&indices.iter().map(|index| attempt(*index)).collect());
    assert_eq!(found.len(), 2999);
    node.forget(&indices);
}

#[test]
fn attempts_can_be_stopped_while_they_start() {
    let mut node = Node::with(None, 100_000);
    let indices: Vec<u32> = (0..60).collect();
    node.start(&task(&["sleep", "1000"]), &indices);
    for index in indices.iter() {
        node.stop(*index, StopCause::Cancel);
    }
    node.receive_until("all have ended", |node| node.ended.len() == 60);
    let canceled = |cause| cause == Some(StopCause::Cancel);
    assert!(node.ended.values().all(|outcome| canceled(outcome.stopped)));
}

#[test]
fn what_was_told_to_stop_stops_although_the_shutdown_is_cancelled() {
    let mut node = Node::with(None, 2000);
    let mut stubborn = shell("trap '' TERM; echo ready; while :; do sleep 0.05; done");
    stubborn.grace_ms = 300;
    node.started(&stubborn, 1);
    node.receive_until("it ignores the signal", |node| {
        node.received.iter().any(|event| matches!(event, Event::Output(_)))
    });
    node.send(Request::Shutdown(proto::supervisor::Shutdown {}));
    // A new connection replaces the old one with whatever has not been read from it.
    wait_until("it has read the request", || node.log().contains("shuts down"));
    node.reconnect(2000);
    assert_eq!(node.end(1).stopped, Some(StopCause::Down));
}

#[test]
fn starts_are_reported_before_ends() {
    let mut node = Node::new();
    let indices: Vec<u32> = (0..300).collect();
    node.start(&task(&["/bin/true"]), &indices);
    node.receive_until("all have ended", |node| node.ended.len() == 300);
    let mut running = std::collections::HashSet::new();
    for event in &node.received {
        match event {
            Event::Started(started) => assert!(running.insert(started.pid)),
            Event::Ended(ended) => {
                let attempt = ended.attempt.unwrap().into();
                assert!(running.remove(&node.started[&attempt].pid));
            }
            _ => {}
        }
    }
}
