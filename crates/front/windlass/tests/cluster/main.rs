//! Several nodes as real processes on loopback: joining, requests to any node, and the death of the leader. The
//! behavior of a single node is tested in `cli`.

#![allow(clippy::unwrap_used)]

mod beside_slurm;
mod certificates;
mod checkpoints;
mod clocks;
mod clones;
mod drain_and_remove;
mod ecs;
mod etcd;
mod etcd_hints;
mod exec;
mod files;
mod forwarding;
mod full;
mod gangs;
mod gossip;
mod graphs;
mod handover;
mod harness;
mod join_settings;
mod key_rotation;
mod leader_change;
mod local_copies;
mod maintenance;
mod metrics;
mod on_etcd;
mod outages;
mod permanent_loss;
mod pools;
mod processors;
mod python;
mod read_only;
mod reboot_if_required;
mod rejoin;
mod repair;
mod restores;
mod rolling_restart;
mod schedules;
mod secured;
mod servers;
mod slurm;
mod stale_reads;
mod sweeps;
mod verify;
mod voters;
mod worker_nodes;
mod workflows;

use std::collections::BTreeMap;

use harness::{Harness, LEASE};
use serde_json::json;
use testkit::{text, until};

/// Tasks log their start and end with their fence outside of the cluster. They run longer than a lease, so those of a
/// dead node are stopped before they finish.
const NOTES: &str = "echo $WINDLASS_INDEX start $WINDLASS_FENCE $(date +%s%N) >> $0; \
    sleep 9; echo $WINDLASS_INDEX end $WINDLASS_FENCE $(date +%s%N) >> $0; echo done $WINDLASS_INDEX";

#[test]
fn every_node_accepts_requests_and_shows_all_output() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control,worker");
    let c = harness.join("c", &b, "control,worker");
    harness.leader(&c, 3);
    for node in [&a, &b, &c] {
        gangs::until_ready(&harness, node, 3);
        let nodes = harness.json(node, &["node", "ls"]).unwrap();
        let nodes = nodes["nodes"].as_array().unwrap().clone();
        assert_eq!(nodes.len(), 3, "asked at {}", node.name);
        // More elements than one node can run, so the output comes from all of them.
        let script = "sleep 0.5; echo $WINDLASS_INDEX on $WINDLASS_NODE_NAME";
        let words = ["run", "--array", "1-6", "--cpus", "1", "--", "sh", "-c", script];
        let run = harness.ask(node, &words);
        let shown = text(&run.stdout);
        assert!(run.status.success(), "{shown}{}", text(&run.stderr));
        assert_eq!(shown.lines().count(), 6, "{shown}");
        for name in ["on a", "on b", "on c"] {
            assert!(shown.contains(name), "{name} is not in: {shown}");
        }
    }
}

#[test]
fn acknowledged_runs_are_visible_at_every_node() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let b = harness.join("b", &a, "control,worker");
    let c = harness.join("c", &a, "control,worker");
    harness.leader(&a, 3);
    // Followers learn about commits with the next heartbeat. Until then they have to ask the leader.
    for (node, other) in [(&a, &b), (&b, &c), (&c, &a)].repeat(10) {
        let job = json!({ "tasks": [{ "name": "main", "command": ["true"] }] });
        // A stall can cause an election, which leaves the outcome of a submission unknown.
        let run = until("a run is acknowledged", || {
            node.rest("POST", "/v1/runs", Some(job.clone()))["run"].as_u64()
        });
        // It can also leave a read without a leader. Any other answer is final.
        let known = until("the read finds a leader", || {
            let answer = other.rest("GET", &format!("/v1/runs/{run}"), None);
            if answer["status"] == 503 { Err(answer.to_string()) } else { Ok(answer) }
        });
        assert_eq!(known["run"]["run"], run, "submitted at {}, asked at {}", node.name, other.name);
    }
}

#[test]
fn tasks_of_a_dead_leader_move_without_overlapping() {
    let harness = Harness::with_lease(std::time::Duration::from_secs(5));
    let [mut dies, lives, other] = harness.three();
    let notes = harness.path("notes");
    let notes = notes.to_str().unwrap();
    let words = ["run", "-d", "--array", "1-6", "--cpus", "1", "--", "sh", "-c", NOTES, notes];
    let run = harness.json(&lives, &words).unwrap()["run"].as_u64().unwrap().to_string();
    until("all have started", || {
        let written = std::fs::read_to_string(notes).unwrap_or_default();
        (written.lines().count() >= 6).then_some(())
    });
    dies.kill();
    let after = harness.ask(&other, &["run", "-d", "--", "true"]);
    assert!(after.status.success(), "{}", text(&after.stderr));
    let end = harness.ask(&other, &["wait", &run]);
    assert!(end.status.success(), "{}", text(&end.stderr));
    let written = std::fs::read_to_string(notes).unwrap();
    let mut by_index: BTreeMap<&str, Vec<(u64, u64, bool)>> = BTreeMap::new();
    for line in written.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [index, what, fence, at] = words[..] else { panic!("{line}") };
        let note = (fence.parse().unwrap(), at.parse().unwrap(), what == "start");
        by_index.entry(index).or_default().push(note);
    }
    assert_eq!(by_index.len(), 6, "{written}");
    for (index, notes) in by_index {
        // In chronological order every start has a higher fence than all before, and an end has the highest fence so
        // far.
        let mut notes = notes;
        notes.sort_by_key(|(_, at, _)| *at);
        assert!(notes.is_sorted_by_key(|(fence, ..)| *fence), "{index} overlaps: {notes:?}");
        assert_eq!(notes.iter().filter(|(.., start)| !start).count(), 1, "{index}: {notes:?}");
    }
    let logs = text(&harness.ask(&other, &["logs", &run]).stdout);
    for index in 1..=6 {
        assert!(logs.contains(&format!("done {index}")), "{logs}");
    }
}

#[test]
fn a_worker_runs_tasks_without_a_peer_listener() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let worker = harness.join("w", &a, "worker");
    assert_eq!(worker.ready["peer"], "", "it has no peer listener");
    until("it is ready", || {
        let nodes = harness.json(&a, &["node", "ls"])?;
        let nodes = nodes["nodes"].as_array()?.clone();
        nodes.iter().any(|node| node["name"] == "w" && node["state"] == "ready").then_some(())
    });
    let script = "sleep 0.5; echo $WINDLASS_INDEX on $WINDLASS_NODE_NAME";
    let words = ["run", "--array", "1-4", "--cpus", "1", "--", "sh", "-c", script];
    let shown = text(&harness.ask(&a, &words).stdout);
    assert!(shown.contains("on w") && shown.contains("on a"), "{shown}");
    let secret = ["run", "--secret-env", "KEY", "--array", "1-4", "--cpus", "1", "--", "sh", "-c"];
    let words = [&secret[..], &["sleep 0.5; test \"$KEY\" = hidden && echo $WINDLASS_NODE_NAME"]];
    let api = a.api();
    let words = words.concat();
    let mut run = harness.windlass();
    let run = run.args(["run", "-N", api]).args(&words[1..]).env("KEY", "hidden").output().unwrap();
    assert!(run.status.success(), "{}", text(&run.stderr));
    assert!(text(&run.stdout).contains('w'), "secrets reach a worker without the key");
}

#[test]
fn heartbeats_continue_after_the_supervisor_was_killed() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let worker = harness.join("w", &a, "worker");
    let epoch = || {
        let nodes = harness.json(&a, &["node", "ls"])?;
        let node = nodes["nodes"].as_array()?.iter().find(|node| node["name"] == "w")?.clone();
        node["epoch"].as_u64().filter(|_| node["state"] == "ready")
    };
    let before = until("it is ready", epoch);
    worker.kill_supervisor();
    let after = until("it has another one", || epoch().filter(|epoch| *epoch > before));
    // An idle node only sends heartbeats; without them it would be lost by now.
    let begun = std::time::Instant::now();
    until("a lease and its margin are over", || {
        let now = epoch().unwrap_or(after);
        assert_eq!(
            now,
            after,
            "the node was lost {:?} after its supervisor had started",
            begun.elapsed()
        );
        (begun.elapsed() > LEASE * 2).then_some(())
    });
}

#[test]
fn joining_needs_a_valid_token() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    let peer = a.ready["peer"].as_str().unwrap();
    let join = |token: &str, roles: &str| {
        let dir = tempfile::tempdir().unwrap();
        let words = ["join", peer, "--token", token, "--roles", roles, "--api", "127.0.0.1:0"];
        let mut command = harness.windlass();
        let joined = command.args(words).arg("--data-dir").arg(dir.path().join("x"));
        let joined = joined.output().unwrap();
        assert!(!joined.status.success());
        text(&joined.stderr)
    };
    assert!(join("wlj_nonsense", "worker").contains("incomplete or mistyped"));
    assert!(join("@/nowhere/token", "worker").contains("cannot read the join token from"));
    let worker = harness.token(&a, &["--roles", "worker"]);
    assert!(join(&worker, "control").contains("is for nodes with worker"));
    let once = harness.token(&a, &["--roles", "worker"]);
    // Read the token from a file, since arguments are visible in the process list.
    std::fs::write(harness.path("token"), format!("{once}\n")).unwrap();
    let file = format!("@{}", harness.path("token").display());
    let words = ["join", peer, "--token", &file, "--peer", "127.0.0.1:0"];
    let _in = harness.start("w", &words);
    assert!(join(&once, "worker").contains("was used up"));
    let status = harness.json(&a, &["cluster", "status"]).unwrap();
    assert_eq!(status["members"].as_array().unwrap().len(), 2);
}
