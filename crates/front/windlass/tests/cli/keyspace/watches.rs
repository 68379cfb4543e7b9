//! A watcher that applies every event ends with the keys that `get` shows, or is told that it cannot.

use std::collections::BTreeMap;

use serde_json::Value;
use testkit::{Daemon, Signal};

use super::etcdctl::{Etcdctl, Keys, Watch, value};
use super::{KEYSPACE, up, windlass};
use crate::jobs::{refused, write};
use crate::node::{Node, join, until};

const GRAPH: &str = "tasks:
- {name: list, script: 'until test -e go; do sleep 0.01; done; seq 7 > $WINDLASS_ITEMS'}
- {name: each, needs: [list], each: '${tasks.list.items}', script: 'test $WINDLASS_ITEM != 2'}
- {name: large, needs: [list], array: '10-30:5', script: 'sleep 600', locks: [one]}
- {name: never, needs: [each], script: 'true'}
- {name: tidy, needs: [large], script: 'true'}";

/// Waits until the watcher has what `get` shows, and returns that.
#[track_caller]
fn agree(ctl: &Etcdctl, watch: &Watch, first: &Keys) -> Keys {
    until(|| {
        let (keys, watched) = (ctl.get("--prefix /").0, watch.applied_to(first.clone()));
        if keys == watched { Ok(keys) } else { Err(format!("{keys:#?}\n{watched:#?}")) }
    })
}

/// Waits until `windlass tasks` has this many elements in a state, and the keys say the same of all.
#[track_caller]
fn reach(node: &Node, ctl: &Etcdctl, state: &str, count: usize) {
    let by_id = |one: &Value| (one["id"].to_string(), one["state"].clone());
    until(|| {
        let listed = node.windlass(&["tasks", "--all", "-n", "1000", "--json"]).json();
        let listed: BTreeMap<_, _> =
            listed["elements"].as_array().unwrap().iter().map(by_id).collect();
        let keys = ctl.get("--prefix /task/status/").0;
        let shown: BTreeMap<_, _> = keys.values().map(|kv| by_id(&value(kv))).collect();
        assert_eq!(shown.len(), keys.len(), "an element has one status key");
        let is_reached = listed.values().filter(|one| *one == state).count() == count;
        if is_reached && shown == listed { Ok(()) } else { Err(format!("{listed:?}\n{shown:?}")) }
    });
}

#[test]
fn a_watcher_follows_arrays_retries_graphs_and_a_drain() {
    let node = up(&[]);
    let ctl = Etcdctl::of(&node);
    let (first, revision) = ctl.get("--prefix /");
    let watch = ctl.watch("/", revision);
    windlass(&node, "run --array 1-60 -- true");
    node.windlass(&["run", "--retries", "1", "--retry-backoff", "10ms", "--", "false"]);
    reach(&node, &ctl, "failed", 1);
    write(&node, "g.yaml", GRAPH);
    windlass(&node, "run -d --file g.yaml --name g");
    reach(&node, &ctl, "running", 1);
    write(&node, "go", "");
    reach(&node, &ctl, "upstream_failed", 1);
    reach(&node, &ctl, "queued", 4);
    agree(&ctl, &watch, &first);
    windlass(&node, "cancel g");
    reach(&node, &ctl, "canceled", 6);
    windlass(&node, "node drain alpha");
    windlass(&node, "rerun --failed 2");
    reach(&node, &ctl, "queued", 1);
    let keys = agree(&ctl, &watch, &first);
    assert!(value(keys.values().next().unwrap())["drain"].is_object(), "{keys:?}");

    // The journal is replayed, so keys and revisions are the same after a crash.
    let (tasks, revision) = ctl.get("--prefix /task/");
    let node = node.crash().up_with(&KEYSPACE);
    let ctl = Etcdctl::of(&node);
    assert_eq!(ctl.get("--prefix /task/").0, tasks);
    let (first, resumed) =
        (ctl.get(&format!("--prefix / --rev {revision}")).0, ctl.watch("/", revision));
    windlass(&node, "node resume alpha");
    reach(&node, &ctl, "failed", 3);
    agree(&ctl, &resumed, &first);
}

#[test]
fn ended_elements_and_lost_nodes_are_deleted() {
    let node = up(&["--keyspace-keep", "1ms", "--lease", "2s", "--peer", "127.0.0.1:0"]);
    let ctl = Etcdctl::of(&node);
    let (first, revision) = ctl.get("--prefix /");
    let watch = ctl.watch("/", revision);
    windlass(&node, "run --array 1-5 -- true");
    let mut beta = join(&node, "true", "worker", &[]);
    let key = format!("/node/{}", beta.node_id().unwrap());
    until(|| watch.applied_to(first.clone()).contains_key(&key));
    beta.power_off().unwrap();
    until(|| ctl.get(&key).0.is_empty());
    assert_eq!(
        agree(&ctl, &watch, &first).keys().collect::<Vec<_>>(),
        Vec::from_iter(first.keys())
    );
}

#[test]
fn what_a_snapshot_has_replaced_is_compacted() {
    let node = up(&["--checkpoint-size", "1KiB"]);
    windlass(&node, "run -d --array 1-9%1 -- sleep 600");
    let snapshots = node.dir().join("journal");
    until(|| {
        windlass(&node, "run --array 1-20 -- true");
        let mut files = std::fs::read_dir(&snapshots).unwrap().flatten();
        files.any(|file| file.file_name().to_string_lossy().ends_with(".snapshot"))
    });
    // A node starts from its snapshot only if its history reaches further, so a run ends after the last snapshot.
    node.signal(Signal::TERM);
    let node = node.into_home().up_with(&KEYSPACE);
    windlass(&node, "run --cpus 0.1 -- true");
    node.signal(Signal::TERM);
    let node = node.into_home().up_with(&KEYSPACE);
    let ctl = Etcdctl::of(&node);
    refused(ctl.run("get /node/ --rev 1"), "required revision has been compacted");
    let watch = ctl.watch("/", 0);
    until(|| watch.responses().iter().any(|one| one["CompactRevision"].as_i64() > Some(1)));
    assert_eq!(ctl.get("--prefix /task/status/queued/").0.len(), 8);
}

#[test]
fn a_watch_resumes_at_another_control_node() {
    let alpha = up(&["--peer", "127.0.0.1:0"]);
    let beta: Daemon =
        join(&alpha, "true", "control", &[&KEYSPACE[..], &["--peer", "127.0.0.1:0"]].concat());
    let token = windlass(&alpha, "token create reader --role viewer");
    let [at_alpha, at_beta] = [&*alpha, &beta].map(|node| Etcdctl::with(node, Some(token.trim())));
    until(|| at_beta.run("endpoint health").0.status.success());
    windlass(&alpha, "run --array 1-5 -- true");
    let (first, revision) = at_alpha.get("--prefix /task/");
    assert_eq!(at_beta.get("--prefix /task/").0, first, "a read has what was acknowledged");
    windlass(&alpha, "run --array 1-5 -- true");
    let watch = at_beta.watch("/task/", revision);
    until(|| watch.applied_to(first.clone()) == at_alpha.get("--prefix /task/").0);
    assert_eq!(at_beta.json("member list")["members"].as_array().unwrap().len(), 2);
}

#[test]
fn a_watch_goes_on_through_a_change_of_leader_on_etcd() {
    let etcd = testkit::etcd::Etcd::start(1);
    let journal = etcd.address("windlass");
    let flags = ["--peer", "127.0.0.1:0", "--journal", &journal, "--journal-lock", "2s"];
    let alpha = up(&flags);
    let beta: Daemon = join(&alpha, "true", "control,worker", &[&KEYSPACE[..], &flags].concat());
    let token = windlass(&alpha, "token create runs --role admin --run-as @node");
    let ctl = Etcdctl::with(&beta, Some(token.trim()));
    until(|| windlass(&alpha, "cluster status").contains("the loss of any one control node"));
    let (first, revision) = ctl.get("--prefix /");
    let watch = ctl.watch("/", revision);
    windlass(&alpha, "run --array 1-5 -- true");
    alpha.signal(Signal::KILL);
    let run = ["run", "-N", beta.api(), "--array", "1-5", "--", "true"];
    let mut run = alpha.home().command(&run);
    until(|| run.env("WINDLASS_TOKEN", token.trim()).output().unwrap().status.success());
    let keys = agree(&ctl, &watch, &first);
    assert!(keys.keys().filter(|key| key.starts_with("/task/status/complete/")).count() >= 10);
}
