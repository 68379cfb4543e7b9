//! Nodes that restart with the flags of their `join`, or on another machine.

use std::time::{Duration, Instant};

use testkit::{text, until};

use crate::harness::{Harness, LEASE};

/// How much longer than the lease the leader waits.
const MARGIN: Duration = Duration::from_millis(model::LEASE_MARGIN_MS);

#[test]
pub(crate) fn join_restarts_a_member_and_never_creates_a_cluster() {
    let harness = Harness::new();
    let mut a = harness.start_first("a");
    let token = harness.token(&a, &["--expires", "15s"]);
    let made = Instant::now();
    std::fs::write(harness.path("token"), token).unwrap();
    let token = format!("@{}", harness.path("token").display());
    let through = |peer| ["join", peer, "--token", &token, "--peer", "127.0.0.1:0"];
    let to_a = a.ready["peer"].as_str().unwrap().to_owned();
    let mut b = harness.start("b", &through(&to_a));
    until("the token has expired", || (made.elapsed().as_secs() > 15).then_some(()));

    b.stop();
    let again = harness.start("b", &through(&to_a));
    assert_eq!(again.ready["node_id"], b.ready["node_id"]);
    b.replace_daemon(again);
    // The founder may be restarted with `join` as well, once the cluster has other nodes.
    a.stop();
    let to_b = b.ready["peer"].as_str().unwrap().to_owned();
    let again = harness.start("a", &through(&to_b));
    assert_eq!(again.ready["node_id"], a.ready["node_id"]);
    a.replace_daemon(again);
    assert!(harness.ask(&b, &["run", "--", "true"]).status.success());

    b.end();
    // Its supervisor may still be writing there.
    until("its directory is deleted", || std::fs::remove_dir_all(b.dir()).ok());
    let mut command = harness.windlass();
    let to_a = a.ready["peer"].as_str().unwrap();
    command.args(through(to_a)).args(["--api", "127.0.0.1:0", "--data-dir"]).arg(b.dir());
    let lost = command.output().unwrap();
    assert!(!lost.status.success() && text(&lost.stderr).contains("expired"), "{lost:?}");
}

#[test]
pub(crate) fn a_moved_data_directory_gets_tasks_after_its_old_lease() {
    let harness = Harness::new();
    let a = harness.start_first("a");
    // The lease counts from its last renewal, which is later than this.
    let begun = Instant::now();
    let mut w = harness.join("w", &a, "worker");
    let epoch = || {
        let nodes = harness.json(&a, &["node", "ls"])?;
        let node = nodes["nodes"].as_array()?.iter().find(|node| node["name"] == "w")?.clone();
        node["epoch"].as_u64().filter(|_| node["state"] == "ready")
    };
    let before = until("it is ready", epoch);
    w.end();
    let machine = w.dir().join("machine");
    let here = std::fs::read_to_string(&machine).unwrap();
    std::fs::write(&machine, "start of-another-one\n").unwrap();
    w.restart(&harness);
    until("it takes work", || epoch().filter(|epoch| *epoch > before));
    assert!(begun.elapsed() > LEASE + MARGIN, "after {:?}", begun.elapsed());
    assert_eq!(std::fs::read_to_string(&machine).unwrap().lines().next(), here.lines().next());
}

#[test]
fn a_node_keeps_its_name_when_its_host_gets_another() {
    testkit::needs::root();
    let harness = Harness::new();
    let names_on = |host| {
        let wrapper = ["unshare", "--uts", "sh", "-c", "hostname $0 && exec \"$@\"", host];
        let mut command = testkit::wrap(&wrapper, &harness.windlass());
        command.args(["up", "--api", "127.0.0.1:0"]);
        let mut node = harness.start_command(command, "a");
        let name = harness.json(&node, &["node", "ls"]).unwrap()["nodes"][0]["name"].clone();
        node.stop();
        (name, node)
    };
    let (before, mut node) = names_on("first");
    let (after, again) = names_on("second");
    node.replace_daemon(again);
    assert_eq!([before, after], ["first", "first"]);
}
