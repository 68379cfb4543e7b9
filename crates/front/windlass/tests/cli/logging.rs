//! The log of the daemon: levels, filters and formats.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::node::Home;

fn logged(args: &[&str], variables: &[(&str, &str)]) -> String {
    logged_with(args, variables).0
}

/// The complete log of a node, and its token.
fn logged_with(args: &[&str], variables: &[(&str, &str)]) -> (String, String) {
    let up = ["up", "--api", "127.0.0.1:0"];
    let mut node =
        Home::new().up_by(|command| command.args(up).args(args).envs(variables.iter().copied()));
    assert!(node.windlass(&["run", "--env", "SECRET=hunter2", "--", "true"]).0.status.success());
    assert!(node.windlass(&["down"]).0.status.success());
    let (code, log) = node.ended();
    assert_eq!(code, Some(0));
    (log, node.token())
}

#[test]
fn each_line_is_a_json_object() {
    let (log, token) = logged_with(&["--log", "trace", "--log-format", "json"], &[]);
    let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.len() > 5, "{log}");
    for line in &lines {
        assert!(["timestamp", "level", "target"].iter().all(|key| line[key].is_string()), "{line}");
    }
    // Important events are logged once, with fields.
    let of = |message: &str| {
        let mut found = lines.iter().filter(|line| line["message"] == message);
        let first = found.next().unwrap_or_else(|| panic!("`{message}` is not in {log}"));
        assert!(found.next().is_none(), "`{message}` is logged twice");
        first
    };
    assert!(of("the node serves")["node"].is_string());
    // The journal index of the end is higher than that of the submission.
    let (submitted, ended) = (of("a run is submitted"), of("a run has ended"));
    assert_eq!((&submitted["level"], &ended["level"]), (&"DEBUG".into(), &"DEBUG".into()));
    assert_eq!((submitted["run"].as_u64(), ended["run"].as_u64()), (Some(1), Some(1)));
    assert_eq!(ended["state"], "succeeded");
    let index = |line: &Value| line["index"].as_u64().unwrap_or_else(|| panic!("{line}"));
    assert!(0 < index(submitted) && index(submitted) < index(ended), "{submitted} {ended}");
    assert!(of("a node is registered")["epoch"].is_u64());
    assert!(of("the node goes down")["tasks"].is_u64());
    // The page lists these messages with their levels and fields.
    let page = include_str!("../../../../../docs/reference/log.md");
    let mut rows = 0;
    for row in page.lines().filter(|row| row.starts_with("| `") && row.matches('|').count() == 4) {
        let mut words = row.split('`').skip(1).step_by(2);
        let (message, level) = (words.next().unwrap(), words.next().unwrap());
        let Some(line) = lines.iter().find(|line| line["message"] == message) else { continue };
        assert_eq!(line["level"], level, "{row}");
        let documented: BTreeSet<&str> = words.collect();
        let usual = ["timestamp", "level", "target", "message"];
        let keys = line.as_object().unwrap().keys().map(String::as_str);
        let fields: BTreeSet<&str> = keys.filter(|key| !usual.contains(key)).collect();
        assert_eq!(fields, documented, "{row}");
        rows += 1;
    }
    assert_eq!(rows, 5, "the other messages need further events");
    // The log must not contain data of tasks, nor any token.
    let texts = lines.iter().map(Value::to_string);
    let leaks = texts.filter(|line| line.contains("hunter2") || line.contains(&token));
    assert_eq!(leaks.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn levels_are_set_by_module_and_the_flag_precedes_the_variable() {
    let quiet = logged(&["--log", "off"], &[("WINDLASS_LOG", "trace")]);
    assert_eq!(quiet, "");
    let node = logged(&[], &[("WINDLASS_LOG", "off,node=debug")]);
    assert!(node.contains("a run is submitted") && !node.contains("openraft"), "{node}");
    assert!(!node.contains('\u{1b}'), "no colors without a terminal");
}

#[test]
fn invalid_filters_are_rejected() {
    let home = Home::new();
    let output = home.command(&["up", "--log", "node=loud"]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("hint: "));
    assert!(!home.path().join("data").exists());
}

/// Crates that are new, have moved or got a new name, each with the module of released versions that it logs under.
const MOVED: [(&str, &str); 8] = [
    ("base/background", "node::"),
    ("exec/task-driver", "driver::"),
    ("front/daemon", "windlass::"),
    ("integrations/driver-ecs", "ecs::"),
    ("integrations/output-forwarding", "node::"),
    ("node/output-reader", "node::"),
    ("node/query", "node::"),
    ("node/trace-export", "api::"),
];

#[test]
fn every_crate_logs_under_a_module_that_released_versions_have() {
    // A filter matches the start of a name, so `node` also stands for `node-base`.
    let own_names = ["api", "history", "journal", "keyspace", "node", "peer", "windlass"];
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let list = |dir: PathBuf| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let mut moved = 0;
    for dir in list(crates.clone()).flat_map(list) {
        let source = rust_in(&dir.join("src"));
        let calls =
            ["error", "warn", "info", "debug", "trace"].map(|it| format!("tracing::{it}!("));
        let calls: Vec<_> = calls.iter().flat_map(|call| source.split(call).skip(1)).collect();
        let name = dir.file_name().unwrap().to_str().unwrap();
        let Some((_, module)) = MOVED.iter().find(|(path, _)| dir.ends_with(path)) else {
            let is_known = own_names.iter().any(|own| name.starts_with(own));
            assert!(calls.is_empty() || is_known, "`{name}` logs under a new module");
            continue;
        };
        moved += 1;
        assert!(calls.iter().all(|call| call.trim_start().starts_with("target: ")), "{name}");
        let targets =
            ["const LOG_TARGET: &str = ", "!(target: \""].map(|it| source.split(it).skip(1));
        for target in targets.into_iter().flatten() {
            let target = target.trim_start_matches("concat!(").trim_start_matches('"');
            assert!(target.starts_with(module), "{name}: {target:.40}");
        }
    }
    assert_eq!(moved, MOVED.len());
    let daemon = logged(&["--log", "off,windlass::daemon::serving=info"], &[]);
    assert!(daemon.contains("the node serves"), "{daemon}");
}

/// All Rust below a directory.
fn rust_in(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| rust_in(&entry.unwrap().path())).collect(),
        Err(_) if path.extension() == Some("rs".as_ref()) => fs::read_to_string(path).unwrap(),
        Err(_) => String::new(),
    }
}
