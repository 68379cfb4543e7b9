//! Jobs, schedules, secrets and locks over REST.

use serde_json::{Value, json};

use super::{FAR, done};
use crate::node::{Home, Node};
use crate::rest::client::{Answer, Call};

fn post_yaml(node: &Node, query: &str, text: &str) -> Answer {
    let call = Call::new(node, "POST", format!("/v1/jobs{query}"));
    call.header("content-type", "application/yaml").body(text).answer()
}

#[test]
fn a_job_is_applied_started_paused_and_removed() {
    let node = Home::new().up();
    let get = |path: &str| Call::get(&node, path).answer().with(200);
    let post = |path: &str, body: Value| Call::post(&node, path, &body).answer();
    post("/v1/secrets/key", json!({ "value": "four" })).with(200);
    post("/v1/locks/db", json!({ "size": 2 })).with(200);
    let task = "{script: 'echo $PARAM_N ${#KEY}', secrets: [KEY=key], locks: [db=2]}";
    let job = format!("name: j\nparams: {{n: '0'}}\nschedule: {FAR}\ntasks: [{task}]");
    assert_eq!(post_yaml(&node, "?dry_run=true", &job).with(200)["jobs"][0]["changed"], true);
    assert_eq!(get("/v1/jobs")["jobs"], json!([]));
    assert_eq!(post_yaml(&node, "", &job).with(200)["jobs"][0]["version"], 1);
    post_yaml(&node, "?if_version=0", &job).with(409);

    let start = || {
        let call = Call::post(&node, "/v1/jobs/j/runs", &json!({ "params": { "n": 7 } }));
        call.header("idempotency-key", "k").answer().json()["run"].take()
    };
    assert_eq!([start(), start()], [1, 1]);
    done(node.windlass(&["wait", "1"]));
    assert_eq!(done(node.windlass(&["logs", "1"])), "7 4\n");

    post("/v1/schedules/j/pause", json!({ "reason": "later" })).with(200);
    assert_eq!(get("/v1/schedules/j")["schedules"][0]["paused"]["reason"], "later");
    post("/v1/schedules/j/resume", json!({})).with(200);
    assert_eq!(post("/v1/schedules/j/run", json!({})).with(200)["tick"]["run"], 2);
    assert_eq!(get("/v1/schedules/j/ticks")["ticks"][0]["trigger"], "manual");

    // What it shows can be applied again.
    assert_eq!(
        post("/v1/jobs", get("/v1/jobs/j")["definition"].take()).with(200)["jobs"][0]["changed"],
        false
    );
    post("/v1/jobs/j/remove", json!({})).with(200);
    Call::get(&node, "/v1/jobs/j").answer().with(404);
}

#[test]
fn faults_name_their_field_and_line() {
    let node = Home::new().up();
    let answer = post_yaml(&node, "", "name: j\nschedule: 61 * * * *\ntasks: [{command: [a]}]");
    let problem = answer.with(422).to_string();
    assert!(problem.contains("\"schedule\"") && problem.contains("line 2"), "{problem}");
}

#[test]
fn the_warnings_of_a_file_are_in_a_header() {
    let node = Home::new().up();
    let answer = post_yaml(&node, "", "name: j\ntasks: [{command: [sh, -c, \"a\\r\\nb\"]}]");
    assert!(answer.header("windlass-warning").starts_with("tasks[0].command: has CR LF"));
    answer.with(200);
}

#[test]
fn the_pages_of_a_ledger_have_each_range_of_a_pause_once() {
    let node = Home::new().up();
    let job = "name: j\nschedule: [{every: 1s}, {every: 2s}]\ntasks: [{command: ['true']}]";
    post_yaml(&node, "", job).with(200);
    done(node.windlass(&["schedule", "run", "j:1", "--force"]));
    done(node.windlass(&["schedule", "pause", "j"]));
    let paused = |ticks: &[Value]| ticks.iter().filter(|tick| tick["reason"] == "paused").count();
    let all = super::ledger(&node, "j", |ticks| paused(ticks) == 2);
    let (mut paged, mut query) = (Vec::new(), Some(String::new()));
    while let Some(cursor) = query {
        let path = format!("/v1/schedules/j/ticks?limit=1{cursor}");
        let page = Call::get(&node, &path).answer().with(200);
        paged.extend(page["ticks"].as_array().unwrap().iter().cloned());
        query = page["next_cursor"].as_str().map(|cursor| format!("&cursor={cursor}"));
    }
    let key = |tick: &Value| ["schedule", "at", "outcome"].map(|field| tick[field].clone());
    assert!(paged.iter().rev().map(key).eq(all.iter().map(key)), "{paged:#?}\n{all:#?}");
}
