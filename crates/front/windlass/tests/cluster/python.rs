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
    let token = harness
        .ask(&a, &["token", "create", "ann", "--role", "submitter", "--run-as=@node"])
        .stdout;
    let mut python = python(&harness, entry.api(), "through_loss.py");
    python.env("WINDLASS_TOKEN", testkit::text(&token).trim());
    let shown = shown_around(python, || {
        doomed.kill();
        harness.json(&a, &["node", "resume", "entry"]).unwrap();
    });
    assert_eq!(shown, "running\nNodeLost entry entry\n");
}

#[test]
fn executors_work_on_nodes_that_share_no_directory() {
    testkit::needs::root();
    let uv = testkit::needs::fetched("python/uv/bin/uv");
    let harness = Harness::new();
    let local = harness.path("local");
    std::fs::create_dir(&local).unwrap();

    let health = format!("test ! -e {}/broken", local.display());
    let start = |name: &'static str, words: &[&str]| {
        let wrapper =
            ["unshare", "--mount", "sh", "-c", "mount -t tmpfs none local && exec \"$@\"", "sh"];
        let mut command = testkit::wrap(&wrapper, &harness.windlass());
        command.args(words).args(["--name", name, "--cpus", "2", "--api", "127.0.0.1:0"]);
        command.args(["--health-command", &health, "--health-interval", "10s"]);
        harness.start_command(command, name)
    };
    let a = start("a", &["up", "--peer", "127.0.0.1:0"]);
    let token = harness.token(&a, &["--roles", "worker"]);
    let _b = start("b", &["join", a.ready["peer"].as_str().unwrap(), "--token", &token]);

    let mut python = python(&harness, a.api(), "nodes_apart.py");
    let output = python.env("LOCAL", local).env("UV", uv).output().unwrap();
    assert!(output.status.success(), "{}", testkit::text(&output.stdout));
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
