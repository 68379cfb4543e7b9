//! Data that comes from a copy: a reverted control node, a rehearsal, and the workers of a restored cluster.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use testkit::{text, unique_addr, until, write_script};

use crate::harness::{Harness, Node};

/// No task ends for its lease during a test.
const LONG_LEASE: Duration = Duration::from_secs(600);

fn succeed(harness: &Harness, node: &Node, line: &str) -> String {
    let done = harness.ask(node, &Vec::from_iter(line.split(' ')));
    assert!(done.status.success(), "`{line}`: {}", text(&done.stderr));
    text(&done.stdout)
}

fn refusal(harness: &Harness, node: &Node, line: &str) -> String {
    let refused = harness.ask(node, &Vec::from_iter(line.split(' ')));
    assert!(!refused.status.success(), "`{line}`: {}", text(&refused.stdout));
    text(&refused.stderr)
}

fn shell(harness: &Harness, script: &str) {
    let done = Command::new("sh").args(["-ec", script]).current_dir(harness.path("")).output();
    assert!(done.as_ref().unwrap().status.success(), "`{script}`: {done:?}");
}

fn findings(harness: &Harness, at: &Node) -> Vec<Value> {
    let printed = harness.ask(at, &["doctor", "--json"]).stdout;
    let diagnosis: Value = serde_json::from_slice(&printed).unwrap();
    diagnosis["findings"].as_array().unwrap().clone()
}

fn until_ready(harness: &Harness, at: &Node, name: &str) {
    until(&format!("{name} is ready"), || {
        let nodes = harness.json(at, &["node", "ls"])?;
        let is_ready = |node: &Value| node["name"] == name && node["state"] == "ready";
        nodes["nodes"].as_array()?.iter().any(is_ready).then_some(())
    });
}

/// Restores `cluster.snap` into the new directory `r`, which gets the authority of `a`.
fn restore(harness: &Harness, flags: &[&str]) -> String {
    shell(harness, "mkdir -p r/peer; cp a/peer/authority.* r/peer");
    let mut restore = harness.windlass();
    restore.args(["cluster", "snapshot", "restore", "cluster.snap", "--data-dir", "r"]);
    let restored = restore.args(flags).output().unwrap();
    assert!(restored.status.success(), "{}", text(&restored.stderr));
    text(&restored.stdout)
}

#[test]
fn a_reverted_control_node_says_so_and_doctor_gives_the_repair() {
    let harness = Harness::with_lease(LONG_LEASE);
    let [leader, _other, mut node] = harness.three();
    let name = node.name;
    let peer = node.ready["peer"].as_str().unwrap().to_owned();
    let start =
        |node: &mut Node| node.replace_daemon(harness.start(name, &["up", "--peer", &peer]));
    let run = format!("run --on {name} -- true");

    // Only the leader to which it has acknowledged the entries misses them, so a slow machine may need another round.
    until("it has lost entries", || {
        node.stop();
        shell(&harness, &format!("rm -rf image; cp -a {name}/journal image"));
        start(&mut node);
        succeed(&harness, &node, &run);
        node.stop();
        shell(&harness, &format!("rm -r {name}/journal; cp -a image {name}/journal"));
        start(&mut node);
        findings(&harness, &node).iter().any(|one| one["kind"] == "data_reverted")
    });
    until("it logs that", || node.log().contains("this node runs on an older copy of its data"));
    let refused = harness.first_refusal(&node, &["ps"]);
    assert!(refused.contains("older copy of its data"), "{refused}");

    let advice = [&node, &leader].map(|at| {
        let found = findings(&harness, at);
        assert!(found.iter().all(|one| one["kind"] != "no_leader"), "{found:#?}");
        let reverted = found.iter().find(|one| one["kind"] == "data_reverted");
        let reverted = reverted.unwrap_or_else(|| panic!("{found:#?}"));
        assert_eq!(reverted["node"], name);
        reverted["command"].as_str().unwrap().replace("DATA_DIR", name)
    });
    let [_stop, set_aside, _start] = Vec::from_iter(advice[0].split(" && "))[..] else {
        panic!("{advice:?}")
    };
    node.stop();
    shell(&harness, set_aside);
    start(&mut node);
    succeed(&harness, &node, &run);
    until("it votes again", || {
        let is_open =
            |one: &Value| one["kind"] == "data_reverted" || one["kind"] == "majority_at_risk";
        !findings(&harness, &leader).iter().any(is_open)
    });
    harness.leader(&node, 3);
}

#[test]
fn the_workers_of_a_snapshot_come_back_without_their_old_tasks() {
    let harness = Harness::with_lease(LONG_LEASE);
    let mut a = harness.start_first("a");
    let [w, mut removed] = ["w", "removed"].map(|name| harness.join(name, &a, "worker"));
    for name in ["w", "removed"] {
        until_ready(&harness, &a, name);
    }
    succeed(&harness, &a, "cluster snapshot save cluster.snap");

    let late = harness.join("late", &a, "worker");
    succeed(&harness, &a, "run -d --on w -- sleep 600");
    let task = until("it runs", || w.tasks().first().copied());
    // The command waits for the lease.
    let mut removal = harness.command_for(&a, &["node", "rm", "--force", "-y", "removed"]);
    let mut removal = removal.spawn().unwrap();
    assert!(!removed.exits_cleanly());
    removal.kill().unwrap();
    removal.wait().unwrap();
    a.end();

    let printed = restore(&harness, &[]);
    assert!(printed.contains("may come back by themselves: "), "{printed}");
    let r = harness.start("r", &["up", "--peer", a.ready["peer"].as_str().unwrap()]);
    until_ready(&harness, &r, "w");
    assert!(!Path::new(&format!("/proc/{task}")).exists(), "its old task still runs");
    assert!(w.dir().join("before-2/output").exists());

    removed.replace_daemon(harness.start("removed", &["up"]));
    until("the removed one stays out", || removed.log().contains("so it needs a join token"));
    until("the late one stays out", || late.log().contains("joined after the snapshot"));
    let status = harness.json(&r, &["cluster", "status"]).unwrap();
    let names = status["members"].as_array().unwrap().iter().map(|member| &member["name"]);
    assert_eq!(Vec::from_iter(names), ["r", "w"]);
}

#[test]
fn a_rehearsal_shows_the_cluster_and_does_nothing() {
    let harness = Harness::with_lease(LONG_LEASE);
    let a = harness.start_first("a");
    let _w = harness.join("w", &a, "worker");
    succeed(&harness, &a, "cluster outlast --max 0s");
    succeed(&harness, &a, "run --name tick --every 1s -- true");
    let placed = succeed(&harness, &a, "run -d --on w -- sleep 600");
    until("it runs", || {
        succeed(&harness, &a, &format!("status {}", placed.trim())).contains("running")
    });
    // Nothing listens there, so the alert is still pending in the snapshot.
    succeed(&harness, &a, &format!("alert set ops http://{}/", unique_addr()));
    harness.ask(&a, &["run", "--on-failure", "ops", "--", "false"]);
    until("the alert has failed", || a.log().contains("a webhook has failed"));
    // The provider notes which daemon calls it, and each look of the watch takes the number of a run.
    let provider = "echo $PPID >> $HOME/callers; test $1 = list";
    write_script(&harness.path("bin/windlass-provider-noted"), provider);
    succeed(&harness, &a, "pool add p --provider noted --min 1 --max 1 --cpus 1 --memory 1GiB");
    let watch = "{name: load, params: {file: {}}, watch: {task: list, param: file, every: 1s},
        tasks: [{name: list, script: 'true'}, {name: load, script: 'true'}]}";
    std::fs::write(harness.path("load.yaml"), watch).unwrap();
    succeed(&harness, &a, "apply load.yaml");
    succeed(&harness, &a, "cluster snapshot save cluster.snap");

    restore(&harness, &["--rehearse"]);
    let live = a.ready["peer"].as_str().unwrap();
    let mut up = harness.windlass();
    up.args(["up", "--name", "r", "--api", "127.0.0.1:0", "--lease", "1s", "--log", "info"]);
    up.args(["--peer", "127.0.0.1:0", "--seed", live, "--on-leader", "touch led"]);
    up.arg("--forward").arg(format!("file://{}", harness.path("archive").display()));
    let mut r = harness.start_command(up, "r");
    assert_eq!(r.ready["peer"], "");
    assert!(succeed(&harness, &r, "cluster status").contains("a rehearsal"));
    assert_eq!(harness.json(&r, &["cluster", "status"]).unwrap()["rehearsal"], true);
    let queued = succeed(&harness, &r, "run -d --on r -- touch ran");
    for run in [&placed, &queued] {
        let why = succeed(&harness, &r, &format!("why {}", run.trim()));
        assert!(why.contains("this is the rehearsal of a restore"), "{why}");
    }
    assert!(findings(&harness, &r).iter().any(|one| one["kind"] == "rehearsal"));
    assert!(refusal(&harness, &r, "cluster token").contains("rehearsal"));
    assert!(refusal(&harness, &r, "alert test ops").contains("rehearsal"));

    // The live cluster goes on, for longer than a real restore would have waited.
    let last_tick = |at: &Node| {
        let runs = harness.json(at, &["ps", "--all", "--name", "tick"]).unwrap();
        runs["runs"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|run| run["run"].as_u64())
            .max()
            .unwrap_or(0)
    };
    let [at_a, at_r] = [last_tick(&a), last_tick(&r)];
    until("more ticks have run", || last_tick(&a) > at_a + 2 + model::LEASE_MARGIN_MS / 1_000);
    assert_eq!(last_tick(&r), at_r);
    assert!(!harness.path("ran").exists() && !harness.path("led").exists());
    assert!(!r.log().contains("webhook"), "{}", r.log());
    let number = |printed: &str| printed.trim().parse::<u64>().unwrap();
    assert_eq!(number(&succeed(&harness, &r, "run -d -- true")), number(&queued) + 1);
    let callers = std::fs::read_to_string(harness.path("callers")).unwrap();
    let has_called = |node: &Node| callers.lines().any(|pid| node.ready["pid"] == number(pid));
    assert!(has_called(&a) && !has_called(&r), "{callers}");
    let status = harness.json(&r, &["node", "status"]).unwrap();
    assert!(status["node"]["name"] == "r" && status["node"]["forwarding"].is_null(), "{status}");

    r.stop();
    let mut join = harness.windlass();
    join.args(["join", live, "--token", &harness.token(&a, &[]), "--api", "127.0.0.1:0"]);
    let refused = join.args(["--data-dir", "r"]).output().unwrap();
    assert!(text(&refused.stderr).contains("joins no cluster"), "{refused:?}");
}
