//! A run uses one image, although its tag moves.

use super::engine::Engine;
use super::mock_registry::Registry;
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

#[test]
fn a_task_gets_the_image_that_its_parent_has_built() {
    let engine = Engine::start(&[]);
    let node = engine.node(Home::new(), &[]);
    engine.docker(&["import", "--change", "ENV V=old", "root.tar", "tool"]);
    let build = format!(
        "docker --host unix://{} import --change 'ENV V=new' {} tool",
        engine.socket().display(),
        engine.dir.path().join("root.tar").display()
    );
    let container = serde_json::json!({ "image": "tool", "pull": "never" });
    let job = serde_json::json!({ "name": "rebuild", "tasks": [
        { "name": "use", "container": container, "script": "test $V = old" },
        { "name": "build", "needs": ["use"], "script": build },
        { "name": "test", "needs": ["build"], "container": container, "script": "test $V = new" },
    ] });
    let file = node.home().path().join("job.yaml");
    fs::write(&file, job.to_string()).unwrap();

    done(node.windlass(&["run", "--file", file.to_str().unwrap()]));
    let images = node.windlass(&["status", "last", "--json"]).json()["images"].take();
    assert_eq!([&images[0]["tasks"][0], &images[1]["tasks"][0]], ["use", "test"]);
}

#[test]
fn a_rerun_with_an_image_pulls_it_again_and_shows_that_of_the_kept_results() {
    let engine = Engine::start(&[]);
    let registry = Registry::start();
    let node = engine.node(Home::new(), &[]);
    let old = registry.publish("tool:1", "old", 0);
    let script = "test $WINDLASS_INDEX = 1 || grep new /version";
    assert!(!sh(&node, &format!("--array 1-2 --image {}", old.tag), script).0.status.success());

    let new = registry.publish("tool:1", "new", 0);
    done(rerun(&node, &["--failed", "--image", &new.tag]));
    let status = done(node.windlass(&["status", "last"]));
    let images = format!("{}, {} for inherited results", new.digest, old.digest);
    assert!(status.contains(&images), "{status}");

    // A pull would replace a local build.
    engine.docker(&["import", "--change", "ENV V=built", "root.tar", &new.tag]);
    assert!(!rerun(&node, &["--failed", "--image", &new.tag]).0.status.success());
}
