//! What an operator is told after an outage of etcd or a move out of it leads to a cluster that works.

use std::path::Path;

use testkit::etcd::Etcd;
use testkit::{PATIENCE, text};

use crate::etcd::{SHORT_LEASE, offline, register_job, run_job, status_with, succeed, two};
use crate::harness::{Harness, Node};

/// Two control nodes that are stopped, and the snapshot of their cluster.
fn before_a_move(harness: &Harness) -> ([Node; 2], String) {
    let (mut nodes, file) = (two(harness), harness.path("snapshot").display().to_string());
    register_job(harness, &nodes[0]);
    succeed(harness, &nodes[0], &["cluster", "snapshot", "save", &file]);
    nodes.iter_mut().for_each(Node::end);
    (nodes, file)
}

/// Follows the hint of a former control node.
fn join_with_an_empty_directory(harness: &Harness, former: Node, said: &str, with: &Node) {
    assert!(said.contains("`windlass join` with a new token and an empty one"), "{said}");
    let name = former.name;
    drop(former);
    std::fs::remove_dir_all(harness.path(name)).unwrap();
    let joined = harness.join(name, with, "control,worker");
    run_job(harness, &joined);
}

#[test]
fn a_move_out_of_etcd_closes_the_former_journal() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let ([mut moved, former], file) = before_a_move(&harness);
    let tried = offline(&harness, "elsewhere", &["cluster", "snapshot", "restore", &file]);
    assert!(text(&tried.stderr).contains("is still open"), "{tried:?}");

    let said =
        offline(&harness, moved.name, &["cluster", "snapshot", "restore", &file, "--replace"]);
    let said = text(&said.stdout);
    assert!(said.contains("journal      built in\n") && said.contains("\nclosed "), "{said}");
    assert!(former.fails_to_start(&harness).contains("replaced by incarnation 2"));
    let recovered = offline(&harness, former.name, &["cluster", "recover", "--yes"]);
    assert!(text(&recovered.stderr).contains("is closed"), "{recovered:?}");
    moved.restart(&harness);
    run_job(&harness, &moved);
}

#[test]
fn without_etcd_a_move_names_the_command_that_closes_the_journal() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let ([moved, mut former], file) = before_a_move(&harness);
    harness.etcd().kill(0);
    let said =
        offline(&harness, moved.name, &["cluster", "snapshot", "restore", &file, "--replace"]);
    let said = text(&said.stderr);
    let command = said.split("run `windlass ").nth(1).expect(&said).split('`').next().unwrap();

    harness.etcd().restart(0);
    former.restart(&harness);
    let closed = harness.windlass().args(command.split(' ')).output().unwrap();
    assert!(closed.status.success(), "{closed:?}");
    assert!(!former.wait_exit(PATIENCE).unwrap().success());
}

#[test]
fn a_former_control_node_stops_when_it_meets_the_moved_one() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let ([mut moved, mut former], file) = before_a_move(&harness);
    // Without these settings the restore cannot close the journal.
    std::fs::remove_file(moved.dir().join("journal")).unwrap();
    let said = offline(&harness, moved.name, &["cluster", "snapshot", "restore", &file]);
    assert!(said.status.success(), "{said:?}");
    former.restart(&harness);
    let (name, peer) = (moved.name, moved.ready["peer"].as_str().unwrap().to_owned());
    moved.replace_daemon(harness.start(name, &["up", "--peer", &peer]));
    assert!(!former.wait_exit(PATIENCE).unwrap().success());
    assert!(former.log().contains("continues in incarnation 2"), "{}", former.log());
}

#[test]
fn after_a_recovery_the_other_control_node_is_told_how_to_join() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let ([mut first, second], _) = before_a_move(&harness);
    assert!(offline(&harness, first.name, &["cluster", "recover", "--yes"]).status.success());
    first.restart(&harness);
    let said = second.fails_to_start(&harness);
    join_with_an_empty_directory(&harness, second, &said, &first);
}

/// A job is registered after etcd's backup, and is there after `lose` and what the hints ask for.
fn nothing_is_lost_by_following_the_hints(lose: fn(&mut Etcd, &Path)) {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let [mut first, mut second] = two(&harness);
    let backup = harness.etcd().backup();
    register_job(&harness, &first);
    lose(&mut harness.etcd(), &backup);

    let status = status_with(&harness, &first, "stop all control nodes");
    assert!(status.contains("this node has saved its state"), "{status}");
    succeed(&harness, &first, &["down"]);
    second.end();
    assert!(first.fails_to_start(&harness).contains("windlass cluster recover"));
    let recovered = offline(&harness, first.name, &["cluster", "recover", "--yes"]);
    assert!(text(&recovered.stdout).contains("etcd had less"), "{recovered:?}");
    first.restart(&harness);
    run_job(&harness, &first);
    let said = second.fails_to_start(&harness);
    join_with_an_empty_directory(&harness, second, &said, &first);
}

#[test]
fn a_node_saves_what_an_etcd_has_lost_that_came_back_empty() {
    nothing_is_lost_by_following_the_hints(|etcd, _| etcd.wipe());
}

#[test]
fn a_node_saves_what_the_backup_of_etcd_lacks() {
    nothing_is_lost_by_following_the_hints(Etcd::restore);
}

#[test]
fn a_restart_is_enough_when_etcd_gets_its_data_back() {
    let harness = Harness::on_etcd(Etcd::start(1)).leasing(SHORT_LEASE);
    let mut node = harness.start_first("a");
    register_job(&harness, &node);
    harness.etcd().start_without_data(0);
    status_with(&harness, &node, "restore the data and restart the control nodes");
    harness.etcd().give_data_back(0);
    node.end();
    node.restart(&harness);
    run_job(&harness, &node);
}
