//! Checks the REST API against its OpenAPI description: schemathesis sends valid and invalid requests and verifies that
//! every response is documented.

use std::process::Command;

use serde_json::json;
use testkit::needs::python;

use super::client::Call;
use crate::node::Home;

#[test]
fn every_response_is_documented() {
    let node = Home::new().up();
    let task = json!({ "command": ["echo", "hello"], "array": { "first": 1, "last": 3 } });
    let job = json!({ "name": "known", "tasks": [task] });
    Call::post(&node, "/v1/runs", &job).answer().with(201);
    Call::get(&node, "/v1/runs/1/wait").answer().with(200);
    let job = json!({ "name": "known", "schedule": "@yearly", "tasks": [{ "command": ["true"] }] });
    Call::post(&node, "/v1/jobs", &job).answer().with(200);
    let description = Call::get(&node, "/v1/openapi.json").answer().body;
    std::fs::write(node.home().path().join("openapi.json"), description).unwrap();
    let config = node.home().path().join("schemathesis.toml");
    let known = r#"
        [parameters]
        "path.id" = ["1", "last", "known"]
        "path.task" = "main"
        "path.index" = [1, 2]
        "path.node" = "alpha"
        "path.token" = "ci"
        "path.job" = "known"
        "path.schedule" = "known"
        "query.timeout" = [0, 1]
        "query.follow" = "false"
        "query.after" = 1

        [auth.openapi.token]
        bearer = "TOKEN"

        # What can be read and still cannot be done is 422, or 409 where a live node is in the way: not
        # all of it can be described.
        [checks.positive_data_acceptance]
        expected-statuses = ["2xx", "3xx", 404, 409, 410, 422]
    "#;
    std::fs::write(&config, known.replace("TOKEN", node.token().trim())).unwrap();
    let shown = Command::new(python("strangers"))
        .args(["-m", "schemathesis.cli"])
        .current_dir(node.home().path())
        .arg("--config-file")
        .arg(config)
        .args(["run", "openapi.json", "--url", &format!("http://{}", node.api())])
        .args(["--checks", "all", "--max-examples", "12", "--seed", "1", "--no-color"])
        .args(["--exclude-path", "/v1/node/down", "--request-timeout", "40"])
        // One takes only a ticket, and the other never ends.
        .args(["--exclude-path", "/v1/logins", "--exclude-path", "/v1/changes"])
        // Their random settings could make the node call AWS, or any host.
        .args(["--exclude-operation-id", "add_pool", "--exclude-operation-id", "set_provider"])
        .args(["--generation-database", "none", "--warnings", "off"])
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&shown.stdout);
    assert!(shown.status.success(), "{stdout}{}", String::from_utf8_lossy(&shown.stderr));
    assert!(stdout.contains("Tested: "), "no request was made: {stdout}");
}
