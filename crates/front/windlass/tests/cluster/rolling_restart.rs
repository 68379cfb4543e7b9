//! Rolling restarts and disk errors of single nodes. The other nodes and all tasks continue, and nothing starts twice.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;

use testkit::{text, until};

use crate::harness::{Harness, Node};

/// Much longer than a daemon needs to restart.
const LEASE: Duration = Duration::from_secs(60);
/// Tasks that log each start and end outside of the cluster.
const NOTES: &str = "echo start $WINDLASS_INDEX >> $0; sleep 12; echo end $WINDLASS_INDEX >> $0; \
    echo done $WINDLASS_INDEX";

/// Starts two tasks on each of three nodes, and returns when all are running.
fn start_six_tasks(harness: &Harness, at: &Node) -> std::path::PathBuf {
    let notes = harness.path("notes");
    let file = notes.to_str().unwrap();
    let words = ["run", "--detach", "--array", "1-6", "--cpus", "1", "--", "sh", "-c", NOTES, file];
    let run = harness.ask(at, &words);
    assert!(run.status.success(), "{}", text(&run.stderr));
    until("all of them run", || {
        let noted = std::fs::read_to_string(&notes).ok()?;
        (noted.matches("start").count() == 6).then_some(())
    });
    notes
}

/// Each task has started and ended once, and its whole output can be read at every node.
fn check_each_ran_once(harness: &Harness, nodes: &[&Node], notes: &std::path::Path) {
    let waited = harness.ask(nodes[0], &["wait", "1"]);
    assert!(waited.status.success(), "{}", text(&waited.stderr));
    let noted = std::fs::read_to_string(notes).unwrap();
    let mut times = BTreeMap::<&str, u32>::new();
    noted.lines().for_each(|line| *times.entry(line).or_default() += 1);
    assert!(times.len() == 12 && times.values().all(|times| *times == 1), "{times:?}");
    for node in nodes {
        let shown = text(&harness.ask(node, &["logs", "1"]).stdout);
        for index in 1..=6 {
            assert!(shown.contains(&format!("done {index}\n")), "{}: {shown}", node.name);
        }
        assert!(!shown.contains("[windlass"), "{}: {shown}", node.name);
    }
}

/// Submits a job that only the newest level understands: it waits for one element of the first run.
fn submit_newest(harness: &Harness, at: &Node) -> Output {
    let file = harness.path("newest.yaml");
    std::fs::write(&file, "after: [{run: 1, index: 1}]\ntasks: [{script: echo after}]").unwrap();
    harness.ask(at, &["run", "--file", file.to_str().unwrap()])
}

/// Older control nodes would drop an option that they do not know, so it is refused, and the refusal names one.
fn check_new_options_are_refused(harness: &Harness, upgraded: &Node) {
    let refused = submit_newest(harness, upgraded);
    let error = text(&refused.stderr);
    assert!(!refused.status.success() && error.contains("newer version"), "{error}");
    let others = ["a", "b", "c"].iter().filter(|name| **name != upgraded.name);
    assert!(others.clone().any(|name| error.contains(&format!("`{name}`"))), "{error}");
}

/// If `WINDLASS_OLDER` names the binary of an older version, the nodes start with that one and are upgraded in turn,
/// with one downgrade of the first node. `cargo xtask upgrade` does this.
#[test]
pub(crate) fn a_rolling_restart_does_not_disturb_tasks() {
    let mut harness = Harness::with_lease(LEASE);
    let older = std::env::var_os("WINDLASS_OLDER").map(PathBuf::from);
    let this = older.clone().map(|older| harness.change_version(older));
    let mut nodes = harness.three();
    let notes = start_six_tasks(&harness, &nodes[0]);
    // The leader first; any other node may become the next leader.
    let mut turns: Vec<_> = (0..nodes.len()).map(|at| (at, this.clone())).collect();
    let mut is_mixed = older.is_some();
    if older.is_some() {
        turns.insert(1, (0, older));
        turns.push((0, this));
    }
    for (at, version) in turns {
        if let Some(version) = version {
            harness.change_version(version);
        }
        let name = nodes[at].name;
        nodes[at].stop();
        let other = &nodes[(at + 1) % nodes.len()];
        let ran = harness.ask(other, &["run", "--", "echo", "meanwhile"]);
        assert_eq!(text(&ran.stdout), "meanwhile\n", "without {name}: {}", text(&ran.stderr));
        nodes[at].restart(&harness);
        until("it is ready again", || {
            let shown = harness.json(&nodes[at], &["node", "ls"])?;
            let shown = shown["nodes"].as_array()?.clone();
            shown.iter().all(|node| node["state"] == "ready").then_some(())
        });
        if std::mem::take(&mut is_mixed) {
            check_new_options_are_refused(&harness, &nodes[at]);
        }
    }
    let ran = submit_newest(&harness, &nodes[0]);
    assert_eq!(text(&ran.stdout), "after\n", "all nodes know it now: {}", text(&ran.stderr));
    assert_eq!(harness.leader(&nodes[2], 3).len(), 1, "all three are still voters");
    check_each_ran_once(&harness, &nodes.each_ref(), &notes);
}

#[test]
fn a_leader_exits_on_a_write_error_and_is_replaced() {
    let harness = Harness::with_lease(LEASE);
    let mut nodes = harness.three();
    let notes = start_six_tasks(&harness, &nodes[0]);
    let limited = Command::new("prlimit")
        .args(["--pid", &nodes[0].ready["pid"].to_string(), "--fsize=0"])
        .status()
        .unwrap();
    assert!(limited.success(), "this test changes limits of another process: run it as root");
    // The next commit stops the daemon. Commands that call another node are not affected.
    let ran = harness.ask(&nodes[1], &["run", "--", "echo", "goes on"]);
    assert_eq!(text(&ran.stdout), "goes on\n", "{}", text(&ran.stderr));
    assert!(!nodes[0].exits_cleanly(), "it exits because of the disk error");
    // The supervisor still has its tasks. A new daemon with a working disk takes them over before the lease expires.
    nodes[0].restart(&harness);
    check_each_ran_once(&harness, &nodes.each_ref(), &notes);
}
