//! Validates the output of each command with `--json` against its published schema.

use jsonschema::Validator;
use serde_json::Value;

use crate::node::{Home, Node};

fn schema(name: &str) -> Validator {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/schemas");
    let text = std::fs::read_to_string(format!("{dir}/{name}.json")).unwrap();
    jsonschema::validator_for(&serde_json::from_str(&text).unwrap()).unwrap()
}

fn hold(name: &str, value: &Value) {
    let validator = schema(name);
    let faults: Vec<_> = validator
        .iter_errors(value)
        .map(|error| format!("{}: {error}", error.instance_path()))
        .collect();
    assert!(faults.is_empty(), "{name}: {faults:#?}\n{value:#}");
}

/// Runs a command and validates its output.
fn check(node: &Node, name: &str, args: &[&str]) {
    let shown = node.windlass(args);
    let text = shown.stdout();
    let values: Vec<Value> = match serde_json::from_str(&text) {
        Ok(value) => vec![value],
        Err(_) => text.lines().map(|line| serde_json::from_str(line).unwrap()).collect(),
    };
    assert!(!values.is_empty(), "{args:?}: {shown}");
    for value in &values {
        hold(name, value);
    }
}

#[test]
fn json_output_matches_the_schemas() {
    let node = Home::new().up();
    let script = "echo out; printf '\\377' >&2; exit 3";
    check(&node, "run", &["run", "--json", "--array", "1-2", "--", "sh", "-c", script]);
    check(&node, "run-detach", &["run", "-d", "--json", "--name", "nap", "--", "sleep", "600"]);
    check(&node, "logs", &["logs", "--json", "1"]);
    check(&node, "ps", &["ps", "--json", "--all"]);
    check(&node, "tasks", &["tasks", "--json", "--all"]);
    for id in ["1", "nap"] {
        check(&node, "status", &["status", "--json", id]);
    }
    check(&node, "why", &["why", "--json", "nap"]);
    check(&node, "cancel", &["cancel", "--json", "nap", "--reason", "enough"]);
    check(&node, "wait", &["wait", "--json", "1", "nap"]);
    check(&node, "status", &["status", "--json", "nap"]);
    check(&node, "rerun", &["rerun", "--json", "--failed", "1"]);
    check(&node, "wait", &["wait", "--json", "last"]);
    check(&node, "why", &["why", "--json", "1"]);
    check(&node, "history", &["history", "--json"]);
    check(
        &node,
        "run",
        &["run", "--json", "--upload", "data/token=in", "--get", "in", "--", "touch", "in"],
    );
    check(&node, "status", &["status", "--json", "last"]);
    check(&node, "artifact-ls", &["artifact", "ls", "--json", "last"]);
    check(&node, "events", &["events", "--json", "-n", "100"]);
    check(&node, "keep", &["keep", "--json", "1"]);
    check(&node, "status", &["status", "--json", "1"]);
    check(&node, "purge", &["purge", "--json", "--dry-run", "--all"]);
    check(&node, "doctor", &["doctor", "--json"]);
    check(&node, "node-ls", &["node", "ls", "--json"]);
    check(&node, "node-status", &["node", "status", "--json"]);
    check(&node, "version", &["version", "--json"]);
    check(&node, "config-show", &["config", "show", "--json"]);
    let moved = ["30 2 * * *", "--zone", "Europe/Berlin", "--from", "2026-03-28"];
    check(&node, "schedule-preview", &[&["schedule", "preview", "--json"], &moved[..]].concat());
    check(&node, "version", &["version", "--json", "-N", "127.0.0.1:1"]);
    check(&node, "token-create", &["token", "create", "--json", "ci", "--role", "viewer"]);
    check(&node, "audit", &["audit", "--json"]);
    check(&node, "audit-follow", &["audit", "--json", "--after", "0"]);
    check(&node, "token-ls", &["token", "ls", "--json"]);
}

#[test]
fn json_output_about_jobs_matches_the_schemas() {
    let node = Home::new().up();
    let write = |name, text: &str| std::fs::write(node.home().path().join(name), text).unwrap();
    let schedule = "schedule: {cron: '@daily', overlap: allow}";
    let tasks = "tasks: [{command: [sleep, '600'], locks: [db]}]";
    write("j.yaml", &format!("name: j\n{schedule}\n{tasks}"));
    write("crontab", "@yearly true\n61 * * * * true\n");
    for (name, line) in [
        ("plan", "plan j.yaml"),
        ("apply", "apply j.yaml"),
        ("schedule-run", "schedule run j"),
        ("status", "status 1"),
        ("schedule-pause", "schedule pause j"),
        ("schedule-ls", "schedule ls"),
        ("schedule-resume", "schedule resume j"),
        ("schedule-backfill", "schedule backfill j --from 2026-01-01 --to 2026-01-02"),
        ("why", "why 2"),
        ("schedule-history", "schedule history j"),
        ("schedule-mark", "schedule mark j 2026-01-03 --reason closed"),
        ("schedule-ticks", "schedule ticks j"),
        ("schedule-preview", "schedule preview j"),
        ("job-ls", "job ls"),
        ("job-show", "job show j"),
        ("job-versions", "job versions j"),
        ("lock-ls", "lock ls"),
        ("lock-set", "lock set db 2"),
        ("results", "results 1"),
        ("alert-mail-server", "alert mail-server 127.0.0.1:1 --from a@example.org --domain *"),
        ("alert-set", "alert set ops a@example.org"),
        ("alert-receivers", "alert receivers"),
        ("alert-test", "alert test ops"),
        ("alert-ls", "alert ls"),
        ("alert-rm", "alert rm ops"),
        ("secret-set", "secret set s --file j.yaml"),
        ("secret-ls", "secret ls"),
        ("secret-rm", "secret rm s"),
        ("import-crontab", "import crontab crontab"),
        ("job-rm", "job rm j"),
        ("events", "events -n 100"),
        ("audit", "audit"),
    ] {
        check(&node, name, &line.split(' ').chain(["--json"]).collect::<Vec<_>>());
    }
}

#[test]
fn json_output_about_pools_matches_the_schemas() {
    let home = Home::new();
    let bin = home.path().join("bin");
    testkit::write_script(&bin.join("windlass-provider-none"), "");
    let path = testkit::pools::path(&bin);
    let node = home.up_with_env(&[("PATH", &path), ("WINDLASS_UP_PEER", "127.0.0.1:0")]);
    let add = "pool add p --provider none --min 1 --max 1 --cpus 1 --memory 1GiB --json";
    check(&node, "pool-add", &add.split(' ').collect::<Vec<_>>());
    node.until(&["pool", "ls", "--json"], |list| list["pools"][0]["machines"][0].is_object());
    check(&node, "pool-ls", &["pool", "ls", "--json"]);
    check(&node, "pool-rm", &["pool", "rm", "p", "--json"]);
}

#[test]
fn the_schemas_reject_other_documents() {
    assert!(!schema("ps").is_valid(&serde_json::json!({ "runs": [{}], "next_before": null })));
    assert!(!schema("run").is_valid(&serde_json::json!({ "event": "weather" })));
}
