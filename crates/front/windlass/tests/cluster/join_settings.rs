//! The flags of `join` apply again when the node restarts.

use serde_json::{Value, json};
use testkit::{text, until};

use crate::harness::{Harness, Node};

/// The name, CPUs and labels of the worker, as known to the cluster.
fn known(harness: &Harness, first: &Node, worker: &Node) -> Option<(Value, Value, Value)> {
    let nodes = harness.json(first, &["node", "ls"])?;
    let is_it = |node: &&Value| node["id"] == worker.ready["node_id"] && node["state"] == "ready";
    let node = nodes["nodes"].as_array()?.iter().find(is_it)?.clone();
    Some((node["name"].clone(), node["capacity"]["cpu_milli"].clone(), node["labels"].clone()))
}

#[test]
pub(crate) fn a_restarted_node_keeps_the_flags_of_its_join() {
    let harness = Harness::new();
    let first = harness.start_first("a");
    let start = |words: &[&str]| {
        let mut command = harness.windlass();
        command.args(words);
        harness.start_command(command, "w")
    };
    let is_known_as = |worker: &Node, name: &str, milli: u64, labels: Value| {
        let wanted = (json!(name), json!(milli), labels);
        let what = format!("it is known as {wanted:?}");
        until(&what, || (known(&harness, &first, worker)? == wanted).then_some(()));
    };
    let token = harness.token(&first, &["--roles", "worker"]);
    let through = ["join", first.ready["peer"].as_str().unwrap(), "--token", &token];
    let flags = ["--name", "beta", "--cpus", "0.5", "--api", "127.0.0.1:0"];
    let labels = ["--label", "disk=ssd", "--label", "zone=b"];
    let mut worker = start(&[&through[..], &flags, &labels].concat());
    let as_joined = json!({ "disk": "ssd", "zone": "b" });
    is_known_as(&worker, "beta", 500, as_joined.clone());

    worker.stop();
    worker.replace_daemon(start(&["up"]));
    is_known_as(&worker, "beta", 500, as_joined.clone());

    let mut shows = harness.windlass();
    shows.args(["config", "show"]).env("WINDLASS_UP_DATA_DIR", worker.dir());
    let shown = text(&shows.output().unwrap().stdout);
    let of_name = shown.lines().find(|line| line.starts_with("up.name")).unwrap();
    assert!(of_name.contains("joined.yaml") && of_name.ends_with("beta"), "{shown}");

    // New flags take precedence, for this start only.
    worker.stop();
    worker.replace_daemon(start(&[
        "up",
        "--cpus",
        "0.7",
        "--no-label",
        "zone",
        "--label",
        "disk=hdd",
    ]));
    is_known_as(&worker, "beta", 700, json!({ "disk": "hdd" }));
    worker.stop();
    worker.replace_daemon(start(&["up"]));
    is_known_as(&worker, "beta", 500, as_joined);
}
