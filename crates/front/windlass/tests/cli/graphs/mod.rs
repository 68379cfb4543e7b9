//! Graphs: rules, results, children, reruns, and what the commands show of them.

mod children;
mod commands;
mod reruns;
pub(crate) mod restores;
mod results;
mod rules;
#[path = "../../cluster/workflows.rs"]
mod workflows;

use crate::jobs::{done, write};
use crate::node::{CommandOutput, Home, Node, until};

/// A script that goes on once the test has written the file `go`.
const GATE: &str = "until test -e go; do sleep 0.01; done";

/// Runs the job of this file under the name `g`, to its end.
fn run(node: &Node, text: &str) -> CommandOutput {
    write(node, "g.yaml", text);
    node.windlass(&["run", "--file", "g.yaml", "--name", "g"])
}

/// Submits the job of this file under the name `g`.
fn submit(node: &Node, text: &str) {
    write(node, "g.yaml", text);
    done(node.windlass(&["run", "-d", "--file", "g.yaml", "--name", "g"]));
}

/// The tasks of a run, as `fetch=succeeded report=waiting`.
fn states(node: &Node, id: &str) -> String {
    let graph = node.windlass(&["graph", id, "--json"]).json();
    let word =
        |task: &serde_json::Value| format!("{}={}", task["name"], task["state"]).replace('"', "");
    graph["runs"][0]["tasks"].as_array().unwrap().iter().map(word).collect::<Vec<_>>().join(" ")
}

/// Waits until the tasks of `g` are in these states.
fn reach(node: &Node, wanted: &str) {
    until(|| (states(node, "g") == wanted).then_some(()));
}

/// Runs a job on a new node, and checks its exit code and the final states of its tasks.
#[track_caller]
fn check(text: &str, code: i32, expected: &str) -> Node {
    let node = Home::new().up();
    let shown = run(&node, text);
    assert_eq!(shown.0.status.code(), Some(code), "{shown}");
    assert_eq!(states(&node, "g"), expected, "{shown}");
    node
}

#[test]
fn the_examples_run() {
    let node = Home::new().up();
    for (name, line) in [
        ("pipeline", "[report] the squares are [1,4,9,16,25]\n"),
        ("release", "[deploy] deploying 1.4.2 to test\n"),
        ("children", "[report] found in step 3\n"),
    ] {
        let path =
            format!("{}/../../../docs/examples/graphs/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
        let shown = done(node.windlass(&["run", "--file", &path]));
        assert!(shown.contains(line), "{name}: {shown}");
    }
}

#[test]
fn in_workflows_each_task_runs_once_and_after_its_parents() {
    let node = Home::new().up();
    for seed in 1..=3 {
        let workflow =
            workflows::Workflow::new(seed, 150, &node.home().path().join(seed.to_string()));
        done(run(&node, &workflow.job));
        workflow.check_marks();
    }
}

#[test]
fn a_job_larger_than_a_journal_entry_survives_a_restart() {
    let node = Home::new().up();
    let padding = "x".repeat(500);
    let link = |at: usize| {
        format!("- {{name: t{at}, needs: [t{}], command: [echo, {padding}]}}\n", at - 1)
    };
    let links: String = (1..20_000).map(link).collect();
    submit(&node, &format!("tasks:\n- {{name: t0, approval: true}}\n{links}"));
    let node = node.crash().up();
    assert_eq!(node.windlass(&["ps", "--json"]).json()["runs"][0]["counts"]["waiting"], 20_000);
    done(node.windlass(&["cancel", "g/t2"]));
    done(node.windlass(&["approve", "g"]));
    assert!(!node.windlass(&["wait", "g"]).0.status.success());
    assert!(
        states(&node, "g").starts_with("t0=succeeded t1=succeeded t2=canceled t3=upstream_failed")
    );
}

#[test]
fn a_large_file_is_checked_before_it_is_submitted() {
    let node = Home::new().up();
    let task = |at| format!("- {{name: t{at}, command: [echo]}}\n");
    let tasks: String = (0..=5_000).map(task).collect();
    // No node would find this fault, since a flag replaces the name.
    write(&node, "g.yaml", &format!("name: a b\ntasks:\n{tasks}"));

    let run = ["run", "--file", "g.yaml", "--name", "g"];
    for flags in [&[][..], &["--detach"], &["--node", "no address"]] {
        let shown = node.windlass(&[&run[..], flags].concat());
        assert_eq!(shown.0.status.code(), Some(2), "{shown}");
        assert!(shown.to_string().contains("g.yaml:1:7: name: `a b` is not a name"), "{shown}");
    }
    assert_eq!(node.windlass(&["ps", "--all", "--json"]).json()["runs"], serde_json::json!([]));
}
