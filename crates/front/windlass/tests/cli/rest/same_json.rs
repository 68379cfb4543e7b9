//! REST makes its JSON from a job, and the command line from the message in which a node sends it.

use serde_json::{Value, json};

use super::client::Call;
use crate::jobs::{done, write};
use crate::node::{Home, Node};
use crate::secrets::SECRET;

fn job(priority: u32) -> Value {
    let first =
        json!({ "name": "a", "command": ["true"], "cwd": "/", "secrets": { "KEY": SECRET } });
    let second = json!({
        "name": "b", "command": ["true"], "cwd": "/", "needs": ["a"], "rule": "all_done",
        "priority": priority,
    });
    json!({ "name": "j", "tasks": [first, second] })
}

fn post(node: &Node, path: &str, body: &Value) -> Value {
    let answer = Call::post(node, path, body).answer();
    assert!(answer.status < 300, "{}", answer.json());
    answer.json()
}

#[test]
fn rest_and_the_command_line_show_the_same_job_without_its_secrets() {
    let node = &Home::new().up();
    let get = |path: &str| Call::get(node, path).answer().with(200);
    let shown = |args: &[&str]| node.windlass(&[args, &["--json"]].concat()).json();
    let hidden = json!({ "KEY": null });
    post(node, "/v1/jobs", &job(50));
    post(node, "/v1/jobs/j/runs", &json!({}));
    done(node.windlass(&["wait", "1"]));

    let (run, status) = (get("/v1/runs/1"), shown(&["status", "1"]));
    assert_eq!(run["job"]["tasks"][0]["secrets"], hidden);
    assert_eq!(run["source"]["version"], 1);
    for (member, value) in run.as_object().unwrap() {
        assert_eq!(*value, status[member], "{member}");
    }
    let tasks = get("/v1/runs/1/tasks");
    let first =
        json!({ "elements": 1, "counts": { "succeeded": 1 }, "task": run["job"]["tasks"][0] });
    assert_eq!(tasks["tasks"][0], first);
    assert_eq!(get("/v1/runs/1/tasks/a/elements/0"), status["elements"][0]);
    assert_eq!(get("/v1/runs/1/graph"), shown(&["graph", "1"]));

    let registered = get("/v1/jobs/j");
    assert_eq!(registered["definition"]["tasks"][0]["secrets"], hidden);
    assert_eq!(registered, shown(&["job", "show", "j"]));

    // The diff of a new job has all of its lines.
    let mut new = job(50);
    new["name"] = "new".into();
    for (job, line) in [(job(60), "priority: 60"), (new, "KEY")] {
        write(node, "job.json", &job.to_string());
        let plan = post(node, "/v1/jobs?dry_run=true", &job);
        let diff = plan["jobs"][0]["diff"].as_str().unwrap();
        assert!(diff.contains(line) && !diff.contains(SECRET), "{diff}");
        assert_eq!(plan, shown(&["plan", "job.json", "--owner", "api"]));
    }
}
