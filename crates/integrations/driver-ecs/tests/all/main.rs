//! The driver against a mock that runs tasks, and against moto.

// Clippy does not recognise helpers as tests.
#![allow(clippy::unwrap_used)]

mod faults;
mod moto;
mod support;

#[test]
fn the_client_is_a_driver() {
    let ecs = testkit::ecs::Ecs::start();
    conformance::check_driver(support::client(&ecs.url, 1, |_| ()));
}
