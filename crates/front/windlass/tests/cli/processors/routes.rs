//! The routes below `/scheduler`, called with `curl`.

use serde_json::json;

use super::*;
use crate::jobs::write;

fn curl(node: &Node, token: &str, path: &str, flags: &[&str]) -> Value {
    let mut curl = testkit::needs::command("curl");
    curl.args(["-sS", "-H", &format!("Authorization: Bearer {}", token.trim())])
        .args(flags)
        .current_dir(node.home().path());
    let body = curl.arg(format!("http://{}/scheduler/{path}", node.api())).output().unwrap().stdout;
    serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into())
}

#[test]
fn jobs_are_made_from_forms_and_followed() {
    let node = Home::new().up_with(&["--label", "disk=ssd"]);
    let call = |path: &str, flags: &[&str]| curl(&node, &node.token(), path, flags);
    write(&node, "word", "hello\n");
    let made = call(
        "jobs/new",
        &[
            "-F",
            "command=tr a-z A-Z < word > loud",
            "-F",
            "command=cat loud && echo $A",
            "-F",
            "env=A=b",
            "-F",
            "file=@word",
        ],
    );
    assert_eq!(made["request_id"], "1", "{made}");
    done(line(&node, "wait 1"));
    let status = call("jobs/1/status", &[]);
    assert_eq!(
        [&status["state"], &status["status"], &status["node"]],
        ["stopped", "good", "alpha"]
    );
    assert!(status["created-at"].as_str().unwrap().ends_with('Z'));
    assert_eq!(call("jobs/1/log?offset=1", &[]), "ELLO\nb\n");

    call("jobs/new", &["-d", r#"{"request_id": "nap", "commands": [{"exec": ["sleep", "600"]}]}"#]);
    until(|| (call("jobs/nap/status", &[])["state"] == "running").then_some(()));
    assert_eq!(call("jobs/nap/update", &["-d", "priority=70"])["status"], "unknown");
    for nothing in [&["-X", "POST"], &["-d", "{}"]] {
        assert_eq!(call("jobs/nap/update", nothing), call("jobs/nap/status", &[]));
    }
    assert_eq!(call("jobs/nap/update", &["-d", "status=unknown"])["status"], 422);
    let free = |query: &str| call(&format!("nodes/available?{query}"), &[])["nodes"].clone();
    assert_eq!(
        free("label=disk=ssd&cpus=3"),
        json!([{ "name": "alpha", "addresses": [], "uri": null }])
    );
    assert_eq!(
        ["cpus=4", "memory=2GiB", "label=gpu", "name=beta"].map(free),
        [const { Value::Array(Vec::new()) }; 4]
    );
    call("jobs/nap/kill", &["-X", "POST"]);
    line(&node, "wait 2");
    let jobs = call("jobs", &[])["jobs"].take();
    assert_eq!(
        [&jobs[0]["request_id"], &jobs[0]["status"], &jobs[1]["request_id"]],
        ["nap", "error", "1"]
    );
    for (path, flags, status) in [
        ("jobs/new", &["-d", "comand=date"][..], 400),
        ("jobs/new", &["-d", ""], 422),
        ("jobs/9/kill", &["-X", "POST"], 404),
    ] {
        assert_eq!(call(path, flags)["status"], status, "{path} {flags:?}");
    }
}

#[test]
fn tokens_have_the_rights_that_they_have_elsewhere() {
    testkit::needs::root();
    let node = Home::new().up();
    let token = |name: &str, role: &str| {
        done(line(
            &node,
            &format!("token create {name} --role {role} --owner {name} --run-as nobody"),
        ))
    };
    let (ann, bob, viewer) =
        (token("ann", "submitter"), token("bob", "submitter"), token("eve", "viewer"));
    let new = ["-d", "command=id -un; sleep 600", "-d", "request_id=same"];
    assert_eq!(
        [&ann, &bob, &ann].map(|token| curl(&node, token, "jobs/new", &new)["run"].clone()),
        [1, 2, 1]
    );
    until(|| (curl(&node, &viewer, "jobs/1/log", &[]) == "nobody\n").then_some(()));
    assert_eq!(curl(&node, &viewer, "jobs/new", &new)["status"], 403);
    assert_eq!(curl(&node, &bob, "jobs/1/kill", &["-X", "POST"])["status"], 403);
    assert_eq!(curl(&node, &bob, "jobs/1/update", &["-d", "status=good"])["status"], 403);
    assert_eq!(curl(&node, "wrong", "jobs", &[])["status"], 401);
    let mut add = node.command(&["node", "add", "http://127.0.0.1:1", "--name", "n1"]);
    refused(
        CommandOutput(add.env("WINDLASS_TOKEN", token("op", "operator").trim()).output().unwrap()),
        "the role admin is required",
    );
}
