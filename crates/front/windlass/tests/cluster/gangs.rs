//! Gangs on several nodes.

use std::collections::BTreeSet;

use testkit::{text, until};

use crate::harness::{Harness, Node};

pub(crate) fn until_ready(harness: &Harness, node: &Node, count: usize) {
    until("all nodes are ready", || {
        let nodes = harness.json(node, &["node", "ls"])?;
        (nodes["nodes"].as_array()?.iter().filter(|node| node["state"] == "ready").count() == count)
            .then_some(())
    });
}

#[test]
fn mpirun_starts_its_processes_in_all_members_without_ssh() {
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let a = harness.start_first("a");
    let _worker = harness.join("w", &a, "worker");
    until_ready(&harness, &a, 2);
    let script = "echo $OMPI_COMM_WORLD_RANK of $OMPI_COMM_WORLD_SIZE in $WINDLASS_GANG_RANK on $WINDLASS_NODE_NAME";
    let run = ["run", "--raw", "--gang", "2", "--first-only", "--cpus", "2", "--"];
    testkit::needs::programs(&["mpirun"]);
    let mpirun =
        ["mpirun", "--allow-run-as-root", "--mca", "oob_tcp_if_include", "lo", "sh", "-c", script];
    let ran = harness.ask(&a, &[&run[..], &mpirun].concat());
    let shown = text(&ran.stdout);
    assert!(ran.status.success(), "{shown}{}", text(&ran.stderr));
    let lines = shown.lines().map(|line| line.split_once(" on ").unwrap());
    let (ranks, nodes): (BTreeSet<_>, BTreeSet<_>) = lines.unzip();
    assert_eq!(ranks, ["0 of 4 in 0", "1 of 4 in 0", "2 of 4 in 1", "3 of 4 in 1"].into());
    assert_eq!(nodes, ["a", "w"].into());
}

/// The first attempts run until they are stopped. The later ones fail if a process of those is left.
const MEMBER: &str = r#"if test $WINDLASS_ATTEMPT = 1; then echo $WINDLASS_NODE_NAME $$ >> $0; exec sleep 600; fi
    while read node pid; do ! grep -qs sleep /proc/$pid/cmdline || exit 1; done < $0"#;

/// Starts a gang of two, and returns the nodes of its members once they run.
fn start(harness: &Harness, node: &Node) -> Vec<String> {
    let notes = harness.path("notes").display().to_string();
    harness.json(node, &["run", "-d", "--gang", "2", "--", "sh", "-c", MEMBER, &notes]).unwrap();
    until("both run", || {
        let written = std::fs::read_to_string(&notes).ok()?;
        let nodes: Vec<_> = written.lines().map(|line| line[..1].to_owned()).collect();
        (nodes.len() == 2).then_some(nodes)
    })
}

/// Checks that both members succeed in their second attempt, on other nodes than this one.
fn succeeds_without(harness: &Harness, node: &Node, gone: &str) {
    let waited = harness.ask(node, &["wait", "1"]);
    assert!(waited.status.success(), "{}", text(&waited.stdout));
    let status = harness.json(node, &["status", "1"]).unwrap();
    for member in status["elements"].as_array().unwrap() {
        let last = member["attempts"].as_array().unwrap().last().unwrap();
        assert!(
            last["number"].as_u64() > Some(1) && last["node"].as_str().unwrap() != gone,
            "{member}"
        );
    }
}

#[test]
pub(crate) fn a_gang_starts_again_without_a_dead_leader_once_all_old_members_are_gone() {
    let harness = Harness::new();
    let [mut leader, other, third] = harness.three();
    until_ready(&harness, &other, 3);
    harness.json(&other, &["node", "drain", third.name]).unwrap();
    assert!(start(&harness, &other).contains(&leader.name.to_owned()));
    harness.json(&other, &["node", "resume", third.name]).unwrap();
    harness.leader(&other, 3);
    leader.kill();
    succeeds_without(&harness, &other, leader.name);
}

#[test]
fn a_drain_moves_the_whole_gang() {
    let harness = Harness::with_lease(2 * testkit::PATIENCE);
    let a = harness.start_first("a");
    let _workers = ["v", "w"].map(|name| harness.join(name, &a, "worker"));
    until_ready(&harness, &a, 3);
    let drained = start(&harness, &a).into_iter().find(|name| name != "a").unwrap();
    harness.json(&a, &["node", "drain", &drained, "--deadline", "1s"]).unwrap();
    succeeds_without(&harness, &a, &drained);
}
