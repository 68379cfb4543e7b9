//! Work on the server that needs it: aimed jobs, patches on drained nodes, planned drains and drained GPUs.

use serde_json::json;
use testkit::{text, until};

use crate::harness::{Harness, Node};

const RESTART: &str = r#"
name: restart
params: {mode: soft}
tasks:
  - each_node: true
    nodes: {names: [a, b]}
    cwd: /
    command: [sh, -c, "echo $PARAM_MODE on $WINDLASS_NODE_NAME"]
"#;

/// The exit code, the sorted lines of stdout, and stderr.
fn ask(harness: &Harness, at: &Node, line: &str) -> (i32, String, String) {
    let ended = harness.ask(at, &Vec::from_iter(line.split(' ')));
    let shown = text(&ended.stdout);
    let mut lines = Vec::from_iter(shown.lines());
    lines.sort_unstable();
    (ended.status.code().unwrap(), lines.join(", "), text(&ended.stderr))
}

/// The nodes `a`, `b` and `c`, with the job `restart`.
fn cluster(harness: &Harness) -> [Node; 3] {
    let a = harness.start_first("a");
    let [b, c] = ["b", "c"].map(|name| harness.join(name, &a, "worker"));
    until("all are ready", || ask(harness, &a, "node ls").1.matches(" ready ").count() == 3);

    let file = harness.path("restart.yaml");
    std::fs::write(&file, RESTART).unwrap();
    harness.json(&a, &["apply", file.to_str().unwrap()]).unwrap();
    [a, b, c]
}

#[test]
fn a_registered_job_is_aimed_within_its_nodes_and_a_rerun_stays_there() {
    let harness = Harness::new();
    let [a, _b, _c] = cluster(&harness);
    assert_eq!(ask(&harness, &a, "run restart --on b").1, "soft on b");
    assert_eq!(ask(&harness, &a, "rerun 1 --wait --latest --param mode=hard").1, "hard on b");

    for (node, why) in [("c", "it names only `a`, `b`"), ("d", "there is no worker `d`")] {
        let (code, _, said) = ask(&harness, &a, &format!("run restart --on {node}"));
        assert!(code != 0 && said.contains(why), "{said}");
    }

    // The same key with other nodes is another request.
    assert_eq!(ask(&harness, &a, "run restart --on a --idempotency-key k").0, 0);
    assert_ne!(ask(&harness, &a, "run restart --on b --idempotency-key k").0, 0);

    let mut with_setting = harness.command_for(&a, &["run", "restart"]);
    let refused = with_setting.env("WINDLASS_RUN_ON", "b").output().unwrap();
    assert!(text(&refused.stderr).contains("does not aim a job"), "{refused:?}");
    for (query, body) in [("", json!({ "nodes": [] })), ("?nodes=a", json!({}))] {
        let answer = a.call("POST", &format!("/v1/jobs/restart/runs{query}"), Some(body), &[]);
        assert!(answer.status().is_client_error(), "{query}: {answer:?}");
    }

    let started = a.rest("POST", "/v1/jobs/restart/runs", Some(json!({ "nodes": ["a"] })));
    let run = &started["run"];
    assert_eq!(ask(&harness, &a, &format!("wait {run}")).0, 0);
    assert_eq!(ask(&harness, &a, &format!("logs {run} --raw")).1, "soft on a");
}

#[test]
fn a_run_that_skips_the_node_of_a_failure_is_no_recovery() {
    let harness = Harness::new();
    let [a, _b, _c] = cluster(&harness);
    let file = harness.path("check.yaml");
    let check = "{name: check, tasks: [{each_node: {allow_absent: true, wait: 1s}, cwd: /,
        script: 'test $WINDLASS_NODE_NAME != b'}]}";
    std::fs::write(&file, check).unwrap();
    harness.json(&a, &["apply", file.to_str().unwrap()]).unwrap();
    let is_failing = || {
        let metrics = a.call("GET", "/metrics", None, &[]).body_mut().read_to_string().unwrap();
        metrics.contains("windlass_job_consecutive_failures{name=\"check\"} 1")
    };

    assert_eq!(ask(&harness, &a, "run check").0, 1);
    harness.json(&a, &["node", "drain", "b"]).unwrap();
    assert_eq!(ask(&harness, &a, "run check").0, 0);
    assert!(is_failing());

    std::fs::write(&file, check.replace("!= b", "!= none")).unwrap();
    harness.json(&a, &["apply", file.to_str().unwrap()]).unwrap();
    harness.json(&a, &["node", "resume", "b"]).unwrap();
    assert_eq!(ask(&harness, &a, "run check").0, 0);
    assert!(!is_failing());
}

#[test]
fn a_job_that_an_aimed_run_starts_stays_on_its_nodes() {
    let harness = Harness::new();
    let [a, _b, _c] = cluster(&harness);
    let file = harness.path("patch.yaml");
    let patch = "{name: patch, on: {succeeded: {job: restart}}, tasks: [{each_node: true, cwd: /, command: ['true']}]}";
    std::fs::write(&file, patch).unwrap();
    harness.json(&a, &["apply", file.to_str().unwrap()]).unwrap();

    assert_eq!(ask(&harness, &a, "run patch --on b --on c").0, 0);
    until("the restart has ended", || ask(&harness, &a, "wait 2").0 == 0);
    assert_eq!(ask(&harness, &a, "logs 2 --raw").1, "soft on b");
}

#[test]
fn only_an_operator_runs_a_patch_on_a_drained_node() {
    let harness = Harness::new();
    let [a, _b, _c] = cluster(&harness);
    harness.json(&a, &["node", "drain", "b"]).unwrap();
    let patch = "run --on b --allow-drained --cwd / -- echo patched";
    assert_eq!(ask(&harness, &a, patch).1, "patched");
    assert_eq!(ask(&harness, &a, "run restart --on b --allow-drained").1, "soft on b");
    let (code, _, said) = ask(&harness, &a, "run --allow-drained -- true");
    assert!(code != 0 && said.contains("names its nodes"), "{said}");

    let mut with_default_user =
        harness.command_for(&a, &["token", "create", "bob", "--role=submitter", "--job=restart"]);
    let created = with_default_user.env("WINDLASS_TOKEN_CREATE_RUN_AS", "nobody").output().unwrap();
    assert!(created.status.success(), "{}", text(&created.stderr));

    let token = harness.path("ann");
    let create = "token create ann --role submitter --job restart";
    std::fs::write(&token, ask(&harness, &a, create).1).unwrap();
    let as_ann = |line: &str| {
        let mut command = harness.command_for(&a, &Vec::from_iter(line.split(' ')));
        command.env("WINDLASS_TOKEN_FILE", &token).env_remove("WINDLASS_TOKEN").output().unwrap()
    };
    assert_eq!(text(&as_ann("run restart --on a").stdout), "soft on a\n");
    let said = text(&as_ann("run restart --on b --allow-drained").stderr);
    assert!(said.contains("run a job on a drained node"), "{said}");

    let create = "token create cy --role submitter --run-as=@node";
    std::fs::write(&token, ask(&harness, &a, create).1).unwrap();
    let said = text(&as_ann(patch).stderr);
    assert!(said.contains("run a job on a drained node"), "{said}");
}

#[test]
fn a_planned_drain_is_explained_and_canceled_or_begins() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let planned = ask(&harness, &a, "node drain a --at 2h --reason kernel");
    assert!(planned.1.starts_with("a will be drained at "), "{planned:?}");
    assert_eq!(ask(&harness, &a, "run --timeout 1h --cwd / -- echo short").1, "short");

    let running = ask(&harness, &a, "run -d --timeout 1h --cwd / -- sleep 600").1;
    until("it runs", || ask(&harness, &a, &format!("status {running}")).1.contains("running"));
    assert_eq!(ask(&harness, &a, &format!("timeout 90m {running}")).2, "");
    let warned = ask(&harness, &a, &format!("timeout 3h {running}")).2;
    assert!(warned.contains("the drain of node a begins before the new timeout"), "{warned}");
    assert_eq!(ask(&harness, &a, &format!("cancel {running}")).0, 0);

    let long = ask(&harness, &a, "run -d --timeout 3h --cwd / -- true").1;
    let why = ask(&harness, &a, &format!("why {long}")).1;
    assert!(why.contains("this one may run for 3h") && why.contains(": kernel"), "{why}");
    let resumed = ask(&harness, &a, "node resume a").1;
    assert!(
        resumed.starts_with("the drain of a at ") && resumed.ends_with("canceled"),
        "{resumed}"
    );
    assert_eq!(ask(&harness, &a, &format!("wait {long}")).0, 0);

    let (code, _, said) = ask(&harness, &a, "node drain a --at 2020-01-01T00:00");
    assert!(code != 0 && said.contains("in the future"), "{said}");
    a.rest("POST", "/v1/nodes/a/plan-drain", Some(json!({ "delay_ms": 1_000 })));
    until("it is drained", || {
        harness
            .json(&a, &["node", "status", "a"])
            .is_some_and(|of| of["node"]["state"] == "drained")
    });
}
