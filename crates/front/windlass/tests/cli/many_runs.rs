//! Commands on many runs: they share commits, and answer for each id.

use proto::api::windlass_client::WindlassClient;
use proto::api::{HoldRunsRequest, RequeueElementsRequest};
use serde_json::{Value, json};
use tonic::Code;

use crate::grpc::connected;
use crate::jobs::{done, line, refused, write};
use crate::node::{CommandOutput, Home, Node};
use crate::rest::client::Call;

pub(crate) const RUNS: usize = 200;

/// Submits held runs, and returns their numbers as words.
pub(crate) fn submit_held(node: &Node, count: usize) -> String {
    let job = json!({ "name": "held", "hold": true, "tasks": [{ "command": ["true"] }] });
    let submit = |_| {
        let call = Call::post(node, "/v1/runs", &job).header("content-type", "application/yaml");
        call.answer().with(201)["run"].to_string()
    };
    Vec::from_iter((0..count).map(submit)).join(" ")
}

/// Checks that `work`, which has [`RUNS`] commands, needs far fewer entries of the journal.
#[track_caller]
pub(crate) fn with_shared_commits<T>(node: &Node, work: impl FnOnce() -> T) -> T {
    let entries = || {
        let metrics = testkit::text(&Call::get(node, "/metrics").answer().body);
        let count =
            metrics.lines().find_map(|line| line.strip_prefix("windlass_batch_commands_count "));
        count.unwrap().parse::<usize>().unwrap()
    };
    let before = entries();
    let result = work();
    let entries = entries() - before;
    assert!(entries < RUNS / 2, "{entries} entries for {RUNS} commands");
    result
}

fn audited(node: &Node, action: &str) -> usize {
    let audit = node.windlass(&["audit", "--json", "--limit", "1000", "--action", action]).json();
    audit["changes"].as_array().unwrap().len()
}

fn ids_of(refused: &Value) -> Vec<&str> {
    refused.as_array().unwrap().iter().map(|one| one["id"].as_str().unwrap()).collect()
}

#[test]
fn each_verb_shares_commits_and_answers_in_the_order_of_the_ids() {
    let node = Home::new().up();
    let ids = submit_held(&node, RUNS);
    // Nothing starts, and so nothing ends, once the runs are released.
    done(line(&node, "node drain alpha --no-deadline -d"));
    for (verb, answer) in [
        ("priority 7", "the priority is 7"),
        ("timeout 1h", "the timeout is 1h 0m"),
        ("keep", "kept for good"),
        ("release", "released"),
        ("hold", "held, 1 waiting"),
        ("cancel", "1 canceled before it started"),
    ] {
        let shown = with_shared_commits(&node, || done(line(&node, &format!("{verb} {ids}"))));
        assert_eq!(shown, String::from_iter(ids.split(' ').map(|id| format!("{id}: {answer}\n"))));
    }
    assert_eq!(audited(&node, "cancel"), RUNS);
}

#[test]
fn signals_share_commits_and_several_runs_are_requeued() {
    let node = Home::new().up();
    for run in ["1", "2"] {
        done(line(&node, "run -d -- sleep 600"));
        node.until(&["status", "--json", run], |status| status["run"]["state"] == "running");
    }
    let ids = "2 1 ".repeat(RUNS / 2);
    let shown = with_shared_commits(&node, || done(line(&node, &format!("signal {ids} CONT"))));
    assert_eq!(shown, "run 2: 1 signaled\nrun 1: 1 signaled\n".repeat(RUNS / 2));

    let answer = line(&node, "signal --json 9 2 1 CONT");
    assert_eq!(answer.0.status.code(), Some(1));
    let answer: Value = serde_json::from_str(&answer.stdout()).unwrap();
    assert_eq!((&answer["run"], &answer["signaled"]), (&json!(2), &json!(2)));
    assert_eq!(answer["runs"], json!([{ "run": 2, "signaled": 1 }, { "run": 1, "signaled": 1 }]));
    assert_eq!(ids_of(&answer["refused"]), ["9"]);

    assert_eq!(done(line(&node, "requeue 2 1")), "run 2: 1 requeued\nrun 1: 1 requeued\n");
}

#[test]
fn a_refused_id_is_reported_beside_the_answers_of_the_others() {
    let node = Home::new().up();
    let bob = done(line(&node, "token create bob --role submitter --run-as @node"));
    let as_bob = |words: &str| {
        let mut command = node.command(&Vec::from_iter(words.split(' ')));
        CommandOutput(command.env("WINDLASS_TOKEN", bob.trim()).output().unwrap())
    };
    done(line(&node, "run -d --hold -- true"));
    for _ in 2..=4 {
        done(as_bob("run -d --hold -- true"));
    }
    done(as_bob("cancel 3"));

    let shown = as_bob("priority 9 1 2 3 99 4");
    assert_eq!(shown.0.status.code(), Some(1));
    assert_eq!(shown.stdout(), "2: the priority is 9\n4: the priority is 9\n");
    let stderr = testkit::text(&shown.0.stderr);
    let errors = Vec::from_iter(stderr.lines().filter(|line| line.starts_with("error: ")));
    let expected = [("1", "another user's run"), ("3", "has ended"), ("99", "there is no run 99")];
    assert_eq!(errors.len(), expected.len(), "{stderr}");
    for (error, (id, why)) in errors.iter().zip(expected) {
        assert!(error.contains(&format!("priority of `{id}`")) && error.contains(why), "{stderr}");
    }
    assert!(stderr.ends_with("hint: `windlass ps --all` lists all runs\n"), "{stderr}");
    assert_eq!(line(&node, "status --json 1").json()["job"]["tasks"][0]["priority"], 50);
}

#[test]
fn several_tasks_are_approved_at_once() {
    let node = Home::new().up();
    write(&node, "ask.yaml", "tasks: [{name: ask, approval: really}]");
    for run in ["1", "2"] {
        done(line(&node, "run -d --file ask.yaml"));
        node.until(&["status", "--json", run], |status| {
            status["run"]["awaiting_approval"] == json!(["ask"])
        });
    }
    let shown = line(&node, "approve 2/ask 1/other 1");
    assert_eq!(shown.stdout(), "2/ask: approved\n1/ask: approved\n");
    refused(shown, "cannot approve `1/other`");
    done(line(&node, "wait 1 2"));
}

#[test]
fn rest_takes_a_list_in_place_of_the_run() {
    let node = Home::new().up();
    submit_held(&node, 2);
    let post = |path: &str, body| Call::post(&node, path, &body).answer();

    // More than the node changes at once.
    let ids = [vec!["2"; 1_500], vec!["9", "1"]].concat();
    let answer = post("/v1/runs/-/hold", json!({ "ids": ids, "actor": "user:eve" })).with(200);
    let held = answer["held"].as_array().unwrap();
    assert_eq!((held.len(), &held[1_500]["run"]), (1_501, &json!(1)));
    assert_eq!(answer["other_owners"].as_array().unwrap().len(), 2);
    let unknown = json!({ "id": "9", "problem": "not-found", "detail": "there is no run 9",
        "hint": "`windlass ps --all` lists all runs", "is_temporary": false });
    assert_eq!(answer["refused"], json!([unknown]));

    for (verb, mut body) in [
        ("cancel", json!({})),
        ("release", json!({})),
        ("keep", json!({})),
        ("requeue", json!({})),
        ("approve", json!({})),
        ("signal", json!({ "signal": 18 })),
        ("priority", json!({ "priority": 1 })),
        ("timeout", json!({ "timeout_ms": 1 })),
    ] {
        body["ids"] = json!(["8", "9"]);
        let answer = post(&format!("/v1/runs/-/{verb}"), body).with(200);
        assert_eq!(ids_of(&answer["refused"]), ["8", "9"], "{verb}");
    }

    for (path, body, why) in [
        ("/v1/runs/1/cancel", json!({ "ids": ["2"] }), "needs `-` in the path"),
        ("/v1/runs/-/cancel", json!({ "ids": ["2"], "select": "main" }), "cannot be combined"),
        ("/v1/runs/-/cancel", json!({ "ids": [] }), "must not be empty"),
        ("/v1/runs/-/cancel", json!({}), "must not be empty"),
        ("/v1/runs/-/cancel", json!({ "ids": vec!["2"; 100_001] }), "1 to 100000 are allowed"),
    ] {
        let problem = post(path, body).with(422).to_string();
        assert!(problem.contains(why), "{problem}");
    }
    assert_eq!(audited(&node, "cancel"), 0);
}

#[tokio::test]
async fn grpc_changes_nothing_without_the_right_to_all_unless_it_is_to_keep_going() {
    let node = Home::new().up();
    let bob = done(line(&node, "token create bob --role submitter --run-as @node"));
    let mut submit = node.command(&["run", "-d", "--hold", "--", "true"]);
    done(CommandOutput(submit.env("WINDLASS_TOKEN", bob.trim()).output().unwrap()));
    submit_held(&node, 1);
    let mut rpc = WindlassClient::new(connected(node.api(), &bob).await);
    let ids = vec!["1".to_owned(), "2".to_owned()];

    let request = HoldRunsRequest { ids: ids.clone(), ..Default::default() };
    assert_eq!(rpc.hold_runs(request.clone()).await.unwrap_err().code(), Code::PermissionDenied);
    assert_eq!(audited(&node, "hold"), 0);

    let answer = rpc.hold_runs(HoldRunsRequest { keep_going: true, ..request }).await;
    let answer = answer.unwrap().into_inner();
    assert_eq!((answer.held.len(), answer.refused[0].problem.as_str()), (1, "forbidden"));
    assert_eq!(audited(&node, "hold"), 1);

    let both = RequeueElementsRequest { id: "1".to_owned(), ids, ..Default::default() };
    assert_eq!(rpc.requeue_elements(both).await.unwrap_err().code(), Code::InvalidArgument);
}
