//! The package in `clients/python` while its node fails.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use testkit::until;

use crate::harness::Harness;

const PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../clients/python");

#[test]
fn output_and_futures_go_on_at_another_node_when_the_leader_is_killed() {
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    // Only nodes that serve other machines tell clients their addresses.
    let listens = ["--peer", "127.0.0.1:0", "--api", "0.0.0.0:0", "--api-name", "127.0.0.1"];
    let a = harness.start("a", &[&["up"], &listens[..]].concat());
    let [b, c] = ["b", "c"].map(|name| {
        let (peer, token) = (a.ready["peer"].as_str().unwrap(), harness.token(&a, &[]));
        harness.start(name, &[&["join", peer, "--token", &token], &listens[..]].concat())
    });
    let (leader, mut nodes) = (harness.leader(&a, 3), [a, b, c]);
    nodes.sort_by_key(|node| node.name != leader);
    until("all addresses are known", || {
        let cluster = harness.json(&nodes[0], &["cluster", "status"])?;
        cluster["members"]
            .as_array()?
            .iter()
            .all(|one| one["api_address"].is_string())
            .then_some(())
    });

    let api = nodes[0].api().replace("0.0.0.0", "127.0.0.1");
    let mut python = python(&harness, &api, "through_failure.py");
    python.arg(nodes[1].name);
    assert_eq!(
        shown_around(python, || {
            nodes[0].kill();
            std::fs::write(harness.path("go"), "").unwrap();
        }),
        "before\nafter\n[0, 1, 4, 9] 25\n(0, 1, 4) in 1 process by the calls 0 1 2\n"
    );
}

#[test]
fn the_call_of_a_lost_warm_worker_fails_or_is_repeated_and_the_others_go_on() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let [entry, mut doomed] = ["entry", "doomed"].map(|name| harness.join(name, &a, "worker"));
    for name in ["a", "entry"] {
        until("it is drained", || harness.json(&a, &["node", "drain", name]));
    }
    let token = harness.ask(&a, &["token", "create", "ann", "--role", "submitter"]).stdout;
    let mut python = python(&harness, entry.api(), "through_loss.py");
    python.env("WINDLASS_TOKEN", testkit::text(&token).trim());
    let shown = shown_around(python, || {
        doomed.kill();
        harness.json(&a, &["node", "resume", "entry"]).unwrap();
    });
    assert_eq!(shown, "running\nNodeLost entry entry\n");
}

fn python(harness: &Harness, api: &str, script: &str) -> Command {
    let mut python =
        testkit::command(testkit::needs::python("package").as_ref(), &harness.path(""));
    python.env("PYTHONPATH", format!("{PACKAGE}/src")).env("PYTHONDONTWRITEBYTECODE", "1");
    python.env("WINDLASS_NODE", api).arg(format!("{PACKAGE}/tests/{script}"));
    python
}

/// All that it prints. `failure` happens after the first line.
fn shown_around(mut python: Command, failure: impl FnOnce()) -> String {
    let mut python = python.stdout(Stdio::piped()).spawn().unwrap();
    let (mut stdout, mut shown) = (BufReader::new(python.stdout.take().unwrap()), String::new());
    stdout.read_line(&mut shown).unwrap();
    failure();
    stdout.read_to_string(&mut shown).unwrap();
    assert!(python.wait().unwrap().success());
    shown
}
