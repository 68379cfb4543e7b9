//! The addresses that nodes advertise with the default settings: on several networks, with IPv6, behind a firewall,
//! and after a change.

use checker::TaskLog;
use serde_json::Value;
use testkit::{PATIENCE, find, text};

use crate::machine::{Machine, PEER_PORT};
use crate::network::Network;

/// A machine whose node is not told its address.
fn machine(network: &Network, log: &TaskLog, name: &'static str, number: u8) -> Machine {
    let mut machine = Machine::new(name, network.host(number), "control,worker", log.path());
    machine.listens = false;
    machine
}

/// Gives a machine a default route into a network that no other machine is in.
fn add_default_route(machine: &Machine, number: u8) {
    machine.host.ip("link add wan up type veth peer name far");
    machine.host.ip("link set far up");
    machine.host.ip(&format!("addr add 203.0.113.{number}/24 dev wan"));
    machine.host.ip("route add default via 203.0.113.254");
}

fn start_join(machine: &Machine, of: &Machine, at: &str) {
    let made = of.windlass(&["cluster", "token", "--roles", machine.roles]).output().unwrap();
    machine.spawn(&["join", at, "--token", text(&made.stdout).trim()]);
}

/// Waits until the cluster lists the machine at this host, and runs a task there.
fn check_works_at(asked: &Machine, machine: &Machine, host: &str) {
    find(|| {
        let status = asked.windlass(&["cluster", "status", "--json"]).output().unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).unwrap_or_default();
        let mut members = status["members"].as_array().into_iter().flatten();
        let address = format!("{host}:{PEER_PORT}");
        let is_so = members.any(|it| it["name"] == machine.name && it["address"] == address);
        is_so.then_some(()).ok_or(format!("{status:#}"))
    });
    check_runs(asked, machine);
}

fn check_runs(asked: &Machine, machine: &Machine) {
    let ran = asked.windlass(&["run", "--on", machine.name, "--", "true"]).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
}

#[test]
fn nodes_use_the_network_that_they_join_by_and_not_their_default_routes() {
    let (log, network) = (TaskLog::new(), Network::new());
    let [a, b, mut w] =
        [("a", 1), ("b", 2), ("w", 3)].map(|(name, number)| machine(&network, &log, name, number));
    w.roles = "worker";
    [&a, &b, &w].into_iter().zip(1..).for_each(|(it, number)| add_default_route(it, number));
    a.start_first();

    // So far, `a` advertises an address that the worker cannot reach.
    w.join(&a);
    w.end();
    w.start();
    w.ready();
    check_runs(&a, &w);

    b.join(&a);
    check_works_at(&a, &b, "192.0.2.2");
    check_works_at(&b, &a, "192.0.2.1");
}

#[test]
fn a_node_can_join_right_after_the_first_has_started() {
    for roles in ["control,worker", "worker"] {
        let (log, network) = (TaskLog::new(), Network::new());
        let [a, mut b] =
            [("a", 1), ("b", 2)].map(|(name, number)| machine(&network, &log, name, number));
        b.roles = roles;
        a.start_first();
        start_join(&b, &a, &a.peer());
        b.ready();
        check_runs(&a, &b);
    }
}

#[test]
fn a_cluster_works_with_ipv6_alone() {
    let (log, network) = (TaskLog::new(), Network::new());
    let [a, b] = [("a", 1), ("b", 2)].map(|(name, number)| {
        let machine = machine(&network, &log, name, number);
        machine.host.ip("-4 addr flush dev eth0");
        machine.host.ip(&format!("addr add fd00::{number}/64 dev eth0 nodad"));
        machine
    });
    a.start_first();
    start_join(&b, &a, "fd00::1");
    b.ready();
    check_works_at(&a, &b, "[fd00::2]");
    check_works_at(&b, &a, "[fd00::1]");
}

#[test]
fn a_control_node_that_cannot_be_called_back_is_told_so_and_not_admitted() {
    let (log, network) = (TaskLog::new(), Network::new());
    let [a, b] = [("a", 1), ("b", 2)].map(|(name, number)| machine(&network, &log, name, number));
    a.start_first();
    b.host.block_port(PEER_PORT, true);
    start_join(&b, &a, &a.peer());
    assert!(!b.daemon().wait_exit(PATIENCE).unwrap().success());
    let said = b.daemon().log();
    assert!(said.contains("cannot call this node back at `192.0.2.2:7401`"), "{said}");
    let status = a.windlass(&["cluster", "status", "--json"]).output().unwrap();
    let status: Value = serde_json::from_slice(&status.stdout).unwrap();
    assert_eq!(status["members"].as_array().unwrap().len(), 1, "{status:#}");
}

#[test]
fn a_control_node_notices_its_new_address_while_it_runs() {
    let (log, network) = (TaskLog::new(), Network::new());
    let [a, b] = [("a", 1), ("b", 2)].map(|(name, number)| machine(&network, &log, name, number));
    a.start_first();
    b.join(&a);
    check_works_at(&a, &b, "192.0.2.2");
    b.host.ip("-4 addr flush dev eth0");
    b.host.ip("addr add 192.0.2.12/24 dev eth0");
    check_works_at(&a, &b, "192.0.2.12");
}

#[test]
fn a_task_that_is_placed_while_the_address_of_its_node_changes_is_not_lost() {
    let (log, network) = (TaskLog::new(), Network::new());
    let [a, b, c, mut w] = [("a", 1), ("b", 2), ("c", 3), ("w", 4)]
        .map(|(name, number)| machine(&network, &log, name, number));
    w.roles = "worker";
    a.start_first();
    for machine in [&b, &c, &w] {
        machine.join(&a);
    }
    for (machine, host) in [(&c, "192.0.2.13"), (&w, "192.0.2.14")] {
        check_runs(&a, machine);
        machine.host.ip("-4 addr flush dev eth0");
        machine.host.ip(&format!("addr add {host}/24 dev eth0"));
        check_runs(&a, machine);
    }
}
