//! Opens data written by released versions. Each archive next to this file contains the data of one version and what it
//! reported.

mod clock_ahead;
mod level_11;
mod level_12;
mod level_13;
mod supervisors;

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::jobs::done;
use crate::node::{CommandOutput, Home, Node};

/// Disables all retention limits for the old data.
const FOR_EVER: [&str; 4] =
    ["--history-keep", "100000,1000000", "--history-keep-failed", "100000,1000000"];

fn unpack(archive: &str) -> (Home, Value) {
    let home = Home::new();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/released").join(archive);
    // Uploads and copies of output expire with the age of their files, so the files get the present time.
    let tar = Command::new("tar")
        .args(["--touch", "-xzf"])
        .arg(archive)
        .current_dir(home.path())
        .status();
    assert!(tar.unwrap().success());
    let path = home.path().join("expected.json");
    let mut expected: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    name_the_nodes_user(&mut expected);
    fail_for_missing_output(&mut expected);
    (home, expected)
}

/// The archives show no user for a token whose tasks run as the node's.
fn name_the_nodes_user(expected: &mut Value) {
    for list in ["/tokens/tokens", "/token ls/tokens"] {
        let Some(tokens) = expected.pointer_mut(list).and_then(Value::as_array_mut) else {
            continue;
        };
        for token in tokens {
            let submits_commands = token["role"] != "viewer" && token["jobs"].is_null();
            if submits_commands && token["run_as"] == json!([]) {
                token["run_as"] = json!(["@node"]);
            }
        }
    }
}

/// In the archives, `logs` succeeds although the output is on a node that is gone.
fn fail_for_missing_output(expected: &mut Value) {
    const ERROR: &str = "error: some output is missing, because its node cannot be reached
hint: the notes above name the node; its output can be read when it is back, unless it was removed
";
    let Some(logs) = expected.get_mut("logs").and_then(Value::as_object_mut) else { return };
    for shown in logs.values_mut() {
        if let Some(notes) = shown["stderr"].as_str().filter(|notes| notes.contains("is gone]")) {
            shown["stderr"] = json!(format!("{notes}{ERROR}"));
            shown["code"] = json!(1);
        }
    }
}

/// Runs a command as the owner of the runs in the archives, so that their names select them.
fn by_root(node: &Node, words: &str) -> CommandOutput {
    let mut command = node.command(&Vec::from_iter(words.split(' ')));
    CommandOutput(command.env("USER", "root").output().unwrap())
}

/// Everything a node reports about its runs and tokens, in the format of the archives.
fn reported(node: &Node) -> Value {
    let json = |args: &[&str]| node.windlass(args).json();
    let runs = json(&["ps", "--all", "--json", "-n", "1000"]);
    let mut tokens = json(&["token", "ls", "--json"]);
    for token in tokens["tokens"].as_array_mut().unwrap() {
        token.as_object_mut().unwrap().remove("used_at");
    }
    // Expired tokens are no longer listed.
    tokens["tokens"].as_array_mut().unwrap().retain(|token| token["expires_at"].is_null());
    let (mut status, mut logs) = (json!({}), json!({}));
    for run in runs["runs"].as_array().unwrap() {
        let id = run["run"].to_string();
        status[&id] = json(&["status", "--json", "--all", &id]);
        let shown = node.windlass(&["logs", &own_elements(&id, &status[&id])]);
        logs[&id] = json!({
            "code": shown.0.status.code(),
            "stdout": String::from_utf8_lossy(&shown.0.stdout),
            "stderr": String::from_utf8_lossy(&shown.0.stderr),
        });
    }
    json!({ "ps": runs, "tokens": tokens, "status": status, "logs": logs })
}

/// Selects what a rerun of an array has not inherited, which is all that its `logs` has in the archives.
fn own_elements(id: &str, status: &Value) -> String {
    if status["rerun_of"].is_null() {
        return id.to_owned();
    }
    let elements = status["elements"].as_array().unwrap().iter();
    let own = elements.filter(|element| element["because"]["reason"] != "taken over from there");
    format!("{id}[{}]", Vec::from_iter(own.map(|element| element["index"].to_string())).join(","))
}

/// Collects missing and changed values; new ones are allowed.
fn missing_values(before: &Value, now: &Value, place: &str, missing_values: &mut Vec<String>) {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            for (key, value) in before {
                let place = format!("{place}/{key}");
                self::missing_values(
                    value,
                    now.get(key).unwrap_or(&Value::Null),
                    &place,
                    missing_values,
                );
            }
        }
        (Value::Array(before), Value::Array(now)) if before.len() == now.len() => {
            for (at, (before, now)) in before.iter().zip(now).enumerate() {
                self::missing_values(before, now, &format!("{place}/{at}"), missing_values);
            }
        }
        // The lines of several elements may come in any order.
        (Value::String(before), Value::String(now))
            if place.starts_with("/logs") && sorted(before) == sorted(now) => {}
        _ if before == now => {}
        _ => missing_values.push(format!("{place}: {before:.200} is now {now:.200}")),
    }
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

/// Fails with all missing or changed values.
fn check(expected: &Value, now: &Value) {
    let mut gone = Vec::new();
    missing_values(expected, now, "", &mut gone);
    assert!(gone.is_empty(), "{gone:#?}");
}

#[test]
fn a_data_directory_of_0_1_0_can_be_opened() {
    let (home, expected) = unpack("0.1.0-directory.tar.gz");
    let node = home.up_as("sample", "1", &FOR_EVER);
    check(&expected, &reported(&node));
    let token = std::fs::read_to_string(node.home().path().join("token-ci")).unwrap();
    let mut run = node.command(&["run", "--cpus", "0.1", "--cwd", "/", "--", "echo", "still"]);
    let run = run.env("WINDLASS_TOKEN", token.trim()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&run.stdout), "still\n", "its tokens are taken");
}

#[test]
fn a_snapshot_of_0_1_0_can_be_restored() {
    let (home, mut expected) = unpack("0.1.0-snapshot.tar.gz");
    // The archive is silent about the output of the elements that had ended.
    let ended = "[1] [windlass: the output of elements that had ended before the restored snapshot is missing: their nodes are gone]\n";
    let notes = &mut expected["logs"]["4"]["stderr"];
    *notes = json!(format!("{ended}{}", notes.as_str().unwrap()));
    let restore = ["cluster", "snapshot", "restore", "cluster.snap", "--data-dir", "data"];
    let restored = home.windlass(&restore);
    assert!(restored.0.status.success(), "{restored}");
    let path = home.path();
    std::fs::create_dir_all(path.join("data/peer")).unwrap();
    for (from, to) in [
        ("secrets.key", "secrets.key"),
        ("authority.key", "peer/authority.key"),
        ("authority.crt", "peer/authority.crt"),
    ] {
        std::fs::copy(path.join(from), path.join("data").join(to)).unwrap();
    }
    let node = home.up_as("alpha", "2", &FOR_EVER);
    check(&expected, &reported(&node));
    let failed = node.windlass(&["status", "--json", "--state", "failed", "4"]).json();
    assert_eq!(failed["elements"][0]["index"], 7, "{failed:#}");
    let why = node.windlass(&["why", "4"]).stdout();
    assert!(why.contains("before the cluster was restored; failed: exit code 7"), "{why}");
    assert!(why.contains("node beta has not joined") && !why.contains("held by"), "{why}");
    assert_eq!(by_root(&node, "status --json last").json()["run"]["run"], 6);
}

/// Starts the node of `08c88e83-directory.tar.gz`, or one in its place.
fn up_as_sample(home: Home) -> Node {
    let flags = ["--resource", "license=2", "--label", "site=lab", "--files-keep", "36500d"];
    home.up_as("sample", "2", &[&FOR_EVER[..], &flags].concat())
}

#[test]
fn a_data_directory_of_08c88e83_can_be_opened() {
    let (home, expected) = unpack("08c88e83-directory.tar.gz");
    let node = up_as_sample(home);
    let mut now = reported(&node);
    for (key, args) in [
        ("jobs", &["job", "ls"][..]),
        ("report", &["job", "show", "report"]),
        ("secrets", &["secret", "ls"]),
        ("locks", &["lock", "ls"]),
        ("ledger", &["schedule", "history", "ticks", "-n", "1000"]),
        ("artifacts", &["artifact", "ls", "graph"]),
    ] {
        now[key] = node.windlass(&[args, &["--json"]].concat()).json();
    }
    // The schedule has been paused since.
    let ticks = now["ledger"]["ticks"].as_array().unwrap().iter();
    now["ledger"] = ticks.filter(|tick| tick["outcome"] == "ran").cloned().collect();
    check(&expected, &now);
    done(by_root(&node, "approve gated"));
    done(by_root(&node, "wait after"));
    assert_eq!(done(node.windlass(&["logs", "--raw", "gated/sum"])), "[2,4,6] made\n");
    let report = done(node.windlass(&["run", "report"]));
    assert_eq!(report, "from an uploaded script, 2026-12-24, 92841016\n");
}

#[test]
fn a_snapshot_of_08c88e83_can_be_restored() {
    let (home, _) = unpack("08c88e83-directory.tar.gz");
    let (old, new) = (home.path().join("old"), home.path().join("data"));
    std::fs::rename(&new, &old).unwrap();
    let restore = ["cluster", "snapshot", "restore", "cluster.snap", "--data-dir", "data"];
    let restored = home.windlass(&restore);
    let warning = "the snapshot lacks the files of job `report`, run 3 (`gated`);";
    assert!(restored.0.status.success() && restored.to_string().contains(warning), "{restored}");
    // The files are copied by hand. The results are only in the state of the snapshot.
    std::fs::rename(old.join("files"), new.join("files")).unwrap();
    let node = up_as_sample(home);
    done(by_root(&node, "cluster confirm-off --old-machines"));
    done(by_root(&node, "cancel gated/gate"));
    by_root(&node, "wait gated");
    done(by_root(&node, "rerun --failed gated"));
    done(by_root(&node, "approve gated"));
    done(by_root(&node, "wait gated"));
    assert_eq!(done(node.windlass(&["logs", "--raw", "gated/sum"])), "[2,4,6] made\n");
}
