//! A worker from before the previous release is never registered.

use super::*;

fn after_hello_of(version: &str) -> World {
    let mut world = World::founded();
    let hello = Hello {
        node_id: vec![1; 16],
        supervisor_id: vec![1; 16],
        number: 1,
        version: version.to_owned(),
        ..Hello::default()
    };
    world.say(1, to_control::Kind::Hello(hello));
    world.commit();
    world
}

#[test]
fn an_old_worker_is_refused_and_its_connection_names_both_versions() {
    let world = after_hello_of("0.2.0");
    assert!(world.state().nodes().is_empty() && world.sent.is_empty());

    let connection = world.connections.values().next().expect("it has a session");
    assert!(connection.condition.has(model::FaultKind::TooOld) && !connection.ready);
    let reason = connection.condition.to_string();
    assert!(reason.contains("0.2.0") && reason.contains(env!("CARGO_PKG_VERSION")), "{reason}");
}

#[test]
fn a_worker_of_the_previous_release_is_registered() {
    assert_eq!(after_hello_of(model::versions::PREVIOUS).state().nodes().len(), 1);
}
