//! A run uses one image, although its tag moves.

use super::engine::Engine;
use super::registry::registry;
use super::*;
use crate::jobs::set_secret;
use crate::node::Home;

/// What the name of its image stands for in the last run.
fn pinned(node: &Node) -> Value {
    node.windlass(&["status", "last", "--json"]).json()["images"][0].take()
}

/// The version that the first run prints when it is repeated with these flags.
fn rerun(node: &Node, flags: &[&str]) -> CommandOutput {
    node.windlass(&[&["rerun", "1", "--wait"], flags].concat())
}

/// `engine` runs a command of the engine's client, in a directory with the root file system `tar`.
pub(super) fn a_built_image_stays(node: &Node, kind: &str, tar: &str, engine: impl Fn(&[&str])) {
    let build =
        |version: &str| engine(&["import", "--change", &format!("ENV V={version}"), tar, "tool"]);
    build("old");
    let gate = node.home().path().join("gate");
    fs::create_dir(&gate).unwrap();
    let flags = format!("-d {kind} --array 1-2%1 --volume {}:/gate", gate.display());
    done(sh(node, &flags, "echo is $V; until [ -e /gate/open ]; do sleep 0.1; done"));
    until_printed(node, "is old");
    let id = pinned(node)["id"].as_str().unwrap().to_owned();

    build("new");
    fs::write(gate.join("open"), "").unwrap();
    done(node.windlass(&["wait", "1"]));
    assert_eq!(done(node.windlass(&["logs", "1"])).matches("is old").count(), 2);
    assert!(done(node.windlass(&["status", "1"])).contains("sha256:"));

    let same = rerun(node, &[]);
    assert!(same.to_string().contains("`--image tool` resolves the name again"), "{same}");
    assert_eq!(done(same).matches("is old").count(), 2);
    assert_eq!(done(rerun(node, &["--image", "tool"])).matches("is new").count(), 2);
    assert_ne!(pinned(node)["id"], id);

    engine(&["rmi", "--force", &id]);
    refused(rerun(node, &[]), "the run uses sha256:");
}

#[test]
fn a_run_keeps_an_image_that_is_built_again() {
    let engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    a_built_image_stays(&node, "--image tool --pull never", "root.tar", |args| {
        _ = engine.docker(args)
    });
}

#[test]
fn a_node_that_lacks_the_image_of_a_run_pulls_it_by_its_digest() {
    let engine = Engine::start(&[]);
    let (_registry, image) = registry(&engine);
    let node = engine.node(Home::new(), &[]);
    set_secret(&node, "login", "ann:sesame");
    let flags = format!("--image {image} --registry-secret login --pull always");
    assert_eq!(done(sh(&node, &flags, "echo ${V:-old}")), "old\n");
    let first = pinned(&node);
    assert!(first["digest"].as_str().unwrap().starts_with("sha256:"), "{first}");

    engine.until_empty();
    engine.docker(&["rmi", "--force", first["id"].as_str().unwrap()]);
    engine.docker(&["import", "--change", "ENV V=new", "root.tar", &image]);
    engine.docker(&["push", &image]);
    assert_eq!(done(rerun(&node, &[])), "old\n");
    assert_eq!(pinned(&node), first);
    assert_eq!(done(sh(&node, &flags, "echo ${V:-old}")), "new\n");
}
