//! What happens to work, and to the work beside it, while a node does not have its image yet.

use super::engine::Engine;
use super::mock_registry::{Mode, Registry};
use super::*;
use crate::node::{Home, join};

fn until_says(node: &Node, args: &[&str], text: &str) {
    until(|| node.windlass(args).stdout().contains(text).then_some(()));
}

#[test]
fn elements_leave_their_node_to_others_while_their_registry_is_down() {
    let engine = Engine::start(&[]);
    let registry = Registry::start();
    let image = registry.publish("tool:1", "pulled", 0).tag;
    let node = engine.node(Home::new(), &[]);
    registry.set(Mode::Proxy(503));
    done(sh(&node, &format!("-d --image {image} --pending-timeout 2s"), "true"));
    done(sh(&node, &format!("-d --image {image} --array 1-3 --cpus 0.5 --lock db"), "true"));

    assert_eq!(done(sh(&node, "--cpus 4 --lock db", "echo plain")), "plain\n");
    until_says(&node, &["why", "1", "--json"], "could provide its image");
    until_says(&node, &["why", "2", "--json"], &format!("takes no tasks with the image `{image}`"));
    until_says(&node, &["doctor"], &format!("cannot pull from {}", registry.address));

    registry.set(Mode::Up);
    done(node.windlass(&["wait", "2"]));
}

#[test]
fn no_member_of_a_gang_starts_before_all_have_the_image() {
    let [first, second] = [(); 2].map(|()| Engine::start(&[]));
    let registry = Registry::start();
    let image = registry.publish("tool:1", "pulled", 0).tag;
    let node = first.node(Home::new(), &["--peer", "127.0.0.1:0"]);
    let socket = second.socket().display().to_string();
    let _beta = join(&node, "true", "worker", &["--container-engine", &socket]);
    let on_alpha = || done(sh(&node, &format!("--on alpha --image {image}"), "true"));
    on_alpha();

    registry.set(Mode::Stall);
    done(sh(&node, &format!("-d --gang 2 --image {image}"), "echo begun"));
    until_says(&node, &["status", "2"], "@sha256:");
    until_says(&node, &["why", "2", "--json"], "its gang starts when all members have the image");
    // This takes as long as the member on that node would need.
    on_alpha();
    assert_eq!(node.windlass(&["logs", "2"]).stdout(), "");

    registry.set(Mode::Up);
    done(node.windlass(&["wait", "2"]));
    assert_eq!(done(node.windlass(&["logs", "2"])).matches("begun").count(), 2);
}
