//! Draining, resuming and removing a node.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::node::{CommandOutput, Home, Node, until};

/// Prints a line on SIGTERM and exits.
const TOLD: &str =
    "trap 'echo told; exit 0' TERM; echo attempt $WINDLASS_ATTEMPT; while :; do sleep 0.1; done";

/// Waits until this attempt of [`TOLD`] is reported as running and has set its trap.
fn until_trapped(node: &Node, attempt: u32) {
    let line = format!("attempt {attempt}\n");
    until(|| node.windlass(&["logs", "1"]).stdout().contains(&line).then_some(()));
    node.until(&["status", "1", "--json"], |run| run["elements"][0]["state"] == "running");
}

#[test]
fn tasks_stop_at_the_drain_deadline_and_restart_after_resume() {
    let node = Home::new().up();
    node.windlass(&["run", "-d", "--", "sh", "-c", TOLD]);
    until_trapped(&node, 1);
    let mut drain = node.command(&["node", "drain", "alpha", "--deadline", "1h"]);
    let mut drain = drain.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(drain.stderr.take().unwrap()).lines().map(Result::unwrap);
    for expected in ["alpha takes no new work; its tasks may continue", "left: 1/main running"] {
        let note = notes.next().unwrap();
        assert!(note.contains(expected), "{note}");
    }
    node.windlass(&["node", "drain", "alpha", "--deadline", "1s", "--reason", "disk"]);
    let shown = CommandOutput(drain.wait_with_output().unwrap());
    assert_eq!((shown.0.status.code(), shown.stdout().as_str()), (Some(0), "alpha is drained\n"));

    // A drain does not count as a failure: the task has no retries, but is queued again.
    let run = node.windlass(&["status", "1", "--json"]).json();
    let element = &run["elements"][0];
    assert_eq!(element["state"], "queued");
    assert_eq!(element["attempts"][0]["outcome"]["stopped"], "drain");
    assert_eq!(element["attempts"][0]["because"]["actor"], "drain");
    let why = node.windlass(&["why", "1"]).stdout();
    let word = "node alpha takes no work: it is drained by user:ann: disk";
    assert!(why.contains(word) && why.contains("windlass node resume alpha"), "{why}");

    // The node stays drained after a crash of the daemon.
    let node = node.crash().up();
    let of_node = node.windlass(&["node", "status", "--json"]).json();
    assert_eq!(of_node["node"]["state"], "drained");
    assert_eq!(of_node["elements"], serde_json::json!([]));
    assert_eq!(of_node["node"]["drain"]["because"]["reason"], "disk");
    node.windlass(&["run", "-d", "--", "true"]);
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["counts"]["queued"] == 1);

    check!(node, ["node", "resume", "alpha"], @r"
    exit code: 0
    --- stdout ---
    alpha takes work again
    ");
    until_trapped(&node, 2);
    node.windlass(&["wait", "2"]);
    node.windlass(&["cancel", "1"]);
    node.windlass(&["wait", "1"]);
    let logs = node.windlass(&["logs", "1"]).stdout();
    for line in ["attempt 1\n", "told\n", "attempt 2\n"] {
        assert!(logs.contains(line), "{logs}");
    }
    let audit = node.windlass(&["audit"]).stdout();
    for action in ["drain-node", "resume-node"] {
        assert!(audit.contains(action) && audit.contains("alpha"), "{audit}");
    }
}

#[test]
fn a_drain_continues_without_its_client_and_lists_remaining_tasks() {
    let mut node = Home::new().up();
    node.windlass(&["run", "-d", "--array", "1-2", "--", "sleep", "600"]);
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["counts"]["running"] == 2);
    let shown = node.windlass(&["node", "drain", "alpha", "--no-deadline", "-d", "--json"]);
    assert_eq!(shown.json()["state"], "draining");
    assert_eq!(shown.json()["drain"]["until_at"], serde_json::Value::Null);
    let status = node.windlass(&["node", "status"]).stdout();
    assert!(status.contains("waits without a deadline"), "{status}");
    assert!(status.contains("1/main[1]") && status.contains("1/main[2]"), "{status}");
    let ls = node.windlass(&["node", "ls"]).to_string();
    assert!(ls.contains("windlass: alpha is draining: drained by user:ann\n"), "{ls}");
    let cluster = node.windlass(&["cluster", "status"]).stdout();
    assert!(cluster.contains("leads, draining"), "{cluster}");

    // The deadline also expires while the daemon is down, so set a new one first.
    let args = ["node", "drain", "alpha", "--deadline", "1s", "-d"];
    assert!(node.windlass(&args).0.status.success());
    node.signal(rustix::process::Signal::INT);
    node.ended();
    let node = node.into_home().up();
    node.until(&["node", "ls", "--json"], |nodes| nodes["nodes"][0]["state"] == "drained");
    let cluster = node.windlass(&["cluster", "status"]).stdout();
    assert!(cluster.contains("leads, drained"), "{cluster}");
    node.until(&["ps", "--json"], |runs| runs["runs"][0]["counts"]["queued"] == 2);
    let events = node.windlass(&["events", "--kind", "node_draining,node_drained"]).stdout();
    assert!(events.contains("node_drained"), "{events}");
    node.windlass(&["cancel", "1"]);
}

#[test]
fn a_degraded_node_is_not_said_to_take_work_when_it_is_resumed() {
    let node = Home::new().up_with(&["--health-command", "false"]);
    node.until(&["node", "ls", "--json"], |nodes| nodes["nodes"][0]["state"] == "degraded");
    let said = node.windlass(&["node", "resume", "alpha"]).stdout();
    assert!(said.starts_with("alpha was not drained, but it is degraded: its health"), "{said}");

    node.windlass(&["node", "drain", "alpha"]);
    let said = node.windlass(&["node", "resume", "alpha"]).stdout();
    assert!(
        said.starts_with("alpha is no longer drained, but it is degraded: its health"),
        "{said}"
    );
}

#[test]
fn errors_about_nodes_suggest_alternatives() {
    let node = Home::new().up();
    check!(node, ["node", "drain", "omega"], @r"
    exit code: 1
    --- stderr ---
    error: cannot drain `omega`: there is no node `omega`
    hint: `windlass node ls` lists all nodes
    ");
    check!(node, ["node", "resume", "alpha"], @r"
    exit code: 0
    --- stdout ---
    alpha was not drained
    ");
    check!(node, ["node", "drain", "alpha", "--deadline", "400d"], @r"
    exit code: 1
    --- stderr ---
    error: cannot drain `alpha`: wait_ms: must be at most 366 days
    hint: omit it to let running tasks finish
    ");
    check!(node, ["node", "rm", "alpha"], @r"
    exit code: 1
    --- stderr ---
    error: cannot remove `alpha`: node `alpha` cannot be removed: it is connected, so it is alive
    hint: `windlass node drain alpha`, then stop it with `windlass down` there
    ");
    check!(node, ["node", "rm", "alpha", "--force", "-y"], @r"
    exit code: 1
    --- stderr ---
    error: cannot remove `alpha`: node `alpha` cannot be removed: it is connected, so it is alive
    hint: `windlass node drain alpha`, then stop it with `windlass down` there
    ");
    check!(node, ["node", "rm", "alpha", "--force"], @r"
    exit code: 2
    --- stderr ---
    error: cannot ask for confirmation without a terminal
    hint: use `-y` to disconnect the node or, if it is not connected, to confirm that its machine is off
    ");
}

#[test]
fn a_drained_gpu_is_shown_and_explained() {
    let node = Home::new().up_with(&["--resource", "gpu=2"]);
    let drain = node.windlass(&["node", "drain", "alpha", "--gpu", "0", "--reason", "fan"]);
    assert_eq!(drain.stdout(), "GPU 0 of alpha is drained\n");
    let one = node.windlass(&["run", "--gpus", "1", "--", "printenv", "CUDA_VISIBLE_DEVICES"]);
    assert_eq!(one.stdout(), "1\n", "{one}");

    node.windlass(&["run", "-d", "--gpus", "2", "--", "true"]);
    for shown in [["why", "2"], ["node", "ls"]].map(|words| node.windlass(&words).to_string()) {
        let shown = Vec::from_iter(shown.split_whitespace()).join(" ");
        assert!(shown.contains("GPU 0 is drained by user:ann: fan"), "{shown}");
    }
    let unknown = node.windlass(&["node", "drain", "alpha", "--gpu", "2"]).to_string();
    assert!(unknown.contains("has no GPU 2; it has 0, 1"), "{unknown}");

    node.windlass(&["node", "resume", "alpha", "--gpu", "0"]);
    assert!(node.windlass(&["wait", "2"]).0.status.success());
}
