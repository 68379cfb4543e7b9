//! What the commands and REST show of a graph while it runs, and approvals.

use serde_json::json;

use super::{GATE, reach, submit};
use crate::jobs::{apply, done, refused, write};
use crate::node::Home;
use crate::rest::client::Call;

const RELEASE: &str = "tasks:
- {name: build, script: until test -e go; do sleep 0.01; done}
- {name: deploy, needs: [build], approval: Really?, script: exit 0}";

#[test]
fn every_command_shows_all_tasks() {
    let node = Home::new().up();
    let job = format!(
        "tasks:
- {{name: fetch, script: 'echo got it; echo 42 > $WINDLASS_RESULT'}}
- {{name: lint, needs: [fetch], allow_failure: true, script: exit 1}}
- {{name: crunch, needs: [fetch], array: 1-2, script: '{GATE}'}}
- {{name: report, needs: [lint, crunch], script: exit 0}}"
    );
    submit(&node, &job);
    reach(&node, "fetch=succeeded lint=failed crunch=running report=waiting");
    node.until(&["ps", "--json"], |page| page["runs"][0]["counts"]["running"] == 2);
    check!(node, ["graph", "g"], @r"
    exit code: 0
    --- stdout ---
    run 1 (g)  running
    └─ fetch  succeeded
      ├─ lint  failed  may fail
      └─ crunch ×2  running
      └─ report  waiting  also needs lint
    ");
    check!(node, ["logs", "g"], @r"
    exit code: 0
    --- stdout ---
    [fetch] got it
    ");
    let contains = |args: &[&str], parts: &[&str]| {
        let shown = done(node.windlass(args)).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(parts.iter().all(|part| shown.contains(part)), "{shown}");
    };
    contains(&["ps"], &["FAILED", " 1 running: crunch"]);
    contains(&["why", "g/report"], &["it waits for `crunch` (running)"]);
    contains(
        &["status", "g"],
        &["1/lint failed", "1/crunch[2] running", "1/report waiting", " 42"],
    );
    contains(
        &["status", "g", "-n", "1"],
        &["crunch running 2 running", "report waiting 1 waiting"],
    );
    done(node.windlass(&["cancel", "g/crunch"]));
    reach(&node, "fetch=succeeded lint=failed crunch=canceled report=upstream_failed");
}

#[test]
fn a_task_starts_only_after_its_approval_which_is_audited() {
    let node = Home::new().up();
    submit(&node, RELEASE);
    refused(node.windlass(&["approve", "g/deploy"]), "deploy");
    write(&node, "go", "");
    reach(&node, "build=succeeded deploy=waiting");
    let node = node.crash().up();
    assert!(done(node.windlass(&["why", "g/deploy"])).contains("Really?"));
    assert_eq!(done(node.windlass(&["approve", "g", "--reason", "fine"])), "1/deploy: approved\n");
    done(node.windlass(&["wait", "g"]));
    let audit = done(node.windlass(&["audit"]));
    assert!(
        audit.lines().any(|line| line.contains("approve") && line.contains("1/deploy")),
        "{audit}"
    );
}

#[test]
fn an_approval_that_nobody_gives_ends_at_its_time_limit() {
    let job = |limit| {
        format!(
            "tasks:\n- {{name: ask, approval: true, timeout: {limit}}}\n- {{name: next, needs: [ask], script: exit 0}}"
        )
    };
    let node = super::check(&job("100ms"), 124, "ask=timed_out next=upstream_failed");
    assert!(done(node.windlass(&["why", "g/ask"])).contains("nobody approved it within 100ms"));
    submit(&node, &job("2h"));
    let why = done(node.windlass(&["why", "g/ask"]));
    assert!(why.contains("otherwise it ends as `timed_out` in "), "{why}");
}

#[test]
fn a_registered_graph_is_started_shown_and_approved_over_rest() {
    let node = Home::new().up();
    apply(&node, &format!("name: g\n{RELEASE}"));
    write(&node, "go", "");
    done(node.windlass(&["run", "--", "true"]));
    Call::post(&node, "/v1/jobs/g/runs", &json!({ "after": [{ "run": 1 }] })).answer().with(201);
    reach(&node, "build=succeeded deploy=waiting");
    let graph = Call::get(&node, "/v1/runs/2/graph").answer().with(200);
    assert_eq!(graph, node.windlass(&["graph", "2", "--format", "json"]).json());
    assert_eq!(graph["runs"][0]["after"], json!([{ "run": 1, "rule": "all_success" }]));
    assert_eq!(graph["runs"][0]["tasks"][1]["awaits_approval"], true);
    let approved = Call::post(&node, "/v1/runs/2/approve", &json!({})).answer().with(200);
    assert_eq!(approved, json!({ "run": 2, "task": "deploy" }));
    done(node.windlass(&["wait", "2"]));
}

#[test]
fn lines_of_independent_tasks_have_no_index() {
    let node = Home::new().up();
    let job = "tasks: [{name: a, script: echo hello}, {name: b, script: exit 0}]";
    assert_eq!(done(super::run(&node, job)), "[a] hello\n");
}
