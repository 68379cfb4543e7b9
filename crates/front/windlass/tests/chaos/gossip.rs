//! A worker whose packets do not reach the control node, but other workers.

use checker::{Call, TaskLog};
use serde_json::{Value, json};
use testkit::{find, text};

use crate::machine::Machine;
use crate::network::Network;

#[test]
fn a_node_that_only_others_reach_is_told_from_a_dead_one_and_loses_its_lease() {
    let (task_log, network) = (TaskLog::new(), Network::new());
    let control = Machine::new("c", network.host(1), "control", task_log.path());
    let [cut_off, witness] = [("far", 11), ("near", 12)].map(|(name, number)| {
        let mut worker = Machine::new(name, network.host(number), "worker", task_log.path());
        worker.listens = true;
        worker
    });
    control.start_first();
    witness.join(&control);
    cut_off.join(&control);
    let said = |words: &[&str]| text(&control.windlass(words).output().unwrap().stdout);
    let until_said = |words: &[&str], wanted: &str| {
        find(|| Some(said(words)).filter(|said| said.contains(wanted)).ok_or_else(|| said(words)));
    };
    let far =
        || serde_json::from_str(&said(&["node", "status", "far", "--json"])).unwrap_or(Value::Null);
    let job = json!({ "tasks": [{ "command": ["sleep", "1000"], "nodes": { "names": ["far"] } }] });
    let run = Call::post("/v1/runs".to_owned(), &job).at(&control).unwrap();
    let run = run.with(201).unwrap()["run"].to_string();
    let runs = |count: usize| {
        find(|| match far() {
            far if far["node"]["running"] == count && sleeping(&cut_off) == count => Ok(()),
            far => Err(format!("{far:#}")),
        });
    };
    runs(1);
    until_said(&["node", "status", "far", "--json"], "\"near\"");

    network.cut([(cut_off.host.addr, control.host.addr)].into());
    // Being heard of does not renew the lease: the task ends there, and is given back.
    runs(0);
    let others = "the leader cannot reach it, but 1 other did";
    until_said(&["node", "status", "far"], others);
    until_said(&["why", &run], others);

    cut_off.power_off();
    until_said(&["node", "status", "far"], "nobody has heard from it for");
    until_said(&["why", &run], "nobody has heard from it for");
}

/// How many of the processes of a machine's node are the test's task.
fn sleeping(machine: &Machine) -> usize {
    let name = |pid: &u64| std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    machine.daemon().tasks().iter().filter(|pid| name(pid) == "sleep\n").count()
}
