//! Signals on request, and requeueing.

use serde_json::json;

use crate::jobs::{done, line, read, refused, write};
use crate::node::{Home, Node, until};
use crate::rest::client::Call;

/// A shell and its child, which note the signals that they get.
const LISTENERS: &str = r#"listen() { trap "echo $1 USR1 >> got" USR1; trap "echo $1 USR2 >> got" USR2; touch $1; }
    (listen child; while :; do sleep 0.05; done) & listen main; while :; do wait; done"#;

fn listening(flags: &[&str]) -> Node {
    let node = Home::new().up();
    done(node.windlass(&[&["run", "-d"], flags, &["--", "sh", "-c", LISTENERS]].concat()));
    until(|| ["main", "child"].iter().all(|file| node.home().path().join(file).exists()));
    node
}

fn got(node: &Node, count: usize) -> Vec<String> {
    let mut lines = until(|| {
        Some(Vec::from_iter(read(node, "got").lines().map(str::to_owned)))
            .filter(|all| all.len() >= count)
    });
    lines.sort();
    lines
}

#[test]
fn a_signal_reaches_the_main_process_or_all_and_is_audited() {
    let node = listening(&["--output", "out"]);
    assert_eq!(done(line(&node, "signal 1 usr1 --to main")), "run 1: 1 signaled\n");
    got(&node, 1);
    let answer =
        Call::post(&node, "/v1/runs/1/signal", &json!({ "signal": 12 })).answer().with(200);
    let owners = json!([{ "run": 1, "owner": "ann" }]);
    assert_eq!(answer, json!({ "run": 1, "signaled": 1, "other_owners": owners }));
    assert_eq!(got(&node, 3), ["child USR2", "main USR1", "main USR2"]);
    assert!(done(line(&node, "audit")).contains("1/main with 10 (SIGUSR1)"));
    refused(line(&node, "signal 1 USR3"), "a signal such as");
    done(line(&node, "run -d --hold -- true"));
    refused(line(&node, "signal 2 HUP"), "nothing of `2` is running");
}

#[test]
fn a_warning_can_be_for_the_main_process_alone() {
    let node = Home::new().up();
    // It is due a second after the start, and ends the main process if that has no trap by then.
    let script = "(trap 'touch wrong' USR1; while test -e $0; do sleep 0.05; done) & wait";
    let flags = [
        "run",
        "--timeout",
        "1001s",
        "--warn",
        "USR1:1000s",
        "--warn-to",
        "main",
        "--grace",
        "100ms",
    ];
    let ran = node.windlass(&[&flags[..], &["--", "sh", "-c", script, "."]].concat());
    assert_eq!(ran.0.status.code(), Some(138), "{ran}");
    assert!(!node.home().path().join("wrong").exists());
}

#[test]
fn a_requeued_element_runs_again_whatever_its_exit_code_and_keeps_its_retries() {
    let node = Home::new().up();
    let script = "trap 'exit 0' TERM; echo $WINDLASS_INDEX.$WINDLASS_ATTEMPT >> got; until test -e go; do sleep 0.05; done";
    done(node.windlass(&[
        "run",
        "-d",
        "--array",
        "1-2",
        "--cpus",
        "0.5",
        "--losses-max",
        "0",
        "--",
        "sh",
        "-c",
        script,
    ]));
    got(&node, 2);
    assert_eq!(
        line(&node, "requeue 1[2] --reason slow --json").json(),
        json!({ "run": 1, "requeued": 1 })
    );
    got(&node, 3);
    Call::post(&node, "/v1/runs/1/requeue", &json!({ "select": "main[2]" })).answer().with(200);
    assert_eq!(got(&node, 4), ["1.1", "2.1", "2.2", "2.3"]);
    write(&node, "go", "");
    done(line(&node, "wait 1"));
    let first = &line(&node, "status 1[2] --json").json()["elements"][0]["attempts"][0];
    assert_eq!(
        (&first["outcome"]["stopped"], &first["because"]["reason"]),
        (&json!("requeue"), &json!("slow")),
        "{first}"
    );
    refused(line(&node, "requeue 1"), "has ended");
}

#[test]
fn what_must_not_run_twice_is_not_requeued() {
    let node = listening(&["--at-most-once"]);
    refused(line(&node, "requeue 1"), "must not run twice");
}
