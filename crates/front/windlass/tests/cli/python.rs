//! Runs the Python client from docs/examples against a real node.

use std::process::{Command, Output};

use testkit::needs::python;

use crate::node::{Home, Node};

const CLIENT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/examples/python/windlass.py");

fn client(node: &Node, args: &[&str]) -> Output {
    let token = node.home().path().join("data/token");
    let mut command = Command::new(python("client"));
    command.arg(CLIENT).args(["--address", node.api(), "--token-file"]).arg(token).args(args);
    command.output().unwrap()
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[test]
fn the_python_client_runs_a_job_and_resumes_events() {
    let node = Home::new().up();
    let ran = client(&node, &["run", "--", "sh", "-c", "echo hello; echo oh >&2; exit 3"]);
    assert_eq!(ran.status.code(), Some(3), "{}", text(&ran.stderr));
    assert_eq!(text(&ran.stdout), "hello\n");
    assert_eq!(text(&ran.stderr), "oh\nrun 1: failed: exit code 3\n");

    let printed = client(&node, &["events"]);
    assert_eq!(printed.status.code(), Some(0), "{}", text(&printed.stderr));
    let ended = "run_ended\t1\tfailed\tfailed: exit code 3";
    assert!(text(&printed.stdout).lines().any(|line| line == ended), "{}", text(&printed.stdout));
    let after = text(&printed.stderr).trim_end().rsplit(' ').next().unwrap();
    let ran = client(&node, &["run", "true"]);
    assert_eq!(ran.status.code(), Some(0), "{}", text(&ran.stderr));
    let printed = client(&node, &["events", "--after", after]);
    let runs = text(&printed.stdout).lines().filter(|line| line.starts_with("run_ended"));
    assert_eq!(runs.collect::<Vec<_>>(), ["run_ended\t2\tsucceeded\tsucceeded"]);

    let ahead = client(&node, &["events", "--after", "999999999"]);
    assert_eq!(ahead.status.code(), Some(125));
    let refused = "INVALID_ARGUMENT: after: index 999999999 does not exist yet";
    assert!(text(&ahead.stderr).starts_with(refused), "{}", text(&ahead.stderr));
}
