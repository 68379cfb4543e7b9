//! Nodes that leave the cluster: drained, so that another node takes over votes and leadership, and removed.

use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::{text, until};

use crate::harness::{Harness, Node};

/// How long a drain that stops tasks immediately waits for the handover.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// A member in the output of `cluster status`, as seen by another node.
pub(crate) fn member(harness: &Harness, node: &Node, name: &str) -> Option<Value> {
    let cluster = harness.json(node, &["cluster", "status"])?;
    let members = cluster["members"].as_array()?.clone();
    members.into_iter().find(|member| member["name"] == name)
}

/// Waits until the leader has heard from a new control node. With etcd, the node serves before that.
pub(crate) fn until_heard(harness: &Harness, at: &Node, name: &str) {
    until("the leader has heard from it", || {
        member(harness, at, name).is_some_and(|it| it["behind"].is_u64() || it["state"] == "leads")
    });
}

/// Starts a control node without a worker that is ready to become a voter.
pub(crate) fn spare(harness: &Harness, name: &'static str, first: &Node) -> Node {
    let spare = harness.join(name, first, "control");
    until("it learns", || (member(harness, first, name)?["vote"] == "learner").then_some(()));
    spare
}

#[test]
fn a_removed_node_loses_its_vote_and_its_access() {
    let harness = Harness::new();
    let [mut leaves, stays, other] = harness.three();
    let spare = spare(&harness, "spare", &stays);
    let name = leaves.name;

    let drained = harness.ask(&leaves, &["node", "drain", name, "--reason", "new disk"]);
    assert!(drained.status.success(), "{}", text(&drained.stderr));
    // The node may now be stopped at any time.
    assert_eq!(member(&harness, &stays, name).unwrap()["vote"], "learner");
    assert_eq!(member(&harness, &stays, "spare").unwrap()["vote"], "voter");
    assert_ne!(harness.leader(&stays, 3), name);
    let shown = harness
        .ask(&spare, &["run", "--array", "1-4", "--", "sh", "-c", "echo $WINDLASS_NODE_NAME"]);
    assert_eq!(text(&shown.stdout).lines().count(), 4, "{}", text(&shown.stderr));
    assert!(!text(&shown.stdout).lines().any(|line| line == name), "{name} takes no work");

    let refused = harness.ask(&stays, &["node", "rm", name]);
    assert!(text(&refused.stderr).contains("it is connected, so it is alive"), "{refused:?}");
    leaves.end();
    until("it is removed once it is lost", || {
        harness.ask(&other, &["node", "rm", name]).status.success().then_some(())
    });
    assert_eq!(member(&harness, &stays, name), None);
    assert_ne!(harness.leader(&stays, 3), name, "the others go on");

    // It restarts with its old certificate, which the cluster rejects.
    let error = leaves.fails_to_start(&harness);
    assert!(error.contains("was removed from the cluster"), "{error}");
}

#[test]
fn a_control_node_without_worker_can_be_drained_and_resumed() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control");
    let _c = harness.join("c", &a, "control");
    harness.leader(&a, 3);
    let _spare = spare(&harness, "spare", &a);
    let state = |name: &str| {
        let nodes = harness.json(&a, &["node", "ls"]).unwrap()["nodes"].as_array().unwrap().clone();
        nodes.iter().find(|node| node["name"] == name).unwrap()["state"].clone()
    };
    assert_eq!(state("b"), "ready");

    let drained = harness.ask(&b, &["node", "drain", "b", "--reason", "new disk"]);
    assert_eq!(text(&drained.stdout), "b is drained\n", "{}", text(&drained.stderr));
    let of_b = member(&harness, &a, "b").unwrap();
    assert_eq!((&of_b["vote"], &of_b["drained"]), (&"learner".into(), &true.into()));
    assert_eq!(member(&harness, &a, "spare").unwrap()["vote"], "voter");
    assert_eq!(state("b"), "drained");
    let status = text(&harness.ask(&a, &["node", "status", "b"]).stdout);
    assert!(status.contains("drained by user:ann: new disk"), "{status}");

    let resumed = harness.ask(&a, &["node", "resume", "b"]);
    assert_eq!(text(&resumed.stdout), "b may vote and lead again\n", "{}", text(&resumed.stderr));
    assert_eq!(
        (state("b"), member(&harness, &a, "b").unwrap()["drained"].clone()),
        ("ready".into(), false.into())
    );
}

/// Queries the leader when the task is stopped, and saves the response.
const ASKS_WHO_LEADS: &str = "trap 'XDG_STATE_HOME=$3 \"$0\" cluster status --json -N $1 > $2.$WINDLASS_NODE_NAME.$WINDLASS_INDEX; exit' TERM
    touch $2.$WINDLASS_INDEX; while :; do sleep 0.1; done";

#[test]
pub(crate) fn a_drained_leader_hands_over_before_stopping_tasks() {
    let harness = Harness::new();
    let [leaves, stays, _other] = harness.three();
    let (saved, state) = (harness.path("saved"), harness.path("state"));
    let api = stays.api();
    let script = ["--", "sh", "-c", ASKS_WHO_LEADS, env!("CARGO_BIN_EXE_windlass"), api];
    let paths = [saved.to_str().unwrap(), state.to_str().unwrap()];
    let words = [&["run", "-d", "--array", "1-6", "--cpus", "1"][..], &script, &paths].concat();
    let run = harness.ask(&stays, &words);
    assert!(run.status.success(), "{}", text(&run.stderr));
    let there = |index: &u32| harness.path(&format!("saved.{index}")).exists();
    until("all run", || (1..=6).all(|index| there(&index)).then_some(()));

    let begun = Instant::now();
    let drained = harness.ask(&stays, &["node", "drain", leaves.name, "--deadline", "0s"]);
    assert!(drained.status.success(), "{}", text(&drained.stderr));
    let in_time = begun.elapsed() < HANDOVER_TIMEOUT;
    assert_ne!(harness.leader(&stays, 3), leaves.name);
    let response = |index: u32| {
        let path = harness.path(&format!("saved.{}.{index}", leaves.name));
        serde_json::from_str::<Value>(&std::fs::read_to_string(path).ok()?).ok()
    };
    let response = (1..=6).find_map(response).expect("a task on that node was stopped");
    // On a very slow machine the election may take longer than the drain waits.
    assert!(!in_time || response["leader"] != leaves.ready["node_id"], "{response:#}");
}

#[test]
fn the_only_voter_hands_over_and_its_tasks_move_after_its_death() {
    let harness = Harness::new();
    let mut a = harness.start_first("a");
    let b = harness.join("b", &a, "control,worker");
    until("it learns", || (member(&harness, &b, "b")?["vote"] == "learner").then_some(()));
    let script = "if test $WINDLASS_NODE_NAME = a; then touch $0; exec sleep 600; fi; echo again";
    let there = harness.path("there");
    let words = ["run", "-d", "--array", "1-4", "--cpus", "1", "--", "sh", "-c", script];
    let run = harness.ask(&a, &[&words[..], &[there.to_str().unwrap()]].concat());
    let run = text(&run.stdout);
    until("something runs on it", || there.exists().then_some(()));

    let drained = harness.ask(&a, &["node", "drain", "a", "--no-deadline", "-d"]);
    assert!(drained.status.success(), "{}", text(&drained.stderr));
    until("the other one votes in its place", || {
        (harness.leader(&b, 1) == "b" && member(&harness, &b, "a")?["vote"] == "learner")
            .then_some(())
    });
    a.end();
    let waited = harness.ask(&b, &["wait", run.trim()]);
    assert!(waited.status.success(), "{}", text(&waited.stderr));
    assert_eq!(text(&harness.ask(&b, &["logs", run.trim()]).stdout).matches("again").count(), 4);
}

#[test]
pub(crate) fn only_an_unreachable_control_node_can_be_removed() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let mut b = harness.join("b", &a, "control");
    until_heard(&harness, &a, "b");
    let refused = harness.ask(&a, &["cluster", "remove", "b"]);
    assert!(text(&refused.stderr).contains("its journal responds, so it is alive"), "{refused:?}");
    b.kill();
    until("it is removed once it is silent", || {
        harness.ask(&a, &["cluster", "remove", "b"]).status.success().then_some(())
    });
    assert_eq!(member(&harness, &a, "b"), None);
    let audit = text(&harness.ask(&a, &["audit"]).stdout);
    assert!(audit.contains("remove-node"), "{audit}");
}

#[test]
pub(crate) fn a_removed_worker_is_cut_off_before_its_tasks_move() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let w = harness.join("w", &a, "worker");
    let script = "pid=$0.$WINDLASS_INDEX
        if test $WINDLASS_NODE_NAME = w; then echo $$ > $pid; exec sleep 600; fi
        if ! test -e $pid; then exec sleep 2; fi
        ! kill -0 $(cat $pid) && echo again";
    let file = harness.path("pid");
    let file = file.to_str().unwrap();
    let words = ["run", "-d", "--array", "1-4", "--cpus", "1", "--", "sh", "-c", script, file];
    let run = harness.ask(&a, &words);
    assert!(run.status.success(), "{}", text(&run.stderr));
    let run = text(&run.stdout);
    let run = run.trim();
    let there = |index: &u32| harness.path(&format!("pid.{index}")).exists();
    until("two are on the worker", || ((1..=4).filter(there).count() == 2).then_some(()));

    let refused = harness.ask(&a, &["node", "rm", "w"]);
    assert!(text(&refused.stderr).contains("it is connected, so it is alive"), "{refused:?}");
    let removed = harness.ask(&a, &["node", "rm", "w", "--force", "-y", "--reason", "taken over"]);
    assert!(removed.status.success(), "{}", text(&removed.stderr));
    assert_eq!(member(&harness, &a, "w"), None);
    until("its daemon has heard it", || {
        harness.log(w.name).contains("was removed from the cluster").then_some(())
    });
    let waited = harness.ask(&a, &["wait", run]);
    assert!(waited.status.success(), "{}", text(&waited.stderr));
    let output = text(&harness.ask(&a, &["logs", run]).stdout);
    assert_eq!(
        output.matches("again").count(),
        2,
        "each ran once after the first attempt had ended: {output}"
    );
    let audit = text(&harness.ask(&a, &["audit"]).stdout);
    assert!(audit.contains("cut-off-node"), "{audit}");

    let data_dir = harness.path(w.name);
    until("`doctor` on its machine finds only that", || {
        let printed =
            harness.ask(&w, &["doctor", "--json", "--data-dir", data_dir.to_str().unwrap()]);
        let found = text(&printed.stdout);
        found.contains("node_removed")
            && !found.contains("systemctl start")
            && !found.contains("unreachable")
    });
}
